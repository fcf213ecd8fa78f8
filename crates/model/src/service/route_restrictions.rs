//! The condition `ironlb.io/RouteRestrictions`, which has the [`Marks`] of each address, and keeps a route private after
//! its Eip was deleted.
//!
//! The controller copies the restrictions of the Eip to the Service. Each speaker reads the marks, and one that has
//! never seen the Eip reads the rest. They are in a condition, because tenants and GitOps tools change annotations. The
//! message has one entry for each address, and later versions must be able to read it:
//!
//! ```text
//! 192.0.2.7 peers=inside,lab communities=65535:65281; 2001:db8::7 hidden=true unannounced=true restored=true peers= interface=eth1
//! ```

use std::collections::BTreeSet;
use std::net::IpAddr;

use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

use crate::{Advertisement, Eip, InterfaceChoice, InterfaceName, RouteSettings};

/// The most bytes of one list. Chosen: about 60 peers fit, the controller keeps the message of each Service, and the
/// communities fit into one UPDATE.
const MAX_LIST: usize = 1024;

/// The most interfaces in an entry. Chosen: the longest names need as much room as a list of peers.
const MAX_INTERFACES: usize = 8;

/// The first field of an address that no peer may get.
const NO_PEERS: &str = "peers=";
/// The field of an Eip that uses only Layer 2. It is empty if the subnet chooses the interface.
const INTERFACE: &str = "interface=";
const CAN_REACH: &str = "can_reach:";

const HIDDEN: &str = "hidden=true";
const UNANNOUNCED: &str = "unannounced=true";
const UNSERVED: &str = "unserved=true";
const WITHOUT_EIP: &str = "withoutEip=true";
const RESTORED: &str = "restored=true";
/// A new mark must come last, because a reader stops at the first field that it does not know.
const OLDER_RULE: &str = "olderRule=true";

/// What the controller has recorded about one address of a Service.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Marks {
    /// True if no node may announce the address. A shared address is hidden if all its Services have the mark.
    pub is_hidden: bool,
    /// True if no node has announced the address since ironlb allocated it.
    ///
    /// Such an address has no clients yet. So speakers probe it first, and the controller may replace it if another host
    /// answers.
    pub is_unannounced: bool,
    /// True if ironlb serves other addresses of the Service, but not this one. The record shows that too, until
    /// `kubectl replace` removes it.
    pub is_unserved: bool,
    /// True if ironlb serves the address, although it is in no Eip. An old manifest can replace the record, and no Eip
    /// could then adopt the address again.
    pub is_without_eip: bool,
    /// True if `is_unannounced`, and that follows from the record. Clients may know such an address, so it waits for
    /// another host like a requested one, and is never replaced.
    pub is_restored: bool,
    /// True if OpenELB 0.5 allocated the address in `spec.loadBalancerIP`, against an annotation. The reason
    /// `ConflictingRequests` shows that too, unless another problem takes precedence.
    pub is_by_older_rule: bool,
}

impl Marks {
    /// The entry of an address in the message. `restrictions` is from [`RouteSettings::restrictions`]. `None` if there
    /// is nothing to record.
    #[must_use]
    pub fn entry(self, address: IpAddr, restrictions: &str) -> Option<String> {
        let all = [
            (self.is_hidden, HIDDEN),
            (self.is_unannounced, UNANNOUNCED),
            (self.is_unserved, UNSERVED),
            (self.is_without_eip, WITHOUT_EIP),
            (self.is_restored, RESTORED),
            (self.is_by_older_rule, OLDER_RULE),
            (!restrictions.is_empty(), restrictions),
        ];
        let fields: Vec<&str> = all.into_iter().filter(|(is_set, _)| *is_set).map(|(_, field)| field).collect();
        (!fields.is_empty()).then(|| format!("{address} {}", fields.join(" ")))
    }

    /// Splits the fields of an entry into its marks and its restrictions.
    fn split(mut fields: &str) -> (Self, &str) {
        let is_hidden = take_field(&mut fields, HIDDEN);
        let is_unannounced = take_field(&mut fields, UNANNOUNCED);
        let is_unserved = take_field(&mut fields, UNSERVED);
        let is_without_eip = take_field(&mut fields, WITHOUT_EIP);
        let is_restored = take_field(&mut fields, RESTORED);
        let is_by_older_rule = take_field(&mut fields, OLDER_RULE);
        (Self { is_hidden, is_unannounced, is_unserved, is_without_eip, is_restored, is_by_older_rule }, fields)
    }
}

