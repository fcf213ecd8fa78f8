//! Writes the kept snapshot: only the new endpoints if nothing else has changed, or else the whole file.

use std::fs::{self, File, Metadata};
use std::io::{self, BufWriter, Write as _};
use std::os::unix::fs::MetadataExt;
use std::sync::Arc;

use ironlb_model::Timestamp;
use postcard::ser_flavors::Size;
use serde::Serialize;

use super::{KeptSnapshot, write_record};
use crate::state_directory::{SNAPSHOT, StateDirectory};

/// After the file has grown by this much, the next write replaces it. Chosen: small, because `/run` is in memory.
const MAX_GROWTH_PERCENT: u64 = 25;

/// A larger snapshot is not kept, because tenants choose its size, and containers need room in `/run` to start. Chosen:
/// eight times the size with 10,000 Services.
const MAX_MIB: u64 = 32;

#[derive(Debug)]
pub(crate) struct SnapshotFile {
    version: String,
    /// `None` before the first write, and after a failed one.
    saved: Option<Saved>,
}

#[derive(Debug)]
struct Saved {
    content: Arc<KeptSnapshot>,
    /// Stays open, so that nothing is appended to the file of another speaker of this node.
    file: File,
    /// As the last write left it.
    metadata: Metadata,
    /// The length in bytes without appended records.
    first_length: u64,
}

impl SnapshotFile {
    /// Only a speaker of the same commit reads the file.
    pub(crate) fn new(commit: &str) -> Self {
        Self { version: crate::version(commit), saved: None }
    }

    /// Fails if the directory is missing, full or read-only. The file then still has an older snapshot. Also fails if
    /// the snapshot is too large, and then removes the file.
    pub(crate) fn save(
        &mut self,
        directory: &StateDirectory,
        content: Arc<KeptSnapshot>,
        now: Timestamp,
    ) -> io::Result<()> {
        if let Some(saved) = self.saved.take()
            && let Some(new) = content.new_endpoints_since(&saved.content)
            && saved.can_append(directory).unwrap_or(false)
            && fits_after(saved.metadata.len(), &new)
        {
            saved.append(&(new, now))?;
            self.saved = Some(Saved { content, metadata: saved.file.metadata()?, ..saved });
        } else if fits_after(0, &content) {
            let file = directory.write(SNAPSHOT, |file| content.write(&self.version, now, file))?;
            let metadata = file.metadata()?;
            self.saved = Some(Saved { content, first_length: metadata.len(), metadata, file });
        } else {
            // An old or partial snapshot would make the next speaker announce the wrong addresses.
            directory.remove(SNAPSHOT)?;
            return Err(io::Error::other(format!(
                "the snapshot is larger than {MAX_MIB} MiB and is not kept, so this speaker cannot restart while the API \
                 server is down; look for very large Services and EndpointSlices"
            )));
        }
        Ok(())
    }
}

/// True if a file of `length` bytes has room for this content. Headers and checksums are not counted.
fn fits_after(length: u64, content: &impl Serialize) -> bool {
    let size = postcard::serialize_with_flavor(content, Size::default());
    size.is_ok_and(|size| length + size as u64 <= MAX_MIB << 20)
}

impl Saved {
    fn append(&self, record: &impl Serialize) -> io::Result<()> {
        let mut out = BufWriter::new(&self.file);
        let written = write_record(record, &mut out).and_then(|()| out.flush());
        drop(out);
        if written.is_err() {
            // A partial record would keep a full file system full.
            self.file.set_len(self.metadata.len())?;
        }
        written
    }

    /// True if the file is below its limit, and no other process has replaced or changed it.
    fn can_append(&self, directory: &StateDirectory) -> io::Result<bool> {
        let found = fs::metadata(directory.file(SNAPSHOT))?;
        let own = &self.metadata;
        let is_own = (found.ino(), found.len(), found.modified()?) == (own.ino(), own.len(), own.modified()?);
        Ok(is_own && found.len() < self.first_length * (100 + MAX_GROWTH_PERCENT) / 100)
    }
}
