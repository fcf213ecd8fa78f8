//! Addresses that a Service keeps although they are outside their Eip, excluded, in conflict, or no longer for this
//! Service, and the command that replaces them.
//!
//! The command is an ordinary request for a free address. So a tenant can run it, and the Service keeps its old address
//! if the request fails. A request replaces all addresses of its family, so a family with several gets only a warning.

use std::collections::{BTreeMap, BTreeSet};
use std::iter::successors;
use std::net::IpAddr;

use ironlb_model::well_known::annotation::ADDRESSES;
use ironlb_model::{EipIndex, IpFamily, RequestSource, Service, predecessor};

use crate::allocation::Allocation;
use crate::binding::{refuses, refuses_new_request};
use crate::cause::RefusalCause;
use crate::keep::displacement_cause;
use crate::need::Need;
use crate::requested::names;
use crate::taken::is_buggy;
use crate::verdict::{ServiceVerdict, Verdict};

/// Suggests new addresses to the Services at the positions `displaced`. Call it after all allocation, because it marks
/// the suggested addresses as taken.
///
/// Services with a write in flight get a suggestion too. Otherwise each write would shift those of all later Services.
pub(crate) fn advise(allocation: Allocation<'_>, services: &mut [ServiceVerdict], displaced: &[usize]) {
    let snapshot = allocation.snapshot;
    let mut suggestions = Suggestions { allocation, by_old_address: BTreeMap::new(), next: BTreeMap::new() };
    for index in displaced {
        let entry = &mut services[*index];
        let Some(service) = snapshot.services.get(&entry.service.id) else { continue };
        let verdict = &mut entry.verdict;
        // A refusal has its own fixes, and the command could be refused for the same cause.
        let command = suggestions
            .make_advice(service, verdict)
            .filter(|_| verdict.unmet.iter().all(RefusalCause::follows_first_address));
        for advice in [warning_about_several(verdict), command].into_iter().flatten() {
            verdict.add_advice(advice);
        }
    }
}

/// Many causes advise a request for another address or Eip, so the warning comes with any of them.
fn warning_about_several(verdict: &Verdict) -> Option<String> {
    let has_cause = !verdict.unmet.is_empty() || !verdict.notes.is_empty();
    (has_cause && verdict.families_with_several().next().is_some()).then(|| {
        "this Service has several addresses of one family, and a request for another address or Eip replaces all of \
         them with one (to release a single address, see docs/services.md)"
            .to_owned()
    })
}

struct Suggestions<'a> {
    allocation: Allocation<'a>,
    /// Services that share an address get the same suggestion.
    by_old_address: BTreeMap<IpAddr, IpAddr>,
    /// Where the search continues, so that a plan reads each pool once. `None` if the pool is full.
    next: BTreeMap<(EipIndex, IpFamily), Option<IpAddr>>,
}

impl<'a> Suggestions<'a> {
    /// `None` if this plan already replaces the displaced addresses.
    fn make_advice(&mut self, service: &'a Service, verdict: &Verdict) -> Option<String> {
        let Allocation { snapshot, pools, overlay, .. } = self.allocation;
        let mut replacements = BTreeMap::new();
        let mut offering = BTreeSet::new();
        let mut exhausted_family = None;
        let several: Vec<IpFamily> = verdict.families_with_several().collect();
        for vip in verdict.vips.iter().filter(|vip| !vip.is_new && !several.contains(&IpFamily::of(vip.address))) {
            let eip = pools.eip_of(vip.address, &service.id);
            if displacement_cause(service, vip.address, eip, snapshot, pools, overlay).is_none() {
                continue;
            }
            let family = IpFamily::of(vip.address);
            if let Some((new, new_eip)) = self.suggest(service, vip.address, eip) {
                offering.insert(pools.eip(new_eip).name.as_str());
                replacements.insert(family, new.to_string());
            } else {
                exhausted_family = Some(family);
            }
        }

        if !replacements.is_empty() {
            // The user must see the Eip, because it may be public although the old one was private.
            let eips = Vec::from_iter(offering).join(" and ");
            let command = request_command(service, replacements);
            return Some(format!("to get a new address from Eip {eips}, run `{command}`"));
        }
        let family = exhausted_family?;
        let mut named = names(service).filter_map(|name| pools.named(name)).map(|eip| pools.eip(eip));
        if named.any(|eip| refuses(eip, service, snapshot) || refuses_new_request(eip, service, snapshot)) {
            // A request for an address of another Eip would be refused.
            let annotation = service.eip_annotation();
            return Some(format!(
                "to get a new address, name an Eip that admits this Service in the annotation {annotation}, and remove \
                 any request for the old address"
            ));
        }
        let command = request_command(service, [(family, "ADDRESS".to_owned())].into());
        Some(format!("to get a new address, add a free one to an Eip that this Service can use, and run `{command}`"))
    }

