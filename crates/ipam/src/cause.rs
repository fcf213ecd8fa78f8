//! Why a Service has no address, or another one than it requests, or an address with a problem.

mod message;

use std::net::IpAddr;

use ironlb_model::{
    Announcement, EipName, IpFamily, MacAddr, NamespaceName, NodeName, OptIn, OtherLoadBalancer, Port, Reason,
    RequestSource, Service, ServiceId, Sharing,
};

pub use self::message::{how_to_add_ranges, openelb_after_take_over, openelb_before_take_over};
use crate::in_use::User;

/// Another Service, in a message to the owner of one. The message names it only if both are in one namespace: a tenant
/// must not learn about the Services of others.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct OtherService {
    id: ServiceId,
    is_named: bool,
}

impl OtherService {
    /// The Service with this id, for the owner of `reader`.
    #[must_use]
    pub fn new(id: ServiceId, reader: &Service) -> Self {
        Self { is_named: id.namespace == reader.id.namespace, id }
    }
}

/// Why a Service has no address, or another one than it requests, or an address with a problem.
///
/// [`Self::message`] is its only text for users, because the fixes depend on the Service.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum RefusalCause {
    /// No Eip serves the Service, and the Service names none.
    NoEip { family: IpFamily },
    /// No Eip has the protocol that the Service requests.
    NoEipForProtocol { protocol: Announcement, family: IpFamily },
    /// The Eip that the Service names does not exist.
    EipNotFound { eip: EipName },
    /// The Service had this address before it was restored, and no Eip has the address yet.
    WaitingForEip { address: IpAddr },
    /// The Eip that the Service names is being deleted.
    EipDeleting { eip: EipName },
    /// The Eip has `spec.disable: true`.
    EipDisabled { eip: EipName },
    /// A field of the Eip about its addresses has an error.
    EipUnreadable { eip: EipName },
    /// The Eip enforces its namespaces and selectors, and they do not match the Service.
    EipNotForService { eip: EipName },
    /// The Eip is for other namespaces, and `enforceSelectors` is unset.
    EipForOtherNamespaces { eip: EipName },
    /// `loadBalancerSourceRanges` restricts only the other family.
    FamilyClosed { family: IpFamily },
    /// The only source ranges are in an annotation that kube-proxy ignores.
    RangesOnlyInAnnotation,
    /// Every address of the Eip is also in the older Eip `first`.
    EipInOverlap { eip: EipName, first: EipName },
    /// Every address of the Eips that were tried, in this order, is in use.
    ///
    /// `used` and `total` count the addresses without a reservation.
    /// `reserved` counts the reserved addresses, held or not. The numbers change only with the Eips: thousands of
    /// Services may wait, and each Service gets an Event when the message changes. `reporters` are nodes whose Speakers
    /// report addresses of the Eips as used.
    EipFull {
        eips: Vec<EipName>,
        used: u128,
        total: u128,
        reserved: u128,
        /// True if a host outside the cluster uses an address that would otherwise be free.
        in_conflict: bool,
        /// True if an address would be free, but has just left the interface of a node.
        floating: bool,
        reporters: Vec<NodeName>,
        /// Why the Service's sharing key gave it no address either.
        not_shared: Option<Box<NotShared>>,
    },
    /// The namespace has as many addresses of the Eip as `spec.quota` allows.
    QuotaExceeded { eip: EipName, namespace: NamespaceName, used: u64, limit: u64 },
    /// The Eip has no address of this family.
    WrongFamily { eip: EipName, family: IpFamily },
    /// The Service's address `first` is not from the default or plain Eips that are offered to it. `eip` is the Eip of
    /// that address, and why it is not one of them.
    SecondFamilyRuledOut { family: IpFamily, first: IpAddr, eip: Option<(EipName, OtherStep)> },
    /// The Service's request cannot be read. `problem` names the wrong entry.
    RequestUnreadable { problem: String },
    /// The requested address is of a family that the Service does not have.
    RequestWrongFamily { address: IpAddr },
    /// The requested address is not in the Eip that the Service names.
    RequestOutsideEip { address: IpAddr, eip: EipName },
    /// The requested address is in no Eip.
    RequestOutsideEveryEip { address: IpAddr },
    /// The Eip never gives out the requested address.
    RequestExcluded { address: IpAddr, eip: EipName },
    /// The cluster or its network uses the address.
    InfrastructureAddress { address: IpAddr, by: User },
    /// The requested address is also in the older Eip `first`.
    RequestInOverlap { address: IpAddr, eip: EipName, first: EipName },
    /// The requested address is reserved for other Services by the entry `index` of the Eip's `spec.reservations`.
    Reserved { address: IpAddr, eip: EipName, index: usize },
    /// A host outside the cluster uses the requested address.
    InConflict { address: IpAddr, eip: EipName, mac: MacAddr, node: NodeName },
    /// Other hosts have used the last new addresses of the Service, so it waits before it tries another one. `last`
    /// is the last of them, which only the leader knows.
    PausedAfterConflicts { family: IpFamily, last: Option<IpAddr> },
    /// Another Service holds the requested address and uses the same port. `port` is none where ironlb does not serve
    /// the other Service.
    RequestTaken { address: IpAddr, by: OtherService, port: Option<Port> },
    /// Another Service holds the requested address, and requests the address `held` of this one.
    RequestsSwapped { address: IpAddr, held: IpAddr, by: OtherService },
    /// Another Service holds the requested address, and the Eip does not let them share.
    SharingForbidden { address: IpAddr, by: OtherService, sharing: Sharing },
    /// Another Service holds the requested address and does not consent to share it.
    SharingNotRequested { address: IpAddr, by: OtherService },
    /// Sharing the requested address would change where the first Service is announced.
    SharingWouldMoveOwner { address: IpAddr, by: OtherService },
    /// The status has an address that ironlb did not allocate. `uncovered` are those of its addresses that no Eip would
    /// serve. It is empty without Eips, because no migration has begun then.
    HeldByOther { address: IpAddr, by: Option<OtherLoadBalancer>, uncovered: Vec<IpAddr> },
    /// Another load balancer serves the Service as well, because the Service has no class. `class` is ironlb's.
    OtherLoadBalancer { other: OtherLoadBalancer, class: String },
    /// These workloads of OpenELB still run in the cluster.
    OpenElbRunning { what: Vec<String> },
    /// These objects of OpenELB were found after ironlb had taken over. OpenELB serves the Services with its
    /// annotation, too.
    OpenElbAfterTakeOver { what: Vec<String> },
    /// Another controller changes the status back every time. `by` is that controller's name in `managedFields`.
    StatusContended { by: Option<String> },
    /// The settings no longer select the Service, which has this `spec.loadBalancerClass` and opt-in annotation.
    NoLongerSelected { class: Option<String>, opt_in: OptIn },
    /// The held address is no longer in any Eip.
    PoolMissing { address: IpAddr },
    /// The held address is no longer in the spec of its Eip.
    HeldOutsideEip { address: IpAddr, eip: EipName },
    /// The Eip excludes the held address.
    HeldExcluded { address: IpAddr, eip: EipName },
    /// The Eip of the held address enforces selectors that the Service does not match.
    HeldAgainstSelectors { address: IpAddr, eip: EipName },
    /// A host outside the cluster uses the held address.
    HeldInConflict { address: IpAddr, mac: MacAddr },
    /// The cluster or its network uses the held address.
    HeldInUse { address: IpAddr, by: User },
    /// The held address is in `eip`, and the Service names another Eip.
    HeldInOtherEip { address: IpAddr, eip: Option<EipName>, named: EipName },
    /// The held address is reserved for other Services.
    HeldAgainstReservation { address: IpAddr, eip: EipName, index: usize },
    /// OpenELB 0.5 gave the address that `spec.loadBalancerIP` requests. There that field overrode the annotation,
    /// which requests `requested`.
    HeldByOlderRule { address: IpAddr, requested: IpAddr },
    /// An annotation requests `requested`. The Service had it, and another address, before ironlb read both.
    RequestIgnored { by: RequestSource, requested: Vec<IpAddr> },
    /// Two fields request different things.
    RequestsDisagree { counts: RequestSource, ignored: RequestSource },
    /// Another Service has the same address, and the two cannot share it.
    SharedClash { address: IpAddr, with: OtherService, port: Option<Port> },
    /// The Service shares its address with another one. Today's rules would not allow this.
    SharedByOlderRule { address: IpAddr, with: OtherService },
    /// Another Service lists the held address in `spec.externalIPs`.
    VipInExternalIps { address: IpAddr, by: OtherService },
    /// The Service lists the vip of another Service in `spec.externalIPs`.
    ExternalIpTaken { address: IpAddr, by: OtherService },
    /// The Service lists an address of an Eip in `spec.externalIPs`, and no Service has that address.
    ExternalIpNotAnnounced { address: IpAddr, eip: EipName },
    /// The Service has `loadBalancerSourceRanges`, and lists an address of an Eip in `spec.externalIPs`.
    ExternalIpWithSourceRanges { address: IpAddr },
    /// Calico's annotation requests this address, and the Service does not have it.
    CalicoRequest { address: IpAddr },
    /// The status has these addresses beside others of their family, and no Eip can allocate them.
    UnservedWithoutEip { addresses: Vec<IpAddr> },
    /// The status has these addresses beside [`MAX_ADDRESSES`](ironlb_model::Record::MAX_ADDRESSES) that ironlb serves.
    UnservedOverLimit { addresses: Vec<IpAddr> },
    /// The Service has [`MAX_ADDRESSES`](ironlb_model::Record::MAX_ADDRESSES) addresses of the other family.
    NoRoomForFamily { family: IpFamily },
    /// The Service wants addresses of two families and got none of this family.
    SecondFamilyMissing { family: IpFamily, because: Box<Self> },
}

