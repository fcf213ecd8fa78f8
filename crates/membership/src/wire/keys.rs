//! Authenticates hellos with the keys of the cluster: HMAC-SHA-256, cut to 128 bits (RFC 2104, RFC 4868).

use hmac::{Hmac, KeyInit as _, Mac as _};
use ironlb_model::HelloKey;
use sha2::Sha256;

/// The bytes of one MAC.
const MAC_LENGTH: usize = 16;

/// The most bytes that [`Keys::sign`] appends.
pub(crate) const TRAILER: usize = HelloKey::MAX * MAC_LENGTH + 1;

/// The MAC of this text is the ID of a key. No hello begins with it.
const ID_TEXT: &[u8] = b"ironlb key ID";

/// The keys that a speaker uses, the newest first. A hello has a MAC for each of them, and one valid MAC is enough.
#[derive(Debug, Clone, Default)]
pub struct Keys {
    /// The last keys that were read from the Secret.
    offered: Vec<Key>,
    used: Vec<Key>,
}

#[derive(Debug, Clone)]
struct Key {
    secret: HelloKey,
    id: String,
    hmac: Hmac<Sha256>,
}

impl Key {
    fn new(secret: &HelloKey) -> Option<Self> {
        // HMAC takes a key of any length.
        let hmac = Hmac::<Sha256>::new_from_slice(secret.as_bytes()).ok()?;
        let id = hmac.clone().chain_update(ID_TEXT).finalize().into_bytes();
        Some(Self { secret: secret.clone(), id: id.iter().take(8).map(|byte| format!("{byte:02x}")).collect(), hmac })
    }
}

impl Keys {
    /// Signs and verifies with each of the first [`HelloKey::MAX`] keys. The newest key comes first.
    #[must_use]
    pub fn new(keys: &[HelloKey]) -> Self {
        let mut all = Self::default();
        all.offer(keys);
        all.choose(|_| true);
        all
    }

    /// Takes the keys of the Secret, the newest first. An empty list changes nothing. Call [`Keys::choose`] afterwards.
    pub fn offer(&mut self, keys: &[HelloKey]) {
        if !keys.is_empty() {
            self.offered = keys.iter().filter_map(Key::new).collect();
        }
    }

    /// Uses the newest key, and each earlier key for whose ID `is_needed` is true. Returns true if the keys in use have
    /// changed.
    pub fn choose(&mut self, is_needed: impl Fn(&str) -> bool) -> bool {
        let mut chosen: Vec<Key> = Vec::new();
        for key in self.offered.iter().chain(&self.used) {
            let can_add = chosen.len() < HelloKey::MAX && chosen.iter().all(|other| other.id != key.id);
            if chosen.is_empty() || (can_add && is_needed(&key.id)) {
                chosen.push(key.clone());
            }
        }

        let before = std::mem::replace(&mut self.used, chosen);
        !before.iter().map(|key| &key.id).eq(self.used.iter().map(|key| &key.id))
    }

    /// The keys in use.
    #[must_use]
    pub fn used(&self) -> Vec<HelloKey> {
        self.used.iter().map(|key| key.secret.clone()).collect()
    }

    /// The ID of the newest key: 16 hexadecimal digits. It tells nothing about the key.
    #[must_use]
    pub fn newest_id(&self) -> Option<&str> {
        self.used.first().map(|key| key.id.as_str())
    }

    /// True if a key with this ID is in use.
    #[must_use]
    pub fn has(&self, id: &str) -> bool {
        self.used.iter().any(|key| key.id == id)
    }

    /// Appends a MAC for each key, and the number of MACs. Without a key, no speaker accepts the result.
    #[must_use]
    pub fn sign(&self, message: &[u8]) -> Vec<u8> {
        let mut signed = message.to_vec();
        for key in &self.used {
            signed.extend(key.hmac.clone().chain_update(message).finalize().into_bytes().iter().take(MAC_LENGTH));
        }
        signed.push(u8::try_from(self.used.len()).unwrap_or_default());
        signed
    }

