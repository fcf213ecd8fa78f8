//! Distinguishes a lost SYN from a late answer.
#![expect(unsafe_code, reason = "TCP_INFO has no safe wrapper among our dependencies")]

use std::io;
use std::mem::{size_of, zeroed};
use std::os::fd::{AsRawFd as _, BorrowedFd};
use std::time::Duration;

use super::ONE_SYN;

/// True if the kernel repeated the SYN, and the answer is to a later SYN than the first. Ask before the first request
/// on the connection. `elapsed` is the time since the first SYN.
///
/// The kernel measures the round trip from the SYN that was answered (RFC 7323 section 4), and knows when the answer
/// arrived. So the time from the first SYN to the answered one is exact, however busy the machine is.
///
/// # Errors
/// If `connection` is not a TCP socket.
pub(super) fn is_first_lost(connection: BorrowedFd<'_>, elapsed: Duration) -> io::Result<bool> {
    // SAFETY: the structure has only integers, for which zero is a value.
    let mut info: libc::tcp_info = unsafe { zeroed() };
    let mut length = libc::socklen_t::try_from(size_of::<libc::tcp_info>()).map_err(io::Error::other)?;
    // SAFETY: the kernel writes at most `length` bytes to `info`. Both outlive the call.
    let result = unsafe {
        libc::getsockopt(
            connection.as_raw_fd(),
            libc::IPPROTO_TCP,
            libc::TCP_INFO,
            (&raw mut info).cast(),
            &raw mut length,
        )
    };
    if result != 0 {
        return Err(io::Error::last_os_error());
    }
    let since_answer = Duration::from_millis(info.tcpi_last_ack_recv.into());
    let round_trip = Duration::from_micros(info.tcpi_rtt.into());
    let until_answered_syn = elapsed.saturating_sub(since_answer).saturating_sub(round_trip);
    Ok(info.tcpi_total_retrans > 0 && until_answered_syn >= ONE_SYN)
}
