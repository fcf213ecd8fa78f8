//! A simulated router. It decodes our messages with another codec and keeps a table of the routes.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv6Addr};

use ironlb_model::{IpFamily, NextHop, Prefix, RouteAttributes, Routes};
use rustbgpd_wire::{
    Afi, AsPathSegment, Message, NlriEntry, PathAttribute, RouteRefreshSubtype, Safi, UpdateMessage, decode_message,
};

use crate::codec::iana::family_of;
use crate::{Negotiated, OwnAddresses};

/// The attributes of a route, as the router sees them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct View {
    pub(crate) next_hop: Option<IpAddr>,
    pub(crate) link_local: Option<Ipv6Addr>,
    pub(crate) path: Vec<u32>,
    pub(crate) med: Option<u32>,
    pub(crate) local_pref: Option<u32>,
    pub(crate) communities: BTreeSet<u32>,
    pub(crate) large: BTreeSet<[u32; 3]>,
    pub(crate) extended: BTreeSet<u64>,
}

/// Prefix and path identifier.
pub(crate) type Key = (Prefix, u32);

/// A panic is a failed assertion, because this code only runs in tests.
#[derive(Debug, Clone, Default)]
pub(crate) struct ModelPeer {
    pub(crate) four_octets: bool,
    pub(crate) add_path: BTreeSet<IpFamily>,
    pub(crate) table: BTreeMap<Key, View>,
    pub(crate) ends_of_rib: BTreeMap<IpFamily, usize>,
    pub(crate) messages: usize,
    /// Between BoRR and EoRR: the routes that were not sent again yet.
    stale: BTreeMap<IpFamily, BTreeSet<Key>>,
    pub(crate) refreshes: usize,
    /// Routes that were sent again without a change, outside of a route refresh.
    pub(crate) repeats: usize,
    /// Withdrawals of routes that the router did not have.
    pub(crate) needless: usize,
    /// Prefixes that had no path after a withdrawal.
    pub(crate) gaps: BTreeSet<Prefix>,
}

impl ModelPeer {
    pub(crate) fn new(session: &Negotiated) -> Self {
        let several = session.families.iter().filter(|(_, family)| family.add_path.is_some());
        Self {
            four_octets: session.four_octet_as,
            add_path: several.map(|(family, _)| *family).collect(),
            ..Self::default()
        }
    }

    pub(crate) fn read(&mut self, message: &[u8], limit: u16) {
        assert!(message.len() <= usize::from(limit), "{} bytes", message.len());
        let mut bytes = message.to_vec().into();
        match decode_message(&mut bytes, limit).expect("the other codec reads it") {
            Message::Update(update) => self.update(&update),
            Message::RouteRefresh(refresh) => {
                let family = family_of(refresh.afi_raw, refresh.safi_raw).expect("ours");
                match refresh.subtype() {
                    RouteRefreshSubtype::BoRR => {
                        assert!(self.ends_of_rib.contains_key(&family), "a refresh before the first End-of-RIB");
                        let all = self.table.keys().filter(|(prefix, _)| IpFamily::of(prefix.addr()) == family);
                        self.stale.insert(family, all.copied().collect());
                    }
                    RouteRefreshSubtype::EoRR => {
                        self.refreshes += 1;
                        for key in self.stale.remove(&family).expect("an end without a begin") {
                            self.table.remove(&key);
                        }
                    }
                    other => panic!("{other:?}"),
                }
            }
            other => panic!("{other:?}"),
        }
        assert!(bytes.is_empty());
        self.messages += 1;
    }

    fn update(&mut self, update: &UpdateMessage) {
        let families: Vec<_> = self.add_path.iter().map(|family| (afi(*family), Safi::Unicast)).collect();
        let ipv4_paths = self.add_path.contains(&IpFamily::V4);
        let parsed = update.parse_revised(self.four_octets, false, ipv4_paths, &families).expect("parses");
        assert!(parsed.malformed.is_empty(), "{:?}", parsed.malformed);
        let parsed = parsed.update;
        let (mut announced, mut withdrawn) = (Vec::new(), Vec::new());
        let ipv4 = |entry: &rustbgpd_wire::nlri::Ipv4NlriEntry| -> Key {
            (Prefix::new(entry.prefix.addr.into(), entry.prefix.len).expect("a prefix"), entry.path_id)
        };
        announced.extend(parsed.announced.iter().map(ipv4));
        withdrawn.extend(parsed.withdrawn.iter().map(ipv4));
        let mut view = View {
            next_hop: None,
            link_local: None,
            path: Vec::new(),
            med: None,
            local_pref: None,
            communities: BTreeSet::new(),
            large: BTreeSet::new(),
            extended: BTreeSet::new(),
        };
        let mut as4 = None;
        for attribute in &parsed.attributes {
            match attribute {
                PathAttribute::MpReachNlri(reach) => {
                    view.next_hop = Some(reach.next_hop);
                    view.link_local = reach.link_local_next_hop;
                    announced.extend(reach.announced.iter().map(key));
                }
                PathAttribute::MpUnreachNlri(unreach) => {
                    if unreach.withdrawn.is_empty() {
                        *self.ends_of_rib.entry(IpFamily::V6).or_default() += 1;
                    }
                    withdrawn.extend(unreach.withdrawn.iter().map(key));
                }
                PathAttribute::NextHop(address) => view.next_hop = Some((*address).into()),
                PathAttribute::AsPath(path) => {
                    for segment in &path.segments {
                        let AsPathSegment::AsSequence(numbers) = segment else { panic!("{segment:?}") };
                        view.path.extend(numbers);
                    }
                }
                PathAttribute::Med(med) => view.med = Some(*med),
                PathAttribute::LocalPref(preference) => view.local_pref = Some(*preference),
                PathAttribute::Communities(all) => view.communities.extend(all),
                PathAttribute::LargeCommunities(all) => {
                    view.large.extend(all.iter().map(|c| [c.global_admin, c.local_data1, c.local_data2]));
                }
                PathAttribute::ExtendedCommunities(all) => view.extended.extend(all.iter().map(|c| c.as_u64())),
                PathAttribute::Unknown(raw) if raw.type_code == 17 => as4 = Some(raw.data.to_vec()),
                PathAttribute::Origin(_) => {}
                other => panic!("{other:?}"),
            }
        }
        if let Some(as4) = as4 {
            // AS4_PATH is one AS_SEQUENCE with four octets for each number.
            view.path = as4[2..].chunks(4).map(|n| u32::from_be_bytes(n.try_into().expect("four octets"))).collect();
        }
        if announced.is_empty() && withdrawn.is_empty() && parsed.attributes.is_empty() {
            *self.ends_of_rib.entry(IpFamily::V4).or_default() += 1;
        }
        self.apply(&announced, &withdrawn, &view);
    }

