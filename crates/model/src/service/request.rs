//! The annotations by which a Service asks for addresses, an Eip, or to share: ironlb's, OpenELB's, and those of other
//! load balancers.

use std::fmt;
use std::net::IpAddr;

use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

use crate::ShortVec;
use crate::well_known::annotation::{ADDRESSES, EIP, SHARING_KEY, WANTED_ADDRESS, WANTED_EIP};

/// What an annotation asks for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Request {
    /// One address, or one of each family with a comma between them.
    Addresses,
    /// An Eip, by its name.
    Eip,
    /// Any text. Services with the same text may share an address.
    SharingKey,
}

/// If a Service has several annotations for one kind of request, the first one in this table takes precedence.
const ANNOTATIONS: [(Request, &str); 16] = [
    (Request::Addresses, ADDRESSES),
    (Request::Eip, EIP),
    (Request::SharingKey, SHARING_KEY),
    // OpenELB.
    (Request::Addresses, WANTED_ADDRESS),
    (Request::Eip, WANTED_EIP),
    // MetalLB, and MetalLB before 0.14.9.
    (Request::Addresses, "metallb.io/loadBalancerIPs"),
    (Request::Eip, "metallb.io/address-pool"),
    (Request::SharingKey, "metallb.io/allow-shared-ip"),
    (Request::Addresses, "metallb.universe.tf/loadBalancerIPs"),
    (Request::Eip, "metallb.universe.tf/address-pool"),
    (Request::SharingKey, "metallb.universe.tf/allow-shared-ip"),
    // Cilium, and its older names. Its pools select Services by labels, so it has no annotation for a pool.
    (Request::Addresses, "lbipam.cilium.io/ips"),
    (Request::SharingKey, "lbipam.cilium.io/sharing-key"),
    (Request::Addresses, "io.cilium/lb-ipam-ips"),
    (Request::SharingKey, "io.cilium/lb-ipam-sharing-key"),
    (Request::Addresses, "kube-vip.io/loadbalancerIPs"),
];

/// The field of a Service that has a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum RequestSource {
    /// An annotation, by its index in the table.
    Annotation(u8),
    /// `spec.loadBalancerIP`.
    LoadBalancerIp,
}

impl Request {
    /// True if the annotation with this name is a request of any kind.
    #[must_use]
    pub fn is_annotation(name: &str) -> bool {
        ANNOTATIONS.iter().any(|(_, known)| *known == name)
    }

    /// The annotations for this request, each with its name, in order of precedence.
    pub fn annotations(self) -> impl Iterator<Item = (RequestSource, &'static str)> {
        let all = (0..).zip(ANNOTATIONS).filter(move |(_, (request, _))| *request == self);
        all.map(|(index, (_, name))| (RequestSource::Annotation(index), name))
    }
}

impl RequestSource {
    /// The name of the annotation. `None` for a field of the spec.
    #[must_use]
    pub fn annotation(self) -> Option<&'static str> {
        match self {
            Self::Annotation(index) => ANNOTATIONS.get(usize::from(index)).map(|(_, name)| *name),
            Self::LoadBalancerIp => None,
        }
    }

    /// True if this is an annotation of ironlb.
    #[must_use]
    pub fn is_own(self) -> bool {
        matches!(self.annotation(), Some(ADDRESSES | EIP | SHARING_KEY))
    }

    /// True if OpenELB reads this field: one of its annotations, or `spec.loadBalancerIP`.
    #[must_use]
    pub fn is_read_by_openelb(self) -> bool {
        matches!(self.annotation(), None | Some(WANTED_ADDRESS | WANTED_EIP))
    }
}

impl fmt::Display for RequestSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.annotation() {
            Some(name) => write!(f, "annotation {name}"),
            None => f.write_str("spec.loadBalancerIP"),
        }
    }
}

/// The parts of the requests that most Services do not have.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct RequestDetails {
    /// The sharing key. It is not empty.
    pub sharing_key: Option<(RequestSource, SmolStr)>,
    /// Two fields that ask for different things. The first one takes precedence.
    pub disagreement: Option<(RequestSource, RequestSource)>,
    /// The next value of [`Record::overridden`](crate::Record::overridden).
    pub overridden: Vec<String>,
    /// Requested addresses that ironlb ignores, because the Service had the annotation and another address before
    /// ironlb read both.
    pub ignored: Option<(RequestSource, ShortVec<IpAddr>)>,
    /// The addresses in Calico's annotation, which is no request for ironlb.
    pub of_calico: ShortVec<IpAddr>,
    /// What is wrong with [`Service::requested_unreadable`](crate::Service::requested_unreadable). A speaker does not
    /// store it, because only the controller reports it.
    #[serde(skip)]
    pub unreadable_because: String,
}