/// Why the Eip of a Service's first address is not in the step that would give the second one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum OtherStep {
    /// It is disabled or being deleted.
    SwitchedOff,
    OnRequestOnly,
    NotSelecting,
    NotDefault,
    OtherProtocol,
}

/// Why a sharing key gave a Service no address.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum NotShared {
    /// The Eip lets the Service share with another one that has its key, but a request for that address would fail.
    Refused(RefusalCause),
    /// The Eip limits sharing. The message must not show whether another namespace uses the key, or a tenant could
    /// test guesses.
    Limited { eip: EipName, sharing: Sharing },
}

impl RefusalCause {
    /// The row of this case in the table of reasons.
    #[must_use]
    pub fn reason(&self) -> Reason {
        match self {
            Self::NoEip { .. }
            | Self::NoEipForProtocol { .. }
            | Self::EipNotForService { .. }
            | Self::EipForOtherNamespaces { .. }
            | Self::SecondFamilyRuledOut { .. }
            | Self::WrongFamily { .. } => Reason::NoMatchingEip,
            Self::FamilyClosed { .. } | Self::RangesOnlyInAnnotation => Reason::SourceRangesIncomplete,
            Self::EipNotFound { .. } => Reason::EipNotFound,
            Self::WaitingForEip { .. } => Reason::WaitingForEip,
            Self::EipDeleting { .. } | Self::EipDisabled { .. } | Self::EipUnreadable { .. } => Reason::EipUnavailable,
            Self::EipInOverlap { .. } | Self::RequestInOverlap { .. } => Reason::EipOverlap,
            Self::EipFull { .. } => Reason::NoFreeAddress,
            Self::QuotaExceeded { .. } => Reason::QuotaExceeded,
            Self::RequestUnreadable { .. } | Self::RequestWrongFamily { .. } => Reason::InvalidField,
            Self::RequestOutsideEip { .. } | Self::RequestOutsideEveryEip { .. } | Self::RequestExcluded { .. } => {
                Reason::RequestedAddressNotInEip
            }
            Self::InfrastructureAddress { .. } | Self::HeldInUse { .. } => Reason::InfrastructureAddress,
            Self::Reserved { .. } => Reason::AddressReserved,
            Self::InConflict { .. } | Self::PausedAfterConflicts { .. } | Self::HeldInConflict { .. } => {
                Reason::AddressConflict
            }
            Self::RequestTaken { .. }
            | Self::RequestsSwapped { .. }
            | Self::SharingForbidden { .. }
            | Self::SharingNotRequested { .. }
            | Self::SharingWouldMoveOwner { .. } => Reason::AddressTaken,
            Self::HeldByOther { .. } | Self::OtherLoadBalancer { .. } => Reason::OtherLoadBalancer,
            Self::OpenElbRunning { .. } | Self::OpenElbAfterTakeOver { .. } => Reason::OpenElbRunning,
            Self::StatusContended { .. } => Reason::WritesReverted,
            Self::NoLongerSelected { .. } => Reason::NoLongerSelected,
            Self::HeldAgainstSelectors { .. } => Reason::NoLongerAdmitted,
            Self::PoolMissing { .. } | Self::HeldOutsideEip { .. } | Self::HeldExcluded { .. } => {
                Reason::AddressNotInEip
            }
            Self::HeldInOtherEip { .. }
            | Self::RequestIgnored { .. }
            | Self::RequestsDisagree { .. }
            | Self::ExternalIpNotAnnounced { .. }
            | Self::ExternalIpWithSourceRanges { .. }
            | Self::CalicoRequest { .. } => Reason::RequestIgnored,
            Self::UnservedWithoutEip { .. } | Self::UnservedOverLimit { .. } | Self::NoRoomForFamily { .. } => {
                Reason::FurtherAddressNotServed
            }
            Self::HeldAgainstReservation { .. } => Reason::ReservationHeld,
            Self::HeldByOlderRule { .. } => Reason::ConflictingRequests,
            Self::SharedClash { .. } => Reason::PortConflict,
            Self::SharedByOlderRule { .. } => Reason::SharingNotAllowed,
            Self::VipInExternalIps { .. } | Self::ExternalIpTaken { .. } => Reason::ExternalIpConflict,
            Self::SecondFamilyMissing { because, .. } => because.reason(),
        }
    }

