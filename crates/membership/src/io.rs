//! The inputs and outputs of a [`Lan`](crate::Lan).

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::time::Duration;

use ironlb_model::{Candidacy, Carrier, MacAddr, NodeName, Probe, Timestamp};

use crate::notice::Notice;
use crate::timing::Timing;
use crate::wire::hello::Hello;

/// The fixed facts about this speaker.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Config {
    /// This node.
    pub node: NodeName,
    /// A random number for each start of a speaker.
    pub incarnation: u64,
    /// The time from 1970 to the start of the node's clock. With it, sequence numbers also grow over a reboot.
    pub boot_time: Duration,
    /// How often hellos are sent.
    pub timing: Timing,
}

/// The state of the interface, and of the node's link to the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Link {
    /// True if the interface can send.
    pub is_up: bool,
    /// The kernel's index of the interface.
    pub index: u32,
    /// The MAC address.
    pub mac: Option<MacAddr>,
    /// The IPv4 address.
    pub ipv4: Option<Ipv4Addr>,
    /// The link-local IPv6 address.
    pub ipv6: Option<Ipv6Addr>,
    /// Other hosts that should always answer.
    pub gateways: BTreeSet<IpAddr>,
    /// See [`Health::carrier`](ironlb_model::Health::carrier).
    pub cluster_carrier: Carrier,
    /// When the speaker's objects were last known to be current. `None` while they are.
    pub stale_since: Option<Timestamp>,
}

/// Another node with an interface on the LAN, by its Speaker object.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Expected {
    /// The node.
    pub node: NodeName,
    /// Its address on the LAN.
    pub address: Option<IpAddr>,
    /// True if Kubernetes shows that its speaker runs.
    pub is_alive: bool,
    /// True if this node has its key.
    pub has_key: bool,
    /// True if it reports that it takes part in the LAN, with or without a carrier. The report can come later than the
    /// first claim.
    pub takes_part: bool,
    /// False if only the name of its interface suggests that the node is on this LAN.
    pub is_in_subnet: bool,
}

/// The result of the election for one LAN.
///
/// Crate `speaker-core` takes it from a decision of crate `announce`, and passes it to
/// [`Lan::elect`](crate::Lan::elect). It replaces the last result. A candidacy only allows a claim: the `Lan` decides
/// whether and when this node makes one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Election {
    /// The vips that this node may own. It stops answering for all others.
    pub candidacies: BTreeMap<IpAddr, Candidacy>,
    /// The vips to probe before the first answer: by the snapshot, no node has announced them yet. The snapshot can be
    /// late.
    pub new: BTreeSet<IpAddr>,
    /// The vips that this node withholds on this LAN because of [`Lan::used`](crate::Lan::used).
    pub in_conflict: BTreeSet<IpAddr>,
    /// The new vips that no Service has asked for. A conflict on one of them outlasts the other host.
    pub unrequested: BTreeSet<IpAddr>,
    /// True if an Eip needs this LAN. Otherwise the speaker leaves the LAN when it has no claim.
    pub is_needed: bool,
    /// The number of LANs of this node. They share one limit for periodic probes.
    pub lans: usize,
}

/// The addresses to probe on one LAN.
pub type Probes = BTreeMap<IpAddr, Probe>;

/// What to do on the interface.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Output {
    /// Send this hello to each of these MAC addresses. One of them can be [`MacAddr::BROADCAST`].
    Hello(Hello, Vec<MacAddr>),
    /// Probe these addresses (ARP, Neighbor Discovery). Pass each answer to [`Lan::hear_host`](crate::Lan::hear_host).
    Probe(Probes),
    /// Send gratuitous ARP or an unsolicited Neighbor Advertisement for these vips, although this node answered for
    /// them before.
    Announce(BTreeSet<IpAddr>),
    /// A host outside the cluster uses this new vip, so this node does not claim it.
    Used(IpAddr, MacAddr),
    /// The same again, about once a minute, so that the report does not expire.
    StillUsed(IpAddr, MacAddr),
    /// That host has given up the vip.
    NoLongerUsed(IpAddr),
    /// The claims, the owners or the other speakers have changed.
    Changed,
    /// A change for the log.
    Notice(Notice),
}
