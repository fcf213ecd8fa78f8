//! Reads the kernel's settings in `/proc/sys`. The kernel sends no notice when one changes, so they are read periodically.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs::File;
use std::os::unix::fs::FileExt as _;
use std::str::FromStr;

/// The maximum number of open files. Chosen: a check reads about 20 files, or more if it reads one for each pod.
const MAX_FILES: usize = 64;

/// Keeps each file open, because opening it costs more than reading it.
#[derive(Debug, Default)]
pub struct Sysctls(RefCell<BTreeMap<String, File>>);

impl Sysctls {
    /// The number in `/proc/sys/PATH` now. `None` if it cannot be read.
    pub fn read<T: FromStr>(&self, path: &str) -> Option<T> {
        let mut files = self.0.borrow_mut();
        // Reading fails after the interface was deleted or renamed. A new interface with the same name has a new file.
        if let Some(number) = files.get(path).and_then(read_number) {
            return Some(number);
        }

        if files.len() >= MAX_FILES {
            files.clear();
        }
        let file = File::open(format!("/proc/sys/{path}")).ok()?;
        let number = read_number(&file);
        files.insert(path.to_owned(), file);
        number
    }
}

fn read_number<T: FromStr>(file: &File) -> Option<T> {
    let mut bytes = [0; 32];
    let length = file.read_at(&mut bytes, 0).ok()?;
    str::from_utf8(&bytes[..length]).ok()?.trim().parse().ok()
}
