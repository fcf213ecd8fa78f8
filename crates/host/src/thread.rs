//! Threads that wait for packets: how they are woken, and how they run before other threads.

use std::io;
use std::os::fd::{AsFd as _, BorrowedFd};
use std::time::Duration;

use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, ppoll};
use nix::sys::eventfd::{EfdFlags, EventFd};
use nix::sys::time::TimeSpec;

use crate::raw;

/// The longest wait, 68 years: the kernel's type for seconds may have 32 bits.
const LONGEST_WAIT: Duration = Duration::from_secs(i32::MAX as u64);

/// Wakes a thread that waits in [`wait`].
#[derive(Debug)]
pub struct Waker(EventFd);

impl Waker {
    /// # Errors
    /// The process has too many open files.
    pub fn new() -> io::Result<Self> {
        Ok(Self(EventFd::from_flags(EfdFlags::EFD_CLOEXEC | EfdFlags::EFD_NONBLOCK)?))
    }

    /// Ends the current or the next wait.
    pub fn wake(&self) {
        // The only failure is a full counter, which also wakes.
        let _ = self.0.write(1);
    }
}

/// Waits until a file can be read, `waker` is woken, or `timeout` has passed. Returns for each file whether it can be
/// read. A file with an error counts as readable.
///
/// # Errors
/// The kernel is out of memory.
pub fn wait<const N: usize>(
    files: [Option<BorrowedFd<'_>>; N],
    waker: &Waker,
    timeout: Option<Duration>,
) -> io::Result<[bool; N]> {
    let woken = PollFd::new(waker.0.as_fd(), PollFlags::POLLIN);
    let mut watched: Vec<PollFd<'_>> = vec![woken];
    watched.extend(files.iter().flatten().map(|file| PollFd::new(*file, PollFlags::POLLIN)));

    let timeout = timeout.map(|timeout| TimeSpec::from(timeout.min(LONGEST_WAIT)));
    match ppoll(&mut watched, timeout, None) {
        Ok(_) => {}
        Err(Errno::EINTR) => return Ok([false; N]),
        Err(error) => return Err(error.into()),
    }

    // `watched` has the waker first, and then an entry for each file that is not `None`.
    let mut readable = watched.iter().map(|file| file.any().unwrap_or(true));
    let was_woken = readable.next() == Some(true);
    if was_woken {
        // This read resets the counter, so earlier wakes do not end the next wait.
        let _ = waker.0.read();
    }
    Ok(files.map(|file| match file {
        Some(_) => readable.next() == Some(true),
        None => false,
    }))
}

/// Lets the calling thread run before ordinary threads. On a busy machine an ordinary thread answers after
/// milliseconds, this one after tens of microseconds (measured). Limit the thread with [`crate::CpuShare`].
///
/// Without real-time priority, as with cgroup v1 on some kernels, the thread gets the highest ordinary priority.
///
/// # Errors
/// The thread has no real-time priority. The administrator must grant CAP_SYS_NICE, or use cgroup v2.
pub fn request_precedence() -> io::Result<()> {
    let realtime = raw::request_realtime();
    if realtime.is_err() {
        // In a pod, `nice` helps only against the other threads of that pod. So it does not count as success.
        let _ = raw::request_nice();
    }
    realtime
}