    /// True if a change of the Service's other address ends this cause.
    pub(crate) fn follows_first_address(&self) -> bool {
        matches!(self, Self::SecondFamilyRuledOut { .. })
    }

    /// The address of the Service that this cause is about. The cause ends when the Service releases that address.
    pub(crate) fn held_address(&self) -> Option<IpAddr> {
        match self {
            Self::PoolMissing { address }
            | Self::HeldOutsideEip { address, .. }
            | Self::HeldExcluded { address, .. }
            | Self::HeldAgainstSelectors { address, .. }
            | Self::HeldInConflict { address, .. }
            | Self::HeldInUse { address, .. }
            | Self::HeldInOtherEip { address, .. }
            | Self::HeldAgainstReservation { address, .. }
            | Self::HeldByOlderRule { address, .. }
            | Self::SharedClash { address, .. }
            | Self::SharedByOlderRule { address, .. } => Some(*address),
            _ => None,
        }
    }

    /// The Service that the message does not name, and the port that both use. Show them only to users who may read all
    /// namespaces.
    #[must_use]
    pub fn unnamed(&self) -> Option<(&ServiceId, Option<Port>)> {
        let (other, port) = match self {
            Self::RequestTaken { by: other, port, .. } | Self::SharedClash { with: other, port, .. } => (other, *port),
            Self::RequestsSwapped { by: other, .. }
            | Self::SharingForbidden { by: other, .. }
            | Self::SharingNotRequested { by: other, .. }
            | Self::SharingWouldMoveOwner { by: other, .. }
            | Self::VipInExternalIps { by: other, .. }
            | Self::ExternalIpTaken { by: other, .. }
            | Self::SharedByOlderRule { with: other, .. } => (other, None),
            Self::SecondFamilyMissing { because, .. } => return because.unnamed(),
            Self::EipFull { not_shared: Some(why), .. } if let NotShared::Refused(cause) = why.as_ref() => {
                return cause.unnamed();
            }
            _ => return None,
        };
        (!other.is_named).then_some((&other.id, port))
    }
}

#[cfg(test)]
mod tests;
