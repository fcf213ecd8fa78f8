//! Whether the address of one IP family keeps a Service from the default and plain Eips in the other family.
//!
//! A Service that lacks a family seeks it for all its life. In any moment in which its private Eip does not select it,
//! the order of Eips would continue to a public one.

use std::net::IpAddr;

use ironlb_model::{IpFamily, Service};

use super::Allocation;
use crate::need::{Need, Outcome, Pass};
use crate::precedence::check_open;
use crate::requested::{has_own_key, wanted_families};
use crate::verdict::Vip;

impl<'a> Allocation<'a> {
    /// Sets [`Need::ruled_out`]. Call it just before the last pass looks at this Service, which has these `vips` so far.
    pub(crate) fn rule_out_second_family(&mut self, service: &'a Service, vips: &[Vip], needs: &mut [Need]) {
        if wanted_families(service).len() < 2 {
            return;
        }
        for position in 0..needs.len() {
            let family = needs[position].family;
            // A closed family has a cause of its own, and a request would not open it.
            if needs[position].is_open(Pass::Any) && check_open(service, family).is_ok() {
                let cause = self.first_addresses(service, vips, needs, family).into_iter().find_map(|first| {
                    self.precedence.check_second_family(service, family, first, self.is_request(service, first)).err()
                });
                needs[position].ruled_out = cause.map(Box::new);
            }
        }
    }

    /// The addresses beside this family that the Service has after this plan, or for which it waits.
    fn first_addresses(&mut self, service: &'a Service, vips: &[Vip], needs: &[Need], family: IpFamily) -> Vec<IpAddr> {
        let mut first = Vec::from_iter(vips.iter().map(|vip| vip.address).filter(|vip| IpFamily::of(*vip) != family));
        for need in needs.iter().filter(|need| need.family != family) {
            if need.outcome == Outcome::Met {
                first.retain(|address| !need.replaces.contains(address));
                continue;
            }
            first.extend(need.requested);
            first.extend(need.remembered.filter(|address| {
                self.taken.is_free(*address) && self.precedence.refusal_while_waiting_for(service, *address).is_some()
            }));
            // Only a sharing key can lead out of the step in the last pass.
            if need.is_open(Pass::Any) {
                first.extend(self.address_of_key(service, need).map(|(address, _)| address));
            }
        }
        first
    }

    /// True if a user has chosen this address for the Service.
    fn is_request(&self, service: &Service, address: IpAddr) -> bool {
        service.requested.contains(&address)
            || service.external_ips.contains(&address)
            || has_own_key(service)
            || self.is_reserved_for(service, address)
    }
}
