//! The secret keys with which speakers authenticate their hellos.

use std::fmt;
use std::sync::Arc;

/// A secret key of the cluster: one line of text. `Debug` does not show it.
#[derive(Clone, PartialEq, Eq)]
pub struct HelloKey(Arc<str>);

impl HelloKey {
    /// The most keys in use at once: the newest one, and earlier ones for nodes that have not read it yet.
    pub const MAX: usize = 4;

    /// The shortest key in bytes: the length of a SHA-256 hash (RFC 2104 section 3).
    pub const MIN_LENGTH: usize = 32;

    /// Reads up to [`HelloKey::MAX`] keys, one from each line, the newest first. Lines that are too short are ignored.
    #[must_use]
    pub fn parse_all(text: &[u8]) -> Vec<Self> {
        let lines = str::from_utf8(text).unwrap_or_default().lines().map(str::trim);
        lines.filter(|line| line.len() >= Self::MIN_LENGTH).take(Self::MAX).map(|line| Self(line.into())).collect()
    }

    /// The text for [`HelloKey::parse_all`].
    #[must_use]
    pub fn text_of(keys: &[Self]) -> String {
        keys.iter().take(Self::MAX).flat_map(|key| [&key.0, "\n"]).collect()
    }

    /// The key for the MAC.
    #[must_use]
    pub fn as_bytes(&self) -> &[u8] {
        self.0.as_bytes()
    }
}

impl From<[u8; 32]> for HelloKey {
    /// A key of these random bytes, in hexadecimal.
    fn from(random: [u8; 32]) -> Self {
        Self(random.map(|byte| format!("{byte:02x}")).concat().into())
    }
}

impl fmt::Debug for HelloKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("HelloKey(..)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_first_long_lines_are_keys() {
        let keys = [1, 2, 3, 4, 5].map(|byte| HelloKey::from([byte; 32]));
        assert_eq!(HelloKey::parse_all(HelloKey::text_of(&keys).as_bytes()), keys[..4]);
        let edited = format!("\npassword\n {}\r\n", "01".repeat(32));
        assert_eq!(HelloKey::parse_all(edited.as_bytes()), keys[..1]);
        assert_eq!(HelloKey::parse_all(&[0xff; 64]), []);
        assert!(!format!("{keys:?}").contains("01"));
    }
}
