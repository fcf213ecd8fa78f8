//! An address that a Service still needs, the passes of a plan that look for it, and what a pass can answer.

use std::net::IpAddr;

use ironlb_model::{EipIndex, IpFamily};

use crate::cause::RefusalCause;
use crate::overlay::Tries;

/// The passes of a plan, in order. Each pass looks at every need that is still open.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Pass {
    /// The address that another controller has cleared from the status. It goes back before a waiting request can take
    /// it.
    Cleared,
    /// The address that the Service requests.
    Requested,
    /// The address that the Service held before its status was lost. The record may come from a copied manifest, so
    /// requests come first.
    Remembered,
    /// An entry of `spec.externalIPs`. It is the weakest request, so it takes no address that a Service gets back.
    Listed,
    /// An address that is reserved for the Service.
    Reserved,
    Any,
}

/// An address, and the Eip that gives it.
pub(crate) type Grant = (IpAddr, EipIndex);

/// What a pass answers to one need.
#[derive(Debug)]
pub(crate) enum Answer {
    Granted(Grant),
    Refused(RefusalCause),
    /// This pass does not decide. The need stays open for a later pass.
    NotThisPass,
    /// The Eips of the Service may be about to change, so a later plan decides. Only [`Pass::Any`] answers this.
    Wait,
}

impl From<Result<Grant, RefusalCause>> for Answer {
    fn from(result: Result<Grant, RefusalCause>) -> Self {
        result.map_or_else(Self::Refused, Self::Granted)
    }
}

/// What the passes have made of a need so far.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// No pass has answered.
    Open,
    Met,
    Refused(RefusalCause),
    /// See [`Answer::Wait`].
    Waiting,
}

/// An address that a Service still needs.
#[derive(Debug)]
pub(crate) struct Need {
    pub(crate) family: IpFamily,
    /// The requested address.
    pub(crate) requested: Option<IpAddr>,
    /// The address that the Service held before its status was lost. It comes before any other address.
    pub(crate) remembered: Option<IpAddr>,
    /// True if `remembered` is one of several of its family. The Service gets no other address for this need.
    pub(crate) only_restores: bool,
    pub(crate) replaces: Vec<IpAddr>,
    /// The address in `replaces` that another host uses. The Service releases it even if it gets no other.
    pub(crate) in_conflict: Option<IpAddr>,
    /// Includes `in_conflict`.
    pub(crate) tries: Tries,
    /// Why the address of the other family keeps the Service from the Eips that are offered to it.
    pub(crate) ruled_out: Option<Box<RefusalCause>>,
    pub(crate) outcome: Outcome,
}

impl Need {
    /// The need for any address in place of this one.
    pub(crate) fn instead_of(old: IpAddr) -> Self {
        Self { replaces: vec![old], ..Self::any(IpFamily::of(old)) }
    }

    pub(crate) fn any(family: IpFamily) -> Self {
        Self {
            family,
            requested: None,
            remembered: None,
            only_restores: false,
            replaces: Vec::new(),
            in_conflict: None,
            tries: Tries::default(),
            ruled_out: None,
            outcome: Outcome::Open,
        }
    }

    /// True if this pass looks at the need. A Service whose request was refused still gets back the address that it
    /// held before its status was lost.
    pub(crate) fn is_open(&self, pass: Pass) -> bool {
        let restores = matches!(pass, Pass::Cleared | Pass::Remembered);
        match self.outcome {
            Outcome::Open => restores || !self.only_restores,
            Outcome::Refused(_) => restores && !self.only_restores,
            Outcome::Met | Outcome::Waiting => false,
        }
    }

    /// Keeps the first outcome. So the user learns of a refused request, even if the Service then gets its remembered
    /// address.
    pub(crate) fn settle(&mut self, outcome: Outcome) {
        if self.outcome == Outcome::Open {
            self.outcome = outcome;
        }
    }
}
