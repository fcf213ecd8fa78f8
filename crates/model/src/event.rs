//! A Kubernetes Event.

use crate::ObjectRef;

/// The type of an Event.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum EventType {
    /// `Normal`.
    Normal,
    /// `Warning`.
    Warning,
}

/// A Kubernetes Event to be sent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Event {
    /// The object that the Event is about.
    pub object: ObjectRef,
    /// The uid of the object. `kubectl describe` does not show an Event without the uid.
    pub uid: String,
    /// The type.
    pub kind: EventType,
    /// The name of a [`Reason`](crate::Reason).
    pub reason: &'static str,
    /// The message.
    pub message: String,
}
