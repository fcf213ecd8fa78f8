use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU32, Ordering};

use ironlb_model::{Asn, Neighbor, Peering};
pub(crate) use ironlb_testkit::site;

pub(crate) fn peering() -> Peering {
    Peering::new(Neighbor::Address(site::ip("192.0.2.254")), Asn::new(65_000).expect("a literal"))
}

/// A directory for one test, removed with it.
#[derive(Debug)]
pub(crate) struct TempDir(PathBuf);

impl TempDir {
    pub(crate) fn new() -> Self {
        static NUMBER: AtomicU32 = AtomicU32::new(0);
        let name = format!("ironlb-speaker-{}-{}", std::process::id(), NUMBER.fetch_add(1, Ordering::Relaxed));
        let path = std::env::temp_dir().join(name);
        std::fs::create_dir_all(&path).expect("the directory for temporary files is writable");
        Self(path)
    }

    pub(crate) fn path(&self) -> &Path {
        &self.0
    }
}

impl Drop for TempDir {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.0);
    }
}