/// Removes `field` from the start of `fields`. Returns true if it was there.
fn take_field(fields: &mut &str, field: &str) -> bool {
    let Some(rest) = fields.strip_prefix(field) else { return false };
    *fields = rest.trim_start();
    true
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

impl Eip {
    /// Like [`RouteSettings::restrictions`], for an Eip without BGP.
    #[must_use]
    pub fn restrictions_without_bgp(&self) -> String {
        if self.is_external() {
            return NO_PEERS.to_owned();
        }
        let names = self.named_interfaces().iter().take(MAX_INTERFACES).map(InterfaceName::as_str);
        let interface = match self.interface {
            InterfaceChoice::CanReach(target) if self.interfaces.is_empty() => format!("{CAN_REACH}{target}"),
            _ => Vec::from_iter(names).join(","),
        };
        format!("{NO_PEERS} {INTERFACE}{interface}")
    }
}

/// The part of the message about one address.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Entry {
    pub(super) address: IpAddr,
    pub(super) marks: Marks,
    /// The fields after the marks.
    pub(super) text: SmolStr,
    /// `text` as values. They need much memory, so they exist only while they replace an Eip.
    pub(super) restrictions: Option<Box<Restrictions>>,
}

impl Entry {
    pub(super) fn read_all(message: &str, lacks_eip: bool) -> Box<[Self]> {
        let entries = message.split("; ").filter_map(|entry| {
            let (address, fields) = entry.split_once(' ')?;
            let (marks, text) = Marks::split(fields);
            let restrictions = lacks_eip.then(|| Box::new(Restrictions::read(text)));
            Some(Self { address: address.parse().ok()?, marks, text: text.into(), restrictions })
        });
        entries.collect()
    }

    /// The part that speakers read. `None` if they need nothing.
    pub(super) fn trimmed(&self) -> Option<Self> {
        let is_needed = self.marks != Marks::default() || self.restrictions.is_some();
        is_needed.then(|| Self { text: SmolStr::default(), ..self.clone() })
    }
}

/// The settings of a deleted Eip that still apply to one of its addresses.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Restrictions {
    /// The host route.
    route: Advertisement,
    /// [`Eip::interface`] and [`Eip::interfaces`], if the Eip used only Layer 2.
    pub layer2: Option<(InterfaceChoice, Vec<InterfaceName>)>,
    /// True if the entry has [`Restrictions::IN_BGP`].
    pub(super) in_bgp: bool,
}

impl Restrictions {
    /// The field of a BGP address beside an external one. Without it, both may have no restrictions, and look alike.
    pub const IN_BGP: &str = "bgp=true";

    fn read(text: &str) -> Self {
        let mut read = Self { in_bgp: text.split(' ').any(|field| field == Self::IN_BGP), ..Self::default() };
        for (name, list) in text.split(' ').filter_map(|field| field.split_once('=')) {
            let items = list[..list.floor_char_boundary(MAX_LIST)].split_terminator(',');
            match name {
                "peers" => read.route.peers = Some(items.map(str::to_owned).collect()),
                "communities" => {
                    read.route.communities = items.filter_map(numbers).map(|[high, low]| high << 16 | low).collect()
                }
                "largeCommunities" => read.route.large_communities = items.filter_map(numbers).collect(),
                "interface" => {
                    read.layer2 = match list.strip_prefix(CAN_REACH) {
                        Some(target) => target.parse().ok().map(|ip| (InterfaceChoice::CanReach(ip), Vec::new())),
                        None => Some((InterfaceChoice::BySubnet, list.split_terminator(',').map(Into::into).collect())),
                    }
                }
                // A later version may add fields.
                _ => (),
            }
        }
        read
    }

    /// True if no router may get a route to the address.
    #[must_use]
    pub fn allows_no_peer(&self) -> bool {
        self.route.peers.as_ref().is_some_and(BTreeSet::is_empty)
    }

    /// The routes that the address may have.
    #[must_use]
    pub fn routes(self) -> RouteSettings {
        RouteSettings { advertisements: vec![self.route], ..RouteSettings::default() }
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