    /// The message without the MACs. `None` if no MAC is valid.
    #[must_use]
    pub fn verify<'m>(&self, signed: &'m [u8]) -> Option<&'m [u8]> {
        let (&count, rest) = signed.split_last()?;
        let count = usize::from(count);
        if count > HelloKey::MAX {
            return None;
        }
        let message_length = rest.len().checked_sub(count * MAC_LENGTH)?;
        let (message, macs) = rest.split_at_checked(message_length)?;

        let is_valid = |key: &Key| {
            let hmac = key.hmac.clone().chain_update(message);
            // The comparison takes constant time.
            macs.as_chunks::<MAC_LENGTH>().0.iter().any(|mac| hmac.clone().verify_truncated_left(mac).is_ok())
        };
        self.used.iter().any(is_valid).then_some(message)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn secrets(numbers: &[u8]) -> Vec<HelloKey> {
        numbers.iter().map(|number| HelloKey::from([*number; 32])).collect()
    }

    fn keys(numbers: &[u8]) -> Keys {
        Keys::new(&secrets(numbers))
    }

    /// The values are from Python: `hmac.new(b"01" * 32, text, "sha256")`.
    #[test]
    fn the_mac_is_hmac_sha_256() {
        let hex: String = keys(&[1]).sign(b"hello").iter().map(|byte| format!("{byte:02x}")).collect();
        assert_eq!(hex, "68656c6c6fe44e9fbce5bcb69278bd453ca245da3101");
        assert_eq!(keys(&[1]).newest_id(), Some("94684f77f049134d"));
    }

    #[test]
    fn one_common_key_is_enough() {
        struct Case {
            sender: &'static [u8],
            receiver: &'static [u8],
            is_heard: bool,
        }
        let cases = [
            Case { sender: &[1], receiver: &[1], is_heard: true },
            Case { sender: &[1], receiver: &[2], is_heard: false },
            Case { sender: &[4, 3, 2, 1], receiver: &[1], is_heard: true },
            Case { sender: &[5, 4, 3, 2, 1], receiver: &[5], is_heard: true },
            Case { sender: &[1], receiver: &[2, 1], is_heard: true },
            Case { sender: &[], receiver: &[1], is_heard: false },
            Case { sender: &[1], receiver: &[], is_heard: false },
            Case { sender: &[], receiver: &[], is_heard: false },
        ];

        for Case { sender, receiver, is_heard } in cases {
            let signed = keys(sender).sign(b"hello");

            assert_eq!(keys(receiver).verify(&signed), is_heard.then_some(&b"hello"[..]), "{sender:?} {receiver:?}");
        }
    }

    #[test]
    fn an_earlier_key_is_used_only_while_a_node_needs_it() {
        struct Step {
            offered: &'static [u8],
            needed: &'static [u8],
            used: &'static [u8],
        }
        let mut all = keys(&[1]);
        let steps = [
            Step { offered: &[], needed: &[], used: &[1] },
            // The new Secret does not have the earlier key.
            Step { offered: &[2], needed: &[1], used: &[2, 1] },
            Step { offered: &[4, 3, 2], needed: &[1, 3, 9], used: &[4, 3, 1] },
            Step { offered: &[], needed: &[3], used: &[4, 3] },
            Step { offered: &[], needed: &[1], used: &[4] },
        ];

        for Step { offered, needed, used } in steps {
            all.offer(&secrets(offered));
            all.choose(|id| keys(needed).has(id));

            assert_eq!(all.used(), secrets(used), "{offered:?} {needed:?}");
        }
    }

    #[test]
    fn a_message_with_more_than_four_macs_is_refused() {
        let message = b"hello".as_slice();
        let signed = keys(&[1]).sign(message);
        let valid_mac = &signed[message.len()..][..MAC_LENGTH];
        let with_macs = |count: u8| [message, &valid_mac.repeat(count.into()), &[count]].concat();

        assert_eq!(keys(&[1]).verify(&with_macs(4)), Some(message));
        assert_eq!(keys(&[1]).verify(&with_macs(5)), None);
    }

    proptest! {
        #[test]
        fn a_changed_or_shortened_message_is_refused(message: Vec<u8>, place: prop::sample::Index, bits in 1..=u8::MAX) {
            let (keys, mut signed) = (keys(&[1]), keys(&[1]).sign(&message));
            let place = place.index(signed.len());
            prop_assert_eq!(keys.verify(&signed[..place]), None);
            signed[place] ^= bits;
            prop_assert_eq!(keys.verify(&signed), None);
        }
    }
}
