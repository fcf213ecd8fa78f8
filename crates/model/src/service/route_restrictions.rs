//! The condition `ironlb.io/RouteRestrictions`, which marks hidden addresses, and keeps a route private after its Eip
//! was deleted.
//!
//! The controller copies the restrictions of the Eip to the Service. Each speaker reads the mark, and one that has
//! never seen the Eip reads the rest. They are in a condition, because tenants and GitOps tools change annotations. The message has one entry for
//! each address, and later versions must be able to read it:
//!
//! ```text
//! 192.0.2.7 peers=inside,lab communities=65535:65281; 2001:db8::7 hidden=true largeCommunities=64496:1:2
//! ```

use std::collections::BTreeSet;
use std::net::IpAddr;

use crate::well_known::condition::ROUTE_RESTRICTIONS;
use crate::{Advertisement, RouteSettings, Service};

/// The most bytes of one list. Chosen: about 60 peers fit, each speaker keeps the message of each Service, and the
/// communities fit into one UPDATE.
const MAX_LIST: usize = 1024;

/// The first field in the entry of an address that no node may announce.
const HIDDEN: &str = "hidden=true";

/// The entry of an address in the message. `restrictions` is from [`RouteSettings::restrictions`]. `None` if nothing
/// is restricted.
#[must_use]
pub fn restrictions_entry(address: IpAddr, is_hidden: bool, restrictions: &str) -> Option<String> {
    match (is_hidden, restrictions) {
        (false, "") => None,
        (false, _) => Some(format!("{address} {restrictions}")),
        (true, "") => Some(format!("{address} {HIDDEN}")),
        (true, _) => Some(format!("{address} {HIDDEN} {restrictions}")),
    }
}

impl RouteSettings {
    /// An entry without its address: the peers that any advertisement allows, and the communities that all have.
    ///
    /// It is empty if that restricts nothing. A list that is too long keeps the peers for which `exists` is true, and
    /// the well-known communities.
    #[must_use]
    pub fn restrictions(&self, exists: impl Fn(&str) -> bool) -> String {
        let mut fields = Vec::new();
        if self.limits_peers() {
            let named: BTreeSet<&String> = self.advertisements.iter().flat_map(|one| &one.peers).flatten().collect();
            let mut peers: Vec<&String> = named.into_iter().filter(|name| is_object_name(name)).collect();
            peers.sort_by_key(|name| !exists(name));
            fields.push(format!("peers={}", bounded_list(peers.into_iter().cloned())));
        }

        let communities = common(self.advertisements.iter().map(|one| &one.communities));
        if !communities.is_empty() {
            // The well-known communities have the highest numbers (RFC 1997).
            let texts = communities.iter().rev().map(|value| format!("{}:{}", value >> 16, value & 0xFFFF));
            fields.push(format!("communities={}", bounded_list(texts)));
        }
        let large = common(self.advertisements.iter().map(|one| &one.large_communities));
        if !large.is_empty() {
            let texts = large.iter().map(|[global, first, second]| format!("{global}:{first}:{second}"));
            fields.push(format!("largeCommunities={}", bounded_list(texts)));
        }
        fields.join(" ")
    }
}

impl Service {
    /// True if the controller has marked this address as hidden. A shared address is hidden if all its Services have
    /// the mark.
    #[must_use]
    pub fn hides(&self, address: IpAddr) -> bool {
        self.recorded_fields(address).starts_with(HIDDEN)
    }

    /// The restrictions of this address in the condition, in the form of [`RouteSettings::restrictions`].
    #[must_use]
    pub fn recorded_restrictions(&self, address: IpAddr) -> &str {
        self.recorded_fields(address).trim_start_matches(HIDDEN).trim_start()
    }

    fn recorded_fields(&self, address: IpAddr) -> &str {
        let message = self.condition(ROUTE_RESTRICTIONS).map_or("", |condition| &condition.message);
        let mut entries = message.split("; ").filter_map(|entry| entry.split_once(' '));
        entries.find(|(own, _)| own.parse() == Ok(address)).map_or("", |(_, fields)| fields)
    }

    /// The host route that the condition allows for this address.
    #[must_use]
    pub fn recorded_routes(&self, address: IpAddr) -> RouteSettings {
        let mut route = Advertisement::default();
        for (name, list) in self.recorded_restrictions(address).split(' ').filter_map(|field| field.split_once('=')) {
            let items = list[..list.floor_char_boundary(MAX_LIST)].split_terminator(',');
            match name {
                "peers" => route.peers = Some(items.map(str::to_owned).collect()),
                "communities" => {
                    route.communities = items.filter_map(numbers).map(|[high, low]| high << 16 | low).collect()
                }
                "largeCommunities" => route.large_communities = items.filter_map(numbers).collect(),
                // A later version may add fields.
                _ => (),
            }
        }
        RouteSettings { advertisements: vec![route], ..RouteSettings::default() }
    }
}

/// True if a BgpPeer can have these characters in its name (RFC 1123). No separator of the message is among them.
fn is_object_name(name: &str) -> bool {
    !name.is_empty() && name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'.'))
}

fn common<'a, T: Ord + Clone + 'a>(sets: impl Iterator<Item = &'a BTreeSet<T>>) -> BTreeSet<T> {
    sets.cloned().reduce(|all, next| &all & &next).unwrap_or_default()
}

/// The first items that fit. They are sorted, so that a new BgpPeer causes no write unless the list is cut.
fn bounded_list(items: impl Iterator<Item = String>) -> String {
    let (mut kept, mut length) = (Vec::new(), 0);
    for item in items {
        length += item.len() + 1;
        if length > MAX_LIST {
            break;
        }
        kept.push(item);
    }
    kept.sort();
    kept.join(",")
}

fn numbers<const N: usize>(text: &str) -> Option<[u32; N]> {
    let parts: Option<Vec<u32>> = text.split(':').map(|part| part.parse().ok()).collect();
    parts?.try_into().ok()
}
