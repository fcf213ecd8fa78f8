//! Labels of an object.

use std::collections::BTreeMap;
use std::fmt;

use serde::de::{Deserialize, Deserializer, MapAccess, Visitor};
use serde::ser::{Serialize, Serializer};

/// The labels of an object, or a Service's `spec.selector`. Each key occurs once.
///
/// They are stored in one string, because ironlb holds the labels of ten thousand Services, and the smallest map needs
/// more than half a KiB (measured). A kept snapshot stores the labels as a map.
#[derive(Clone, PartialEq, Eq, Default)]
pub struct Labels {
    /// Each key and its value, sorted by key.
    text: Box<str>,
    /// For each pair: where its key starts, where its value starts, and where it ends. No object has 4 GiB.
    pairs: Box<[[u32; 3]]>,
}

impl Labels {
    /// The value of this key.
    #[must_use]
    pub fn get(&self, key: &str) -> Option<&str> {
        let found = self.pairs.binary_search_by_key(&key, |[start, middle, _]| self.part(*start, *middle)).ok()?;
        self.pairs.get(found).map(|[_, middle, end]| self.part(*middle, *end))
    }

    /// Every pair, sorted by key.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (&str, &str)> {
        self.pairs.iter().map(|&[start, middle, end]| (self.part(start, middle), self.part(middle, end)))
    }

    /// True if there is no label.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.pairs.is_empty()
    }

    fn part(&self, start: u32, end: u32) -> &str {
        self.text.get(start as usize..end as usize).unwrap_or_default()
    }
}

/// If a key occurs twice, the last value wins, as in a map.
impl<K: Into<Box<str>>, V: Into<Box<str>>> FromIterator<(K, V)> for Labels {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(pairs: I) -> Self {
        let all: BTreeMap<Box<str>, Box<str>> = pairs.into_iter().map(|(k, v)| (k.into(), v.into())).collect();

        let mut text = String::with_capacity(all.iter().map(|(key, value)| key.len() + value.len()).sum());
        let mut append = |part: &str| {
            text.push_str(part);
            u32::try_from(text.len()).unwrap_or(u32::MAX)
        };
        let pairs = all.iter().map(|(key, value)| [append(""), append(key), append(value)]).collect();
        Self { text: text.into(), pairs }
    }
}

impl<K: Into<Box<str>>, V: Into<Box<str>>, const N: usize> From<[(K, V); N]> for Labels {
    fn from(pairs: [(K, V); N]) -> Self {
        pairs.into_iter().collect()
    }
}

impl fmt::Debug for Labels {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.iter()).finish()
    }
}

impl Serialize for Labels {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.iter())
    }
}

impl<'de> Deserialize<'de> for Labels {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Pairs;

        impl<'de> Visitor<'de> for Pairs {
            type Value = Labels;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a map of labels")
            }

            fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Labels, A::Error> {
                std::iter::from_fn(|| map.next_entry::<Box<str>, Box<str>>().transpose()).collect()
            }
        }

        deserializer.deserialize_map(Pairs)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn labels_are_found_by_key_and_sorted() {
        let labels = Labels::from([("tier", "edge"), ("app", "web"), ("tier", "core")]);
        assert_eq!(labels.iter().collect::<Vec<_>>(), [("app", "web"), ("tier", "core")], "the last value counts");
        assert_eq!(labels.get("tier"), Some("core"));
        assert_eq!(labels.get("app"), Some("web"));
        assert_eq!(labels.get("b"), None);
        assert_eq!(labels, Labels::from([("app", "web"), ("tier", "core")]));
        assert!(Labels::default().is_empty());
        assert!(!labels.is_empty());
    }

    #[test]
    fn labels_are_serialized_as_a_map() {
        let map = BTreeMap::from([("app", "web"), ("tier", "edge")]);
        let labels: Labels = map.clone().into_iter().collect();
        let text = serde_json::to_string(&labels).unwrap();
        assert_eq!(text, serde_json::to_string(&map).unwrap());
        assert_eq!(serde_json::from_str::<Labels>(&text).unwrap(), labels);
        assert_eq!(serde_json::from_str::<Labels>("{}").unwrap(), Labels::default());
        assert!(serde_json::from_str::<Labels>("[]").is_err());
    }
}
