//! The result for one Service.

use std::net::IpAddr;
use std::sync::Arc;

use ironlb_model::{EipName, FamilyPolicy, IpFamily, Service, ServiceId, ShortVec};

use crate::cause::RefusalCause;
use crate::requested::wanted_families;
use crate::selection::NotOurs;

/// An entry of a [`Plan`](crate::Plan): a verdict, with the version of the Service that it was made for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServiceVerdict {
    pub service: Arc<Service>,
    pub verdict: Verdict,
}

/// An address that a Service keeps or gets by its [`Verdict`].
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Vip {
    pub address: IpAddr,
    /// The Eip that has the address; none if the Eip is gone.
    pub eip: Option<EipName>,
    /// True if the Service does not hold the address yet.
    pub is_new: bool,
    /// True if `is_new` and the Service held the address before its status was lost.
    pub is_restored: bool,
    /// True if no node may announce the address, because none of its Services matches the selectors of its Eip.
    pub is_hidden: bool,
    /// The first holder, if the Service shares the address.
    pub shared_with: Option<ServiceId>,
}

/// An address that a Service gives up.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Release {
    pub address: IpAddr,
    pub cause: ReleaseCause,
}

/// Why a Service gives up an address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReleaseCause {
    /// The user has corrected the range of its Eip.
    RangeCorrected,
    /// The address is new, and a host outside the cluster uses it.
    UsedByHost,
    /// The user has edited the Service, or two leaders gave out the address at the same time.
    Other,
}

/// The kind of decision on a Service.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[cfg(test)]
pub(crate) enum VerdictKind {
    /// The Service is not ours, and ironlb wrote nothing on it.
    NotOurs,
    /// The Service keeps its addresses.
    Keep,
    /// The Service gets an address.
    Assign,
    /// The Service was ours and is no longer ours. It releases its addresses.
    Release,
    /// The Service has no address, and the reasons say why.
    Pending,
}

/// The decision of a [`Plan`](crate::Plan) about one Service. Crate `controller-core` turns it into a patch and Events,
/// and crate `diagnose` into conditions.
///
/// `vips` is the whole desired state, not a difference. It can have entries together with `unmet`, because a Service
/// keeps its address if a new request is refused. While `is_postponed` is true, the controller does not write the
/// Service.
///
/// If `ours` is an error, an empty `vips` does not mean that the Service loses its addresses: see `no_longer_ours`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Verdict {
    pub ours: Result<(), NotOurs>,
    /// The addresses that the Service should hold, in the order of its status.
    pub vips: ShortVec<Vip>,
    /// The addresses that the Service releases.
    pub released: Vec<Release>,
    /// Held addresses that ironlb replaces as soon as the Eip that the user names now has a free address.
    pub outdated: Vec<IpAddr>,
    /// The addresses that the status has lost, of a family with several. The Service gets them back, now or later.
    pub missing: Vec<IpAddr>,
    /// The addresses that the status has lost, and that the Service does not get back because of a quota.
    pub over_quota: Vec<IpAddr>,
    /// Why the Service does not get what it requests, the most important reason first.
    pub unmet: Vec<RefusalCause>,
    /// Notes on a Service that has what it requests. Their order decides [`Verdict::reason`], which speakers and later
    /// plans read. The order is: a request that an older rule overrides, sharing, Eips, ignored requests, and
    /// `externalIPs`. So a note on sharing can hide `AddressNotInEip`, which speakers also read from the condition
    /// `RouteRestrictions`.
    pub notes: Vec<RefusalCause>,
    /// Text that follows the causes: which Eip rules out the others, which Eip the Service gets without its request,
    /// and the kubectl command that replaces addresses that are outside their Eip, excluded, or in conflict.
    pub advice: Option<String>,
    /// True if another load balancer also serves the Service, and may write its status.
    pub is_served_by_other: bool,
    /// True if the Service was ours or OpenELB's and is not ours now. ironlb then removes everything that ironlb or
    /// OpenELB wrote on it.
    pub no_longer_ours: bool,
    /// True if the snapshot does not show the last write on this Service yet, or on one that must move together
    /// with it. Also true while its move out of a corrected range, or the choice of its first Eip, waits. Nothing is decided
    /// until then.
    pub is_postponed: bool,
}

