//! What ironlb records on a Service, in annotation `ironlb.io/allocation`.

use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use crate::{EipName, IpFamily, ShortVec};

/// The facts about a Service that must outlast its status, for example in a backup.
///
/// The owner of the Service can edit the annotation. So the record gives no permission that a request would not give.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Record {
    /// The addresses that the Service holds, or held before its status was lost. At most [`Self::MAX_ADDRESSES`].
    pub addresses: ShortVec<Allocated>,
    /// Requests in an annotation that must not replace `addresses`. The Service had the annotation and another
    /// address before ironlb served it.
    pub ignored_requests: Vec<IpAddr>,
    /// The values of annotations that an annotation of another project overrides. Such a value stays overridden if the
    /// user copies it to ironlb's annotation, because a new name for an old request must move no address.
    pub overridden: Vec<String>,
    /// The `addresses` that no node has announced yet. This is a copy of [`Marks::is_unannounced`](crate::Marks), and
    /// counts only for an address that returns after the status was lost, or while `Announced` is `False`.
    pub unannounced: Vec<IpAddr>,
    /// The addresses that another load balancer gave the Service. Its controller may clear the status while it is
    /// removed. At most [`Self::MAX_ADDRESSES`].
    pub inherited: Vec<IpAddr>,
}

/// An address that ironlb allocated.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Allocated {
    /// The address.
    pub ip: IpAddr,
    /// The Eips that the Service named when it got the address, with commas. If it names others now, the user has
    /// changed the request.
    pub requested_eip: Option<EipName>,
}

impl Record {
    /// ironlb serves this many addresses of a Service, in both families together. Chosen: their entries fit into the 32
    /// KiB of the message of `ironlb.io/RouteRestrictions`, and a tenant can get as many by editing the record.
    pub const MAX_ADDRESSES: usize = 8;

    /// The record of a Service that got these addresses and named no Eip.
    pub fn of(addresses: impl IntoIterator<Item = IpAddr>) -> Self {
        let addresses = addresses.into_iter().map(|ip| Allocated { ip, requested_eip: None }).collect();
        Self { addresses, ..Self::default() }
    }

    /// The addresses that ironlb allocated.
    pub fn allocated(&self) -> impl Iterator<Item = IpAddr> + '_ {
        self.addresses.iter().map(|allocated| allocated.ip)
    }

    /// The addresses that ironlb allocated, then those of another load balancer.
    pub fn all(&self) -> impl Iterator<Item = IpAddr> + '_ {
        self.allocated().chain(self.inherited.iter().copied())
    }

    /// The addresses of this family that ironlb allocated, or else those of another load balancer.
    pub fn former(&self, family: IpFamily) -> impl Iterator<Item = IpAddr> + '_ {
        let is_of_family = move |address: &IpAddr| IpFamily::of(*address) == family;
        let has_own = self.allocated().any(|address| is_of_family(&address));
        let inherited = if has_own { &[] } else { self.inherited.as_slice() };
        self.allocated().chain(inherited.iter().copied()).filter(is_of_family)
    }

    /// True if the Service needs no annotation.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}
