//! When a Service has the condition `ironlb.io/RouteRestrictions`. Crate `model` defines its message.

use std::collections::BTreeMap;
use std::net::IpAddr;

use ironlb_ipam::Verdict;
use ironlb_model::well_known::condition::ROUTE_RESTRICTIONS;
use ironlb_model::{AddressRange, Condition, ConditionStatus, Eip, EipName, Marks, Pool, Reason, Service, Snapshot};

/// Each vip has room for an entry with restrictions.
const MAX_RESTRICTED: usize = ironlb_model::Record::MAX_ADDRESSES;

/// Further entries have only marks. Chosen: these fit into the rest of the 32 KiB of a message.
const MAX_ENTRIES: usize = 64;

/// The restrictions of each Eip. They are computed once in a round, because an Eip can name 10,000 peers.
pub(crate) struct RouteRestrictions {
    by_eip: BTreeMap<EipName, OfEip>,
    has_peers: bool,
    /// The subnets of the nodes.
    subnets: Pool,
}

struct OfEip {
    text: String,
    in_bgp: bool,
}

impl RouteRestrictions {
    pub(crate) fn new(snapshot: &Snapshot) -> Self {
        let exists = |peer: &str| snapshot.bgp_peers.contains_key(peer);
        let of_eip = |eip: &Eip| OfEip {
            text: if eip.in_bgp() { eip.routes.restrictions(exists) } else { eip.restrictions_without_bgp() },
            in_bgp: eip.in_bgp(),
        };
        let subnets: Vec<AddressRange> =
            snapshot.speakers.values().flat_map(|report| report.subnets()).map(AddressRange::prefix).collect();
        Self {
            by_eip: snapshot.eips.iter().map(|(name, eip)| (name.clone(), of_eip(eip))).collect(),
            has_peers: !snapshot.bgp_peers.is_empty(),
            subnets: Pool::new(&subnets, &[]),
        }
    }

    /// True if this address could get a route after its Eip was deleted. In a cluster without BGP, most addresses
    /// cannot, so their Services need no condition.
    fn could_get_route(&self, address: IpAddr) -> bool {
        self.has_peers || (!self.subnets.is_empty() && !self.subnets.contains(address))
    }

    /// `None` if no address has a mark, and each is in an Eip that restricts nothing. `unannounced` has the vips that
    /// no node has announced yet.
    ///
    /// An entry stays as long as its address is in the status, even if ironlb does not serve that address now. A tenant
    /// could otherwise erase the entry by editing annotations, and then undo the edit.
    pub(crate) fn condition(&self, service: &Service, verdict: &Verdict, unannounced: &[IpAddr]) -> Option<Condition> {
        let is_vip = |address: &IpAddr| verdict.vips.iter().any(|vip| vip.address == *address);
        let unserved = service.addresses().filter(|address| !is_vip(address) && !verdict.released.contains(address));
        let unserved = unserved.map(|address| {
            let before = service.marks(address);
            let is_unserved = before.is_unserved || !verdict.vips.is_empty();
            (address, None, Marks { is_unserved, is_without_eip: false, ..before })
        });
        let vips = verdict.vips.iter().map(|vip| {
            let is_unannounced = unannounced.contains(&vip.address);
            let marks = Marks {
                is_hidden: vip.is_hidden,
                is_unannounced,
                is_unserved: false,
                is_without_eip: vip.eip.is_none(),
                is_restored: is_unannounced && (vip.is_restored || service.marks(vip.address).is_restored),
            };
            (vip.address, vip.eip.as_ref(), marks)
        });

        let mut entries = Vec::new();
        for (position, (address, eip, marks)) in vips.chain(unserved).take(MAX_ENTRIES).enumerate() {
            let restrictions = match eip.and_then(|eip| self.by_eip.get(eip)) {
                _ if position >= MAX_RESTRICTED => "",
                Some(of_eip) if of_eip.in_bgp || self.could_get_route(address) => &of_eip.text,
                Some(_) => "",
                None => service.recorded_restrictions(address),
            };
            entries.extend(marks.entry(address, restrictions));
        }

        if entries.is_empty() {
            return None;
        }
        let lacks_eip = verdict.vips.iter().any(|vip| vip.eip.is_none());
        let reason = if lacks_eip { Reason::AddressNotInEip } else { Reason::CopiedFromEip };
        // The usual constructor cuts a long message, which would remove the restrictions of the second address.
        Some(Condition {
            kind: ROUTE_RESTRICTIONS.into(),
            status: ConditionStatus::True,
            reason: reason.name().into(),
            message: entries.join("; "),
        })
    }
}

#[cfg(test)]
mod tests {
    use ironlb_diagnose::Announcers;
    use ironlb_model::{Advertisement, Announcement, FamilyPolicy, OptIn, Record};

    use super::*;
    use crate::service::project;
    use crate::testing::*;

    const NO_EXPORT: u32 = 0xFFFF_FF01;
    const V4: &str = "10.0.0.1";
    const V6: &str = "fd00::1";

    fn route(peers: &[&str], communities: &[u32]) -> Advertisement {
        Advertisement {
            peers: Some(peers.iter().map(ToString::to_string).collect()),
            communities: communities.iter().copied().collect(),
            ..Advertisement::default()
        }
    }