    /// An address that the Service would get by a request, and its Eip: if possible the present one.
    fn suggest(&mut self, service: &'a Service, old: IpAddr, present: Option<EipIndex>) -> Option<(IpAddr, EipIndex)> {
        let need = Need::instead_of(old);
        let offered = self.allocation.precedence.candidates(service, need.family).unwrap_or_default();

        let mut candidates = Vec::new();
        candidates.extend(self.by_old_address.get(&old));
        candidates.extend(self.allocation.preferred_addresses(service, &need));
        for eip in present.into_iter().chain(offered) {
            candidates.extend(self.advance_to_highest_free(eip, need.family));
        }
        candidates.retain(|address| !self.allocation.overlay.conflicts.contains_key(address));

        let (new, eip) =
            candidates.into_iter().find_map(|new| self.allocation.allocate_address(service, &need, new).ok())?;
        self.allocation.taken.block(new);
        self.by_old_address.insert(old, new);
        Some((new, eip))
    }

    /// New Services get the lowest address. So the highest one stays free, and the condition rarely changes.
    fn advance_to_highest_free(&mut self, eip: EipIndex, family: IpFamily) -> Option<IpAddr> {
        let pool = self.allocation.reserved.open(self.allocation.pools, eip);
        let start = self.next.get(&(eip, family)).copied().unwrap_or(pool.last())?;

        let ranges = pool.ranges().iter().rev().filter(|range| range.family() == family);
        let mut descending = ranges.flat_map(|range| {
            let addresses = successors(Some(range.last().min(start)), |address| predecessor(*address));
            addresses.take_while(|address| range.contains(*address))
        });
        let found = descending.find(|address| self.is_available(*address));
        self.next.insert((eip, family), found);
        found
    }

    /// True if the address is free and harmless. The highest address of a prefix often looks like a broadcast address.
    fn is_available(&self, address: IpAddr) -> bool {
        let Allocation { overlay, taken, .. } = &self.allocation;
        taken.is_free(address)
            && !taken.is_skipped(address)
            && !overlay.conflicts.contains_key(&address)
            && !is_buggy(address)
    }
}

/// The command that requests these addresses. It changes the field that the Service uses, and keeps its other request.
fn request_command(service: &Service, new: BTreeMap<IpFamily, String>) -> String {
    let kept = service.requested.iter().map(|requested| (IpFamily::of(*requested), requested.to_string()));
    let mut addresses: Vec<_> = kept.filter(|(family, _)| !new.contains_key(family)).collect();
    addresses.extend(new);
    addresses.sort_by_key(|(family, _)| *family);
    let fits_in_spec = addresses.len() == 1;
    let value = addresses.into_iter().map(|(_, text)| text).collect::<Vec<_>>().join(",");
    let namespace = &service.id.namespace;
    let name = &service.id.name;

    if service.request_source == Some(RequestSource::LoadBalancerIp) && fits_in_spec {
        let patch = format!(r#"{{"spec":{{"loadBalancerIP":"{value}"}}}}"#);
        return format!("kubectl -n {namespace} patch service {name} --patch '{patch}'");
    }
    let annotation = service.request_source.and_then(RequestSource::annotation).unwrap_or(ADDRESSES);
    format!("kubectl -n {namespace} annotate --overwrite service {name} {annotation}={value}")
}
