//! A mistake in a user's object.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::{EipName, NodeName, Reason, ServiceId};

/// A reference to an object.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum ObjectRef {
    /// A Service.
    Service(ServiceId),
    /// An Eip.
    Eip(EipName),
    /// A BgpConf.
    BgpConf(String),
    /// A BgpPeer.
    BgpPeer(String),
    /// A Node.
    Node(NodeName),
    /// The Speaker of a node.
    Speaker(NodeName),
}

impl fmt::Display for ObjectRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Service(id) => write!(f, "Service {id}"),
            Self::Eip(name) => write!(f, "Eip {name}"),
            Self::BgpConf(name) => write!(f, "BgpConf {name}"),
            Self::BgpPeer(name) => write!(f, "BgpPeer {name}"),
            Self::Node(name) => write!(f, "Node {name}"),
            Self::Speaker(name) => write!(f, "Speaker {name}"),
        }
    }
}

/// The kind of mistake.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum IssueReason {
    /// A field does not have the required format.
    InvalidField,
    /// The object does not match the schema of its kind.
    Unreadable,
    /// Both spellings of a field are set, with different values. ironlb uses the v1alpha2 spelling.
    SpellingsDisagree,
    /// ironlb does not use the object or the field, for example a BgpConf that is not named `default`.
    Ignored,
    /// The object contains a password in clear text. Each user with read access to the object can read the password.
    ClearTextPassword,
}

impl IssueReason {
    /// The row of this case in the table of reasons.
    #[must_use]
    pub fn reason(self) -> Reason {
        match self {
            Self::InvalidField | Self::Unreadable => Reason::InvalidField,
            Self::SpellingsDisagree | Self::Ignored => Reason::FieldIgnored,
            Self::ClearTextPassword => Reason::PlaintextPassword,
        }
    }
}

/// A mistake in a user's object, and how to correct it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Issue {
    /// The object.
    pub object: ObjectRef,
    /// The field's path, such as `spec.address` or `metadata.annotations[...]`.
    pub field: String,
    /// The kind of mistake.
    pub reason: IssueReason,
    /// What is wrong, and what to write instead.
    pub message: String,
}

impl Issue {
    /// The field and the message.
    #[must_use]
    pub fn text(&self) -> String {
        if self.field.is_empty() { self.message.clone() } else { format!("{}: {}", self.field, self.message) }
    }
}