impl Verdict {
    pub(crate) fn new(ours: Result<(), NotOurs>) -> Self {
        Self {
            ours,
            vips: ShortVec::new(),
            released: Vec::new(),
            outdated: Vec::new(),
            missing: Vec::new(),
            over_quota: Vec::new(),
            unmet: Vec::new(),
            notes: Vec::new(),
            advice: None,
            is_served_by_other: false,
            no_longer_ours: false,
            is_postponed: false,
        }
    }

    #[must_use]
    #[cfg(test)]
    pub(crate) fn kind(&self) -> VerdictKind {
        match self.ours {
            Err(_) if self.no_longer_ours => VerdictKind::Release,
            Err(_) => VerdictKind::NotOurs,
            Ok(()) if self.vips.iter().any(|vip| vip.is_new) => VerdictKind::Assign,
            Ok(()) if !self.vips.is_empty() => VerdictKind::Keep,
            Ok(()) => VerdictKind::Pending,
        }
    }

    /// Releases this held address, and drops the notes about it.
    pub(crate) fn release(&mut self, address: IpAddr, cause: ReleaseCause) {
        self.vips.retain(|vip| vip.is_new || vip.address != address);
        self.notes.retain(|note| note.held_address() != Some(address));
        self.released.push(Release { address, cause });
    }

    pub(crate) fn add_advice(&mut self, more: String) {
        self.advice = Some(match self.advice.take() {
            Some(before) => format!("{before}; {more}"),
            None => more,
        });
    }

    /// True if the Service releases this address.
    #[must_use]
    pub fn releases(&self, address: IpAddr) -> bool {
        self.released.iter().any(|release| release.address == address)
    }

    pub fn addresses(&self) -> impl Iterator<Item = IpAddr> + '_ {
        self.vips.iter().map(|vip| vip.address)
    }

    pub(crate) fn holds(&self, address: IpAddr) -> bool {
        self.addresses().any(|held| held == address)
    }

    pub(crate) fn held_or_missing(&self) -> impl Iterator<Item = IpAddr> + '_ {
        self.addresses().chain(self.missing.iter().copied().filter(|address| !self.holds(*address)))
    }

    /// The families of which the Service has several addresses, once for each of these addresses.
    pub(crate) fn families_with_several(&self) -> impl Iterator<Item = IpFamily> + '_ {
        let has_sibling = |address: &IpAddr| self.held_or_missing().any(|other| is_sibling(*address, other));
        self.held_or_missing().filter(has_sibling).map(IpFamily::of)
    }

    /// True if the Service has an address, and one of each family if it requires both.
    #[must_use]
    pub fn is_assigned(&self, service: &Service) -> bool {
        let has = |family: &IpFamily| self.addresses().any(|address| IpFamily::of(address) == *family);
        !self.vips.is_empty()
            && (service.family_policy != FamilyPolicy::RequireDualStack || wanted_families(service).iter().all(has))
    }

    /// True if the Service has a vip, and no other load balancer serves it.
    #[must_use]
    pub fn is_served_alone(&self) -> bool {
        !self.vips.is_empty() && !self.is_served_by_other
    }

    /// True if this address of the Service should have `ipMode: Proxy`.
    ///
    /// kube-proxy has no rule for such an address, so a closed family stays closed without a speaker. Beside another
    /// load balancer, ironlb only opens an address, because the two would undo each other's writes.
    #[must_use]
    pub fn is_proxied(&self, service: &Service, address: IpAddr) -> bool {
        let is_shown = service.proxied.iter().flatten().any(|proxied| *proxied == address);
        if !self.holds(address) {
            return is_shown;
        }
        service.is_closed(IpFamily::of(address)) && (is_shown || self.is_served_alone())
    }
}

/// True if these are two addresses of one family.
pub(crate) fn is_sibling(a: IpAddr, b: IpAddr) -> bool {
    a != b && IpFamily::of(a) == IpFamily::of(b)
}