    fn apply(&mut self, announced: &[Key], withdrawn: &[Key], view: &View) {
        assert!(
            announced.iter().all(|key| !withdrawn.contains(key)),
            "one message announces and withdraws the same route"
        );
        for key in withdrawn {
            self.needless += usize::from(self.table.remove(key).is_none());
            if self.count_of(key.0) == 0 {
                self.gaps.insert(key.0);
            }
        }
        for key in announced {
            let is_stale = self.stale.get_mut(&IpFamily::of(key.0.addr())).is_some_and(|stale| stale.remove(key));
            let before = self.table.insert(*key, view.clone());
            self.repeats += usize::from(!is_stale && before.as_ref() == Some(view));
        }
    }

    fn count_of(&self, prefix: Prefix) -> usize {
        self.table.range((prefix, 0)..=(prefix, u32::MAX)).count()
    }
}

fn key(entry: &NlriEntry) -> Key {
    let prefix = match entry.prefix {
        rustbgpd_wire::nlri::Prefix::V4(prefix) => Prefix::new(prefix.addr.into(), prefix.len),
        rustbgpd_wire::nlri::Prefix::V6(prefix) => Prefix::new(prefix.addr.into(), prefix.len),
    };
    (prefix.expect("a prefix"), entry.path_id)
}

const fn afi(family: IpFamily) -> Afi {
    match family {
        IpFamily::V4 => Afi::Ipv4,
        IpFamily::V6 => Afi::Ipv6,
    }
}

/// The table that the router should have. This function follows the documentation of the types and does not use the
/// tested code.
pub(crate) fn expected(routes: &Routes, session: &Negotiated, own: OwnAddresses) -> BTreeMap<Key, View> {
    let mut table = BTreeMap::new();
    let mut paths: BTreeMap<Prefix, usize> = BTreeMap::new();
    for (key, attributes) in routes {
        let Some(family) = session.families.get(&key.family()) else { continue };
        let Some((next_hop, link_local)) = next_hop(attributes, key.family(), session, own) else { continue };
        let sent = paths.entry(key.prefix).or_default();
        if *sent >= family.add_path.map_or(1, |most| most.get().into()) {
            continue;
        }
        *sent += 1;
        let path = if family.add_path.is_some() { key.path_id } else { 0 };
        table.insert((key.prefix, path), view(attributes, session, next_hop, link_local));
    }
    table
}

fn next_hop(
    attributes: &RouteAttributes,
    family: IpFamily,
    session: &Negotiated,
    own: OwnAddresses,
) -> Option<(IpAddr, Option<Ipv6Addr>)> {
    let own_ipv6 = own.ipv6.map(|address| (IpAddr::from(address), own.link_local));
    let found = match attributes.next_hop {
        NextHop::Own if family == IpFamily::V6 => own_ipv6?,
        NextHop::Own => own.ipv4.map(|address| (IpAddr::from(address), None)).or(own_ipv6)?,
        NextHop::Address(address) => (address, None),
    };
    let is_ipv6_for_ipv4 = found.0.is_ipv6() && family == IpFamily::V4;
    let fits = if is_ipv6_for_ipv4 { session.extended_next_hop } else { found.0.is_ipv6() == (family == IpFamily::V6) };
    fits.then_some(found)
}

fn view(attributes: &RouteAttributes, session: &Negotiated, next_hop: IpAddr, link_local: Option<Ipv6Addr>) -> View {
    let internal = session.local_as == session.peer_as;
    let mut path = if internal { Vec::new() } else { vec![session.local_as.get()] };
    path.extend(attributes.as_path.iter().map(|asn| asn.get()));
    let mut extended: BTreeSet<u64> = attributes.ext_communities.iter().copied().map(u64::from_be_bytes).collect();
    if let Some(bytes) = attributes.link_bandwidth {
        let kind: u64 = if internal { 0x4004 } else { 0x0004 };
        let number = u64::from(u16::try_from(session.local_as.get()).unwrap_or(23456));
        #[expect(clippy::cast_precision_loss, reason = "the field is a 32-bit float")]
        let float = u64::from((bytes as f32).to_bits());
        extended.insert(kind << 48 | number << 32 | float);
    }
    View {
        next_hop: Some(next_hop),
        link_local,
        path,
        med: attributes.med,
        local_pref: internal.then_some(attributes.local_pref.unwrap_or(100)),
        communities: attributes.communities.clone(),
        large: attributes.large_communities.clone(),
        extended,
    }
}
