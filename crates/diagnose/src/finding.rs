//! A finding of `doctor`, and what `doctor` reads besides the snapshot.

use std::collections::BTreeMap;
use std::fmt::{self, Display};
use std::net::IpAddr;
use std::sync::Arc;

use ironlb_model::{
    Condition, Controller, ExcludeLabel, Leader, Missing, NodeName, ObjectRef, OtherLoadBalancer, Part, PodState,
    Reason, ServiceDetails, ServiceId, SessionError, Severity, SpeakerSet,
};

/// What a finding is about.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Subject {
    Object(ObjectRef),
    /// The session of a node with a BgpPeer.
    Session {
        node: NodeName,
        peer: String,
    },
    LoadBalancer(OtherLoadBalancer),
    /// Anything that is only printed, such as a pod or a permission. Add a variant if code must recognize it.
    Other(String),
}

impl Subject {
    pub(crate) fn service(&self) -> Option<&ServiceId> {
        if let Self::Object(ObjectRef::Service(id)) = self { Some(id) } else { None }
    }
}

impl Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Object(object) => object.fmt(f),
            Self::Session { node, peer } => write!(f, "{node} to BgpPeer {peer}"),
            Self::LoadBalancer(other) => other.fmt(f),
            Self::Other(text) => f.write_str(text),
        }
    }
}

impl From<ObjectRef> for Subject {
    fn from(object: ObjectRef) -> Self {
        Self::Object(object)
    }
}

impl From<&ObjectRef> for Subject {
    fn from(object: &ObjectRef) -> Self {
        Self::Object(object.clone())
    }
}

impl From<String> for Subject {
    fn from(text: String) -> Self {
        Self::Other(text)
    }
}

impl From<&str> for Subject {
    fn from(text: &str) -> Self {
        Self::Other(text.to_owned())
    }
}

/// A problem of one object.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ObjectFinding {
    pub reason: Reason,
    /// The name of the reason. It differs from that of `reason` if a later version has reported it.
    pub name: String,
    pub subject: Subject,
    /// The details of this case. Empty if the summary of the reason says all.
    pub message: String,
    /// That of the reason, unless the evidence shows that clients are served.
    pub severity: Severity,
    /// That of the reason, unless the evidence shows a better one.
    pub fix: String,
    /// True if the finding repeats a condition of its subject.
    pub is_condition: bool,
}

impl ObjectFinding {
    /// A finding with the severity and the fix of the reason that has this name.
    #[must_use]
    pub fn new(name: &str, subject: impl Into<Subject>, message: impl Display) -> Self {
        let reason = Reason::named(name);
        Self {
            reason,
            name: name.to_owned(),
            subject: subject.into(),
            message: message.to_string(),
            severity: reason.severity(),
            fix: reason.fix().to_owned(),
            is_condition: false,
        }
    }
}

#[derive(Debug, Default)]
pub(crate) struct Findings(pub(crate) Vec<ObjectFinding>);

impl Findings {
    pub(crate) fn add(&mut self, reason: Reason, subject: impl Into<Subject>, message: impl Display) {
        self.add_named(reason.name(), subject, message);
    }

    /// Adds nothing if the reason is no problem.
    pub(crate) fn add_named(&mut self, name: &str, subject: impl Into<Subject>, message: impl Display) {
        self.add_problem(ObjectFinding::new(name, subject, message));
    }

    fn add_problem(&mut self, finding: ObjectFinding) {
        if finding.severity != Severity::Info {
            self.0.push(finding);
        }
    }

    pub(crate) fn add_as(
        &mut self,
        severity: Severity,
        reason: Reason,
        subject: impl Into<Subject>,
        message: impl Display,
    ) {
        self.0.push(ObjectFinding { severity, ..ObjectFinding::new(reason.name(), subject, message) });
    }

    pub(crate) fn add_with_fix(
        &mut self,
        reason: Reason,
        subject: impl Into<Subject>,
        message: impl Display,
        fix: &str,
    ) {
        self.0.push(ObjectFinding { fix: fix.to_owned(), ..ObjectFinding::new(reason.name(), subject, message) });
    }

    pub(crate) fn add_condition(&mut self, object: &ObjectRef, condition: &Condition) {
        let finding = ObjectFinding::new(&condition.reason, object, &condition.message);
        self.add_problem(ObjectFinding { is_condition: true, ..finding });
    }
}

/// The state of ironlb's own parts. A part that is in `missing` is empty, here and in the snapshot.
///
/// Crate `cli` reads it from the cluster. It is the input of [`findings()`](crate::findings()) besides the snapshot.
#[derive(Debug, Clone, Default)]
pub struct Installation {
    /// The URL of the API server.
    pub server: String,
    /// The namespace of ironlb.
    pub namespace: String,
    pub controller: Option<Controller>,
    pub leader: Option<Leader>,
    pub daemon_set: Option<SpeakerSet>,
    /// The pods of the controller and of the speakers, by name.
    pub pods: BTreeMap<String, Arc<PodState>>,
    pub speakers: BTreeMap<NodeName, SpeakerDetails>,
    /// The Services of type `LoadBalancer`.
    pub services: BTreeMap<ServiceId, Arc<ServiceDetails>>,
    /// The last Event about a failed write, by object.
    pub refusals: BTreeMap<ObjectRef, String>,
    /// OpenELB's speaker pod on each node, as `namespace/name`.
    pub openelb_pods: BTreeMap<NodeName, String>,
    /// The same for the speaker pods of MetalLB that have lost their DaemonSet.
    pub metallb_pods: BTreeMap<NodeName, String>,
    pub missing: Vec<Missing>,
}

impl Installation {
    /// Why the status of an object was not written. Empty if that is not known.
    pub(crate) fn refusal_of(&self, object: &ObjectRef) -> &str {
        self.refusals.get(object).map_or("", String::as_str)
    }

    /// The setting of the speakers, or else the default.
    pub(crate) fn exclude_label(&self) -> ExcludeLabel {
        self.daemon_set.as_ref().map_or_default(|set| ExcludeLabel::from_arguments(&set.arguments))
    }

    /// True if all these parts could be read.
    #[must_use]
    pub fn has(&self, parts: &[Part]) -> bool {
        self.missing.iter().all(|missing| !parts.contains(&missing.part))
    }
}

/// The parts of a Speaker's status that no decision reads.
#[derive(Debug, Clone, Default)]
pub struct SpeakerDetails {
    /// The type and the message of each condition that is true.
    pub problems: Vec<(String, String)>,
    /// Why the node is drained.
    pub drain: Option<String>,
    /// True if the speaker no longer renews its Lease.
    pub has_expired: bool,
    /// True if other nodes forward packets of open connections to this one.
    pub is_receiving: bool,
    /// Why routers cannot connect to the node.
    pub listen_error: Option<String>,
    pub sessions: Vec<SessionDetails>,
}

/// The session of a node with one BgpPeer.
#[derive(Debug, Clone, Default)]
pub struct SessionDetails {
    pub peer: String,
    /// The node's address in the last attempt or connection.
    pub source: Option<IpAddr>,
    /// The router's address in that attempt, which the speaker may have discovered.
    pub router: Option<IpAddr>,
    /// `None` if the session is established.
    pub why_down: Option<String>,
    pub error: SessionError,
    /// `None` if BFD is up or disabled.
    pub why_bfd_is_down: Option<String>,
    /// Why the session went down in the last ten minutes.
    pub recent_end: Option<String>,
    pub has_bfd: bool,
    pub has_graceful_restart: bool,
}
