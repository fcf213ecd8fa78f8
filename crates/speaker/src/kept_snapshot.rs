//! The snapshot that a speaker keeps on its node. The next speaker uses it if the API server does not answer.
//!
//! ```text
//! "ironlb snapshot\n" | format, version of ironlb | contents, time
//! ```
//!
//! Each record ends with its checksum: 8 bytes, little endian.
//!
//! A record is `postcard`, which has no names of fields. So only the version that wrote a file can read it. That is
//! enough: the file is for a restart without the API server, and no upgrade happens without one.

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::sync::Arc;

use ironlb_announce::FullSnapshot;
use ironlb_model::{Settings, Timestamp, fnv, seeded_fnv};
use postcard::SerializerError;
use postcard::ser_flavors::Flavor;
use serde::{Deserialize, Serialize};
use tracing::{info, warn};

use crate::state_directory::{SNAPSHOT, StateDirectory};

const MAGIC: &[u8] = b"ironlb snapshot\n";

/// Grows when the header changes.
const FORMAT: u32 = 5;

/// A larger snapshot is not kept, because tenants choose its size, and containers need room in `/run` to start. Chosen:
/// eight times the size with 10,000 Services.
const MAX_MIB: usize = 32;

/// Why a file is not used.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Unusable {
    /// The file has other bytes than ironlb wrote.
    #[error("the file is corrupt")]
    Damaged,
    #[error("the file was written by ironlb {0}")]
    OtherVersion(String),
}

#[derive(Serialize, Deserialize)]
struct Header<'a> {
    format: u32,
    version: &'a str,
}

/// A snapshot, and what else a speaker needs without the API server.
#[derive(Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub(crate) struct KeptSnapshot {
    objects: Arc<FullSnapshot>,
    /// The passwords of BgpPeers, by the name of the Secret and the key.
    passwords: BTreeMap<(String, String), String>,
    /// When the objects were last current. `None` while they are, but never in a snapshot that was read.
    pub(crate) last_contact: Option<Timestamp>,
}

impl std::fmt::Debug for KeptSnapshot {
    /// Without the passwords.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("KeptSnapshot").field("services", &self.objects.services.len()).finish_non_exhaustive()
    }
}

impl KeptSnapshot {
    /// `password` returns the password under a key of a Secret.
    pub(crate) fn of(
        snapshot: &Arc<FullSnapshot>,
        last_contact: Option<Timestamp>,
        password: impl Fn(&str, &str) -> Option<Arc<str>>,
    ) -> Self {
        let mut passwords = BTreeMap::new();
        for peering in snapshot.bgp_peers.values().filter_map(|peer| peer.peering.as_ref()) {
            if let Some((name, key)) = peering.password_secret()
                && let Some(password) = password(name, key)
            {
                passwords.insert((name.to_owned(), key.to_owned()), password.to_string());
            }
        }

        Self { objects: Arc::clone(snapshot), passwords, last_contact }
    }

    /// Reads the snapshot of the last speaker. Logs why if it cannot be used.
    pub(crate) fn load(directory: &StateDirectory, commit: &str) -> Option<Self> {
        let bytes = match directory.read(SNAPSHOT) {
            Ok(bytes) => bytes?,
            Err(error) => {
                warn!(%error, "cannot read the saved snapshot");
                return None;
            }
        };

        let kept = Self::read(&crate::version(commit), &bytes);
        kept.inspect_err(|unusable| info!(reason = %unusable, "ignoring the saved snapshot")).ok()
    }

    /// The snapshot with the present settings.
    pub(crate) fn snapshot(&self, settings: &Settings) -> FullSnapshot {
        FullSnapshot { settings: settings.clone(), ..FullSnapshot::clone(&self.objects) }
    }

    /// The password under a key of a Secret.
    pub(crate) fn password(&self, secret: &str, key: &str) -> Option<Arc<str>> {
        self.passwords.get(&(secret.to_owned(), key.to_owned())).map(|password| password.as_str().into())
    }

    /// Replaces the file. Only a speaker of the same commit reads it.
    ///
    /// Fails if the directory is missing, full or read-only. The file then still has an older snapshot. Also fails if
    /// the snapshot is too large, and then removes the file.
    pub(crate) fn save(&self, directory: &StateDirectory, commit: &str, now: Timestamp) -> io::Result<()> {
        let size = postcard::serialized_size(self).map_err(io::Error::other)?;
        if size > MAX_MIB << 20 {
            // An old or partial snapshot would make the next speaker announce the wrong addresses.
            directory.remove(SNAPSHOT)?;
            return Err(io::Error::other(format!(
                "the snapshot is larger than {MAX_MIB} MiB and is not kept, so this speaker cannot restart while the API \
                 server is down; look for very large Services and EndpointSlices"
            )));
        }
        directory.write(SNAPSHOT, |file| self.write(&crate::version(commit), now, file))
    }

    fn write(&self, version: &str, now: Timestamp, out: &mut impl Write) -> io::Result<()> {
        out.write_all(MAGIC)?;
        write_record(&Header { format: FORMAT, version }, out)?;
        write_record(&(self, now), out)
    }

    /// No bytes cause a panic.
    fn read(version: &str, bytes: &[u8]) -> Result<Self, Unusable> {
        let mut rest = bytes.strip_prefix(MAGIC).ok_or(Unusable::Damaged)?;
        let header: Header<'_> = take_record(&mut rest).ok_or(Unusable::Damaged)?;
        if header.format != FORMAT || header.version != version {
            return Err(Unusable::OtherVersion(header.version.to_owned()));
        }

        let (kept, written_at): (Self, Timestamp) = take_record(&mut rest).ok_or(Unusable::Damaged)?;
        // The speaker may have lost the API server at any time after the write.
        Ok(Self { last_contact: kept.last_contact.or(Some(written_at)), ..kept })
    }
}

fn write_record(content: &impl Serialize, out: &mut impl Write) -> io::Result<()> {
    let summing = Summing { out: &mut *out, sum: fnv([]) };
    let sum = postcard::serialize_with_flavor(content, summing).map_err(|error| match error {
        SerializerError::PushError(cause) => cause,
        other => io::Error::other(other),
    })?;
    out.write_all(&sum.to_le_bytes())
}

/// Removes the first record from `bytes`. `None` if it is missing, incomplete or damaged.
fn take_record<'a, T: Deserialize<'a>>(bytes: &mut &'a [u8]) -> Option<T> {
    let (content, rest) = postcard::take_from_bytes(bytes).ok()?;
    let encoded = &bytes[..bytes.len() - rest.len()];
    let (sum, rest) = rest.split_first_chunk::<8>()?;
    *bytes = rest;
    (fnv(encoded.iter().copied()) == u64::from_le_bytes(*sum)).then_some(content)
}

/// The checksum detects damage. An attacker who can write the file already has the permissions of this process.
struct Summing<'w, W> {
    out: &'w mut W,
    sum: u64,
}

/// Byte by byte, because most values have one or two bytes, and musl's `memcpy` is slow for those.
impl<W: Write> Flavor for Summing<'_, W> {
    type Output = u64;
    type PushError = io::Error;
    type FinalizeError = !;

    fn try_push(&mut self, byte: u8) -> io::Result<()> {
        self.sum = seeded_fnv(self.sum ^ fnv([]), [byte]);
        self.out.write_all(&[byte])
    }

    fn finalize(self) -> Result<u64, !> {
        Ok(self.sum)
    }
}

#[cfg(test)]
mod tests;