    fn pool(address: &str, advertisements: &[Advertisement]) -> Eip {
        let routed = Eip { announcement: Announcement::Bgp, ..eip(address, address) };
        routed.with(|eip| eip.routes.advertisements = advertisements.to_vec())
    }

    fn holder(addresses: &[&str]) -> Service {
        service("n/s").dual(FamilyPolicy::PreferDualStack).holds(addresses).with(|s| s.record = record(addresses))
    }

    /// The Service with no other condition than the one that the controller writes beside these Eips.
    fn written(service: &Service, eips: &[Eip]) -> Service {
        let site = snapshot(eips, std::slice::from_ref(service));
        let verdict = &planned(&site).services[0].verdict;
        let shown = project(service, verdict, &Announcers::new(&site), &RouteRestrictions::new(&site)).unwrap();
        let condition = shown.conditions.into_iter().find(|one| one.kind == ROUTE_RESTRICTIONS);
        Service { conditions: Vec::from_iter(condition), ..service.clone() }
    }

    /// The route that a new speaker reads after an Eip with these advertisements was deleted.
    fn route_after_deletion(advertisements: &[Advertisement]) -> Advertisement {
        let before = written(&holder(&[V4]), &[pool(V4, advertisements)]);
        written(&before, &[]).trimmed().unwrap().recorded_routes(ip(V4)).advertisements.remove(0)
    }

    #[test]
    fn route_keeps_the_peers_of_any_advertisement_and_the_communities_of_all() {
        let to_all = Advertisement { large_communities: [[u32::MAX, 1, 2]].into(), ..Advertisement::default() };
        for (advertisements, kept) in [
            (vec![route(&["a"], &[NO_EXPORT, 1]), route(&["b"], &[NO_EXPORT])], route(&["a", "b"], &[NO_EXPORT])),
            (vec![route(&["a"], &[NO_EXPORT]), to_all.clone()], Advertisement::default()),
            (vec![to_all.clone()], to_all),
            (vec![route(&[], &[])], route(&[], &[])),
            // An invalid list of advertisements reaches no peer.
            (vec![], route(&[], &[])),
            (vec![route(&["a,border", "b; c", ""], &[])], route(&[], &[])),
        ] {
            assert_eq!(route_after_deletion(&advertisements), kept, "{advertisements:?}");
        }
    }

    #[test]
    fn each_address_keeps_its_own_restrictions() {
        let eips = [pool(V4, &[route(&["a"], &[NO_EXPORT])]), pool(V6, &[route(&["b"], &[])])];
        let before = written(&holder(&[V4, V6]), &eips);

        let after = written(&before, &[pool(V4, &[route(&["c"], &[NO_EXPORT])])]);

        assert_eq!(
            after.conditions[0].message,
            "10.0.0.1 peers=c communities=65535:65281; fd00::1 withoutEip=true peers=b"
        );
    }

    #[test]
    fn tenant_cannot_erase_the_restrictions_and_keep_the_address() {
        let private = written(&holder(&[V4, V6]), &[pool(V4, &[route(&["a"], &[])])]);
        let opted_out = Service { opt_in: OptIn::Other, record: Record::default(), ..private.clone() };
        let half_recorded = Service { record: record(&[V6]), ..private };

        for edited in [opted_out, half_recorded] {
            assert_eq!(written(&edited, &[]).recorded_restrictions(ip(V4)), "peers=a", "{edited:?}");
        }
    }

    #[test]
    fn release_of_the_address_removes_the_condition() {
        let private = written(&holder(&[V4]), &[pool(V4, &[route(&["a"], &[])])]);

        let left = written(&Service { opt_in: OptIn::Other, ..private }, &[]);

        assert_eq!(left.conditions, []);
    }

    #[test]
    fn eip_without_restrictions_removes_the_condition() {
        let private = written(&holder(&[V4]), &[pool(V4, &[route(&["a"], &[])])]);

        let public = written(&private, &[pool(V4, &[Advertisement::default()])]);

        assert_eq!(public.conditions, []);
    }

    #[test]
    fn layer2_address_in_a_subnet_of_the_nodes_needs_no_condition_without_bgp() {
        let service = holder(&[V4]);
        let mut site = snapshot(&[eip("a", V4)], std::slice::from_ref(&service));
        add_node(&mut site, "n1", "10.0.0.200", &[("eth0", &["10.0.0.200/24"])]);

        let condition = RouteRestrictions::new(&site).condition(&service, &planned(&site).services[0].verdict, &[]);

        assert_eq!(condition, None);
    }

    #[test]
    fn address_in_no_eip_is_shown_beside_a_refused_request() {
        let refused = holder(&[V4]).requested(&["10.9.9.9"]);

        assert!(written(&refused, &[]).shows_address_without_eip());
    }

    #[test]
    fn long_lists_keep_the_existing_peers_and_the_well_known_communities() {
        let huge = Advertisement {
            peers: Some((0..10_000).map(|number| format!("router-{number}")).collect()),
            communities: (0xFDE8_FF00..0xFDE8_FF7F).chain([NO_EXPORT]).collect(),
            ..Advertisement::default()
        };

        let text = pool(V4, &[huge]).routes.restrictions(|peer| peer == "router-9999");

        assert!(text.len() < 2100, "{text}");
        assert!(text.contains("router-9999"), "{text}");
        assert!(text.contains("65535:65281"), "{text}");
    }
}
