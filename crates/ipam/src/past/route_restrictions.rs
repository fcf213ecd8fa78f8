//! When a Service has the condition `ironlb.io/RouteRestrictions`. Crate `model` defines its message.

use std::collections::BTreeMap;
use std::net::IpAddr;

use ironlb_model::well_known::condition::ROUTE_RESTRICTIONS;
use ironlb_model::{
    AddressRange, Condition, ConditionStatus, Eip, EipName, Marks, Pool, Reason, Restrictions, Service, Snapshot,
};

use crate::keep::is_held_by_older_rule;
use crate::verdict::Verdict;

/// Each vip has room for an entry with restrictions.
const MAX_RESTRICTED: usize = ironlb_model::Record::MAX_ADDRESSES;

/// Further entries have only marks. Chosen: these fit into the rest of the 32 KiB of a message.
const MAX_ENTRIES: usize = 64;

/// The restrictions of each Eip. They are computed once in a round, because an Eip can name 10,000 peers.
#[derive(Debug)]
pub(super) struct RouteRestrictions {
    by_eip: BTreeMap<EipName, OfEip>,
    has_peers: bool,
    /// The subnets of the nodes.
    subnets: Pool,
}

#[derive(Debug)]
struct OfEip {
    text: String,
    in_bgp: bool,
    in_layer2: bool,
}

impl RouteRestrictions {
    pub(super) fn new(snapshot: &Snapshot) -> Self {
        let exists = |peer: &str| snapshot.bgp_peers.contains_key(peer);
        let of_eip = |eip: &Eip| OfEip {
            text: if eip.in_bgp() { eip.routes.restrictions(exists) } else { eip.restrictions_without_bgp() },
            in_bgp: eip.in_bgp(),
            in_layer2: eip.in_layer2(),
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
    pub(super) fn condition(&self, service: &Service, verdict: &Verdict, unannounced: &[IpAddr]) -> Option<Condition> {
        let is_vip = |address: &IpAddr| verdict.vips.iter().any(|vip| vip.address == *address);
        let unserved = service.addresses().filter(|address| !is_vip(address) && !verdict.releases(*address));
        let unserved = unserved.map(|address| {
            let before = service.past.marks(address);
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
                is_restored: is_unannounced && (vip.is_restored || service.past.marks(vip.address).is_restored),
                is_by_older_rule: is_held_by_older_rule(service, vip.address),
            };
            (vip.address, vip.eip.as_ref(), marks)
        });

        // Only its entry shows that the fact about an external address does not apply to the one beside it.
        let is_beside_external = verdict.vips.len() > 1 && service.past.trusted.was_external;
        let mut entries = Vec::new();
        for (position, (address, eip, marks)) in vips.chain(unserved).take(MAX_ENTRIES).enumerate() {
            let with_protocol;
            let restrictions = match eip.and_then(|eip| self.by_eip.get(eip)) {
                _ if position >= MAX_RESTRICTED => "",
                Some(of_eip) if of_eip.in_bgp && is_beside_external => {
                    with_protocol = format!("{} {}", of_eip.text, Restrictions::IN_BGP);
                    with_protocol.trim_start()
                }
                Some(of_eip) if of_eip.in_bgp || self.could_get_route(address) => &of_eip.text,
                Some(of_eip) if of_eip.in_layer2 && is_beside_external => &of_eip.text,
                Some(_) => "",
                None => service.past.trusted.restrictions_text(address),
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
