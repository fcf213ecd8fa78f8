//! Writes the kept snapshot: only the new endpoints if nothing else has changed, or else the whole file.

use std::fs::{self, File, Metadata};
use std::io::{self, BufWriter};
use std::os::unix::fs::MetadataExt;
use std::sync::Arc;

use ironlb_model::Timestamp;

use super::{KeptSnapshot, write_record};
use crate::state_directory::{SNAPSHOT, StateDirectory};

/// After the file has grown by this much, the next write replaces it. Chosen: small, because `/run` is in memory.
const MAX_GROWTH_PERCENT: u64 = 25;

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

    /// Fails if the directory is missing, full or read-only. The file then still has an older snapshot.
    pub(crate) fn save(
        &mut self,
        directory: &StateDirectory,
        content: Arc<KeptSnapshot>,
        now: Timestamp,
    ) -> io::Result<()> {
        if let Some(saved) = self.saved.take()
            && let Some(new) = content.new_endpoints_since(&saved.content)
            && saved.can_append(directory).unwrap_or(false)
        {
            let mut out = BufWriter::new(saved.file);
            write_record(&(new, now), &mut out)?;
            let file = out.into_inner()?;
            self.saved = Some(Saved { content, metadata: file.metadata()?, file, first_length: saved.first_length });
        } else {
            let file = directory.write(SNAPSHOT, |file| content.write(&self.version, now, file))?;
            let metadata = file.metadata()?;
            self.saved = Some(Saved { content, first_length: metadata.len(), metadata, file });
        }
        Ok(())
    }
}

impl Saved {
    /// True if the file is below its limit, and no other process has replaced or changed it.
    fn can_append(&self, directory: &StateDirectory) -> io::Result<bool> {
        let found = fs::metadata(directory.file(SNAPSHOT))?;
        let own = &self.metadata;
        let is_own = (found.ino(), found.len(), found.modified()?) == (own.ino(), own.len(), own.modified()?);
        Ok(is_own && found.len() < self.first_length * (100 + MAX_GROWTH_PERCENT) / 100)
    }
}
