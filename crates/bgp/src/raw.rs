//! The only file with unsafe code: socket options that no safe wrapper offers.
//!
//! Each function wraps one system call, and states why the call is sound.
#![expect(unsafe_code, reason = "these socket options have no safe wrapper among our dependencies")]

use std::io::{self, ErrorKind};
use std::net::{IpAddr, SocketAddr};
use std::os::fd::AsRawFd as _;

use socket2::{SockAddr, Socket};

/// Binds the socket to an interface by its index, for sending and receiving.
///
/// # Errors
/// `ENODEV` if no interface has this index. `PermissionDenied` without CAP_NET_RAW on Linux before 5.7.
pub(crate) fn bind_to_interface(socket: &Socket, index: u32) -> io::Result<()> {
    let index = i32::try_from(index).map_err(io::Error::other)?;
    set_option(socket, libc::SOL_SOCKET, libc::SO_BINDTOIFINDEX, index)
}

fn set_option(socket: &Socket, level: i32, option: i32, value: i32) -> io::Result<()> {
    let length = socket_length::<i32>()?;
    // SAFETY: the value is an integer of that length, which the kernel only reads, and it outlives the call.
    let result = unsafe { libc::setsockopt(socket.as_raw_fd(), level, option, (&raw const value).cast(), length) };
    if result == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

fn socket_length<T>() -> io::Result<libc::socklen_t> {
    libc::socklen_t::try_from(size_of::<T>()).map_err(io::Error::other)
}

/// The longest password that the kernel accepts (TCP_MD5SIG_MAXKEYLEN).
const MAX_KEY: usize = 80;

/// `struct tcp_md5sig` of linux/tcp.h, which libc does not have.
#[repr(C)]
struct TcpMd5Sig {
    address: libc::sockaddr_storage,
    flags: u8,
    prefix_length: u8,
    key_length: u16,
    interface: i32,
    key: [u8; MAX_KEY],
}

/// With a password, the kernel signs all segments to this address and drops unsigned segments from it (RFC 2385).
/// `None` ends this. Accepted connections inherit the password of the listening socket.
///
/// # Errors
/// `InvalidInput` if the password is empty or too long. `ENOPROTOOPT` if the kernel was built without TCP MD5.
pub(crate) fn set_md5(socket: &Socket, peer: IpAddr, password: Option<&str>) -> io::Result<()> {
    let mut key = [0; MAX_KEY];
    let password = password.map(str::as_bytes);
    if let Some(password) = password {
        let room = key.get_mut(..password.len()).filter(|room| !room.is_empty());
        let room =
            room.ok_or_else(|| io::Error::new(ErrorKind::InvalidInput, "invalid password: expected 1 to 80 bytes"))?;
        room.copy_from_slice(password);
    }
    let key_length = u16::try_from(password.map_or(0, <[u8]>::len)).map_err(io::Error::other)?;

    // The kernel ignores the port.
    let address = SockAddr::from(SocketAddr::new(peer, 0));
    // SAFETY: a SockAddr is as large as a sockaddr_storage and was zeroed before. Every bit pattern is valid, and
    // `read_unaligned` asks for no alignment.
    let address = unsafe { address.as_ptr().cast::<libc::sockaddr_storage>().read_unaligned() };
    let signature = TcpMd5Sig { address, flags: 0, prefix_length: 0, key_length, interface: 0, key };

    let length = socket_length::<TcpMd5Sig>()?;
    let value = (&raw const signature).cast();
    // SAFETY: the value is a tcp_md5sig of that length, which the kernel only reads, and it outlives the call.
    let result = unsafe { libc::setsockopt(socket.as_raw_fd(), libc::IPPROTO_TCP, libc::TCP_MD5SIG, value, length) };
    if result == 0 {
        return Ok(());
    }
    match password {
        Some(_) => Err(io::Error::last_os_error()),
        // Normally no password was set. If one is still set, the kernel continues to drop unsigned segments, which is
        // safe.
        None => Ok(()),
    }
}

/// The kernel drops all segments with a smaller TTL or hop limit (RFC 5082); 0 accepts all.
pub(crate) fn set_minimum_ttl(socket: &Socket, is_v6: bool, ttl: u8) -> io::Result<()> {
    if is_v6 {
        set_option(socket, libc::IPPROTO_IPV6, libc::IPV6_MINHOPCOUNT, ttl.into())
    } else {
        set_option(socket, libc::IPPROTO_IP, libc::IP_MINTTL, ttl.into())
    }
}
