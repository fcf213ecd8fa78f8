//! The holders of a shared address, kept so that a new Service is compared with only a few of them. `sharing.rs` has
//! the rules.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use ironlb_model::{Port, Service, ServiceId, Settings, TrafficPolicy, WallTime};

use crate::selection::check_ours;

/// True if the same nodes can announce an address for both Services.
pub(crate) fn have_same_nodes(a: &Service, b: &Service) -> bool {
    match (a.traffic_policy, b.traffic_policy) {
        (TrafficPolicy::Cluster, TrafficPolicy::Cluster) => true,
        (TrafficPolicy::Local, TrafficPolicy::Local) => a.selector == b.selector && a.id.namespace == b.id.namespace,
        _ => false,
    }
}

/// A Service is compared with each of this many holders of its address. Chosen: few addresses have more.
pub(crate) const COMPARED: usize = 16;

/// The holders of a shared address with which a Service is compared. A tenant can put thousands of Services on one
/// address, so a plan cannot compare all pairs.
///
/// Of the holders after the first [`COMPARED`], some stand for all: if a Service cannot share with a holder, it cannot
/// share with one of [`Sharers::compared_with`]. That also holds for the rule about nodes: either all holders have the
/// same nodes, or all have given the same consent.
#[derive(Debug, Default)]
pub(crate) struct Sharers<'a> {
    ids: BTreeSet<&'a ServiceId>,
    always_compared: Vec<&'a Service>,
    /// For each rule of sharing except that of ports: a later holder that breaks the rule, or differs from the first
    /// holder.
    counterexamples: [Option<&'a Service>; 6],
    /// The later holders that use each port. Two are enough, because one may be the Service that asks.
    ports: BTreeMap<Port, [Option<&'a Service>; 2]>,
}

impl<'a> Sharers<'a> {
    pub(crate) fn new(address: IpAddr, mut holders: Vec<&'a Service>, settings: &Settings) -> Self {
        // Each holder must be compared with the one that came first.
        if holders.len() > COMPARED {
            holders.sort_by_cached_key(|holder| order(holder));
        }
        let mut sharers = Self::default();
        for holder in holders {
            sharers.add(address, holder, settings);
        }
        sharers
    }

    /// Adds a holder. Returns false if the Service is a holder already.
    pub(crate) fn add(&mut self, address: IpAddr, service: &'a Service, settings: &Settings) -> bool {
        let is_new = self.ids.insert(&service.id);
        if !is_new {
            return false;
        }

        if self.always_compared.len() < COMPARED {
            self.always_compared.push(service);
        } else {
            self.record_counterexamples(address, service, settings);
            self.record_ports(service);
        }
        true
    }

    /// Keeps the holder for each rule that has no counterexample yet.
    fn record_counterexamples(&mut self, address: IpAddr, service: &'a Service, settings: &Settings) {
        let first = self.always_compared[0];
        let is_counterexample_by_rule = [
            check_ours(service, settings).is_err(),
            !service.requested.contains(&address),
            !service.offers_without_key(),
            service.sharing_key() != first.sharing_key(),
            service.id.namespace != first.id.namespace,
            !have_same_nodes(service, first),
        ];
        for (slot, is_counterexample) in self.counterexamples.iter_mut().zip(is_counterexample_by_rule) {
            if is_counterexample && slot.is_none() {
                *slot = Some(service);
            }
        }
    }

    fn record_ports(&mut self, service: &'a Service) {
        for port in &service.ports {
            let slots = self.ports.entry(*port).or_default();
            if let Some(free) = slots.iter_mut().find(|slot| slot.is_none()) {
                *free = Some(service);
            }
        }
    }

    /// The other holders with which this Service is compared. Their number has a limit.
    pub(crate) fn compared_with(&self, service: &Service) -> impl Iterator<Item = &'a Service> {
        let is_other = |holder: &&'a Service| holder.id != service.id;
        let port_users = service.ports.iter().filter_map(|port| self.ports.get(port));
        let same_port = port_users.flat_map(|users| users.iter().flatten()).copied().find(is_other);
        let holders = self.always_compared.iter().chain(self.counterexamples.iter().flatten());
        holders.copied().filter(is_other).chain(same_port)
    }
}

pub(crate) fn order(service: &Service) -> (bool, WallTime, &ServiceId) {
    (!service.past.trusted.was_first_holder, service.created, &service.id)
}
