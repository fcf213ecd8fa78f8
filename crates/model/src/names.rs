//! Names of objects, with a type for each kind.
//!
//! A name of up to 23 bytes needs no heap allocation. So a decision on 10,000 Services has fewer cache misses. Clones
//! share a longer name.

use std::fmt;

use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

macro_rules! name {
    ($(#[$doc:meta])* $type:ident) => {
        $(#[$doc])*
        #[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
        pub struct $type(SmolStr);

        impl $type {
            /// The text.
            #[must_use]
            pub fn as_str(&self) -> &str {
                &self.0
            }
        }

        impl fmt::Display for $type {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&self.0)
            }
        }

        impl From<&str> for $type {
            fn from(text: &str) -> Self {
                Self(text.into())
            }
        }

        impl From<String> for $type {
            fn from(text: String) -> Self {
                Self(text.into())
            }
        }
    };
}

name!(
    /// The name of an Eip.
    EipName
);
name!(
    /// The name of a namespace.
    NamespaceName
);
name!(
    /// The name of a node. The node's Speaker object has the same name.
    NodeName
);
name!(
    /// The name of a network interface on one node.
    InterfaceName
);

/// Namespace and name of a Service. Sorted and printed as `namespace/name`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ServiceId {
    /// The namespace.
    pub namespace: NamespaceName,
    /// The name.
    pub name: SmolStr,
}

impl ServiceId {
    /// Makes the id from namespace and name.
    #[must_use]
    pub fn new(namespace: &str, name: &str) -> Self {
        Self { namespace: namespace.into(), name: name.into() }
    }

    /// Reads `namespace/name`. `None` if a part is empty or the text has a second slash.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let (namespace, name) = text.split_once('/')?;
        (!namespace.is_empty() && !name.is_empty() && !name.contains('/')).then(|| Self::new(namespace, name))
    }
}

impl fmt::Display for ServiceId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.namespace, self.name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn service_id_needs_a_namespace_and_a_name() {
        assert_eq!(ServiceId::parse("shop/web"), Some(ServiceId::new("shop", "web")));
        for text in ["web", "/web", "shop/", "shop/web/http"] {
            assert_eq!(ServiceId::parse(text), None, "{text}");
        }
    }
}
