//! The only unsafe code of this crate: thread priorities, which no safe wrapper among our dependencies offers.
#![expect(unsafe_code, reason = "pthread_setschedparam and sched_setattr have no safe wrapper among our dependencies")]

use std::io;

/// Gives the calling thread the lowest real-time priority (SCHED_FIFO), which is above all ordinary threads.
pub(crate) fn request_realtime() -> io::Result<()> {
    // SAFETY: all fields are integers, for which zero is valid (musl has more of them than the standard names).
    let mut parameter: libc::sched_param = unsafe { std::mem::zeroed() };
    parameter.sched_priority = 1;
    // SAFETY: the thread is the calling one, and the parameter outlives the call. (Not `sched_setscheduler`, which musl
    // refuses.)
    let result = unsafe { libc::pthread_setschedparam(libc::pthread_self(), libc::SCHED_FIFO, &raw const parameter) };
    match result {
        0 => Ok(()),
        error => Err(io::Error::from_raw_os_error(error)),
    }
}

/// Gives the calling thread nice -20 and, from Linux 6.12 on, time slices of 0.1 ms.
pub(crate) fn request_nice() -> io::Result<()> {
    /// The kernel's `struct sched_attr` in its first version, which every kernel accepts.
    #[repr(C)]
    struct Attributes {
        size: u32,
        policy: u32,
        flags: u64,
        nice: i32,
        priority: u32,
        /// In nanoseconds. For an ordinary thread: the length of its time slices.
        runtime: u64,
        deadline: u64,
        period: u64,
    }

    let attributes = Attributes {
        size: u32::try_from(size_of::<Attributes>()).map_err(io::Error::other)?,
        policy: 0,
        flags: 0,
        nice: -20,
        priority: 0,
        runtime: 100_000,
        deadline: 0,
        period: 0,
    };
    // SAFETY: thread 0 is the calling one. The attributes have the size that they say, are only read, and outlive the
    // call.
    let result = unsafe { libc::syscall(libc::SYS_sched_setattr, 0, &raw const attributes, 0) };
    if result == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}
