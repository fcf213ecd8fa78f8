//! At most four sites run on one machine. Each site locks one file. The kernel releases the lock when the supervisor
//! ends.

use std::fs::{File, TryLockError};
use std::thread::sleep;
use std::time::Duration;

use anyhow::{Context, Result};

use crate::sandbox::state_directory;

/// Chosen for two cores: sites mostly wait for timers of Kubernetes, and four keep both cores busy. A site of three
/// nodes also needs 28 inotify instances, and Linux gives a user 128. `scripts/bench.sh` takes all slots.
const SLOTS: [&str; 4] = ["1", "2", "3", "4"];

/// Set for the commands of a process that holds all slots.
const TAKEN: &str = "IRONLB_LAB_SLOTS_TAKEN";

/// True if no other site runs on this machine, because `make bench` measures.
pub(crate) fn has_all() -> bool {
    std::env::var_os(TAKEN).is_some()
}

/// Waits for a free slot. The site holds it until the file is closed.
pub(crate) fn take() -> Result<Option<File>> {
    if has_all() {
        return Ok(None);
    }
    let directory = state_directory()?.join("slots");
    std::fs::create_dir_all(&directory).with_context(|| directory.display().to_string())?;
    let mut is_reported = false;
    loop {
        for name in SLOTS {
            let slot = File::create(directory.join(name))?;
            match slot.try_lock() {
                Ok(()) => return Ok(Some(slot)),
                Err(TryLockError::WouldBlock) => {}
                Err(TryLockError::Error(error)) => return Err(error.into()),
            }
        }
        if !std::mem::replace(&mut is_reported, true) {
            eprintln!("lab: {} sites run on this machine; waiting for one to end", SLOTS.len());
        }
        sleep(Duration::from_millis(500));
    }
}
