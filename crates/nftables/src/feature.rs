//! The chains and sets of each feature.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use ironlb_model::{
    Closed, FailoverPort, Hop, IpFamily, Outage, PROBE_PORT, PodFailover, Pool, Port, Rejected, Replies, ReturnPath,
    Rules, Transport, successor,
};
use netlink_packet_netfilter::nftables::InetHookNumber::{Forward, LocalOut, PostRouting, PreRouting};
use netlink_packet_netfilter::nftables::Operator::{GreaterThan, LessThan};

use crate::rule::Field::{
    self, CtDestination, CtDirection, CtMark, CtPort, CtProtocol, CtState, CtStatus, Destination, IcmpCode, IcmpType,
    InInterface, NextHop, OutInterface, Protocol, Source, SourceNetwork, Ttl,
};
use crate::rule::{Object, Rule, octets};
use crate::table::{Base, Element, SetKind, TCP, Table, Value};

/// The counter of the packets that this node has forwarded to another node.
pub const SENT: &str = "sent";

/// The counter of the forwarded packets whose connection this node has.
pub const RECEIVED: &str = "received";

/// The counter of the untranslated packets that this node has dropped instead of routing them back to the network.
pub const DROPPED: &str = "dropped";

/// A packet with this TTL has visited its whole ring. All nodes must use the same value. Chosen: enough to reach a pod
/// in another rack, and clients start with 64 or more.
const LAST_TTL: u8 = 8;

/// The TTL of a packet after its first hop in the largest ring. A packet with a higher TTL was not forwarded.
const MAX_FORWARDED_TTL: u8 = LAST_TTL + Hop::MAX_NODES - 1;

/// Clients repeat a SYN after one second (RFC 6298 section 2.1).
const SHORT_SYN: Object = Object::SynTimeout(1);

/// A pod that has answered late gets the node's own timeout for this long. Chosen: a slow pod seldom loses a SYN, and a
/// pod that was late once is soon covered again.
const SLOW_FOR: Duration = Duration::from_mins(1);

/// So do all pods with its port, because the next SYN of that client may get another slow pod. Chosen: longer than the
/// pauses between the first SYNs of a client. A map from the pod to its vip would be more exact, but `nft` 1.0.6
/// crashes when it reads such a rule.
const SLOW_PORT_FOR: Duration = Duration::from_secs(10);

/// The sets of [`Feature::Retry`] with these exceptions.
pub(crate) const SLOW_SETS: [&str; 2] = ["slow", "slow-ports"];

/// The counter of the probes that have passed the firewall of this node. They have TTL 1.
pub(crate) const PROBES: &str = "probes";

const UDP: u8 = 17;
const AUTHENTICATION_HEADER: u8 = 51;
const SCTP: u8 = 132;

/// The key for a port of a Service.
const PORT_KEY: [Field; 3] = [Destination, Protocol, Field::Port];

/// The keys for a pod of a Service's port, in the packets to and from that pod. They match after the DNAT of a request,
/// and before a reply gets the address of the Service. The pod comes first, or `nft` cannot read its own listing.
const TO_POD_KEY: [Field; 5] = [Destination, Field::Port, CtDestination, Protocol, CtPort];
const FROM_POD_KEY: [Field; 5] = [Source, Field::SourcePort, CtDestination, Protocol, CtPort];

/// The set of [`Feature::Pods`] with the pods that have replied, although their node counts as dead.
pub(crate) const REPLYING: &str = "replying";

/// The key of the map `hops`, which leads to the chain of a vip's ring.
const HOP_KEY: [Field; 2] = [InInterface, Destination];

// Conntrack has the priority -200, and the DNAT of kube-proxy has -100. Firewalls use -150 (mangle) to 50 (security).
// No chain has a priority in that range, because of two chains with one priority, the younger one runs first.
/// Before all chains that answer a packet, because that answer needs the mark of the connection.
const AFTER_CONNTRACK: Base = ("filter", PreRouting, -195);
const BEFORE_NAT: Base = ("filter", PreRouting, -190);
const BEFORE_CONNTRACK: Base = ("filter", LocalOut, -300);
/// The only exception, because the first NAT chain that translates a connection ends the search. No known software uses
/// this priority.
const BEFORE_KUBE_PROXY: Base = ("nat", PreRouting, -105);
const LAST_NAT: Base = ("nat", PreRouting, 100);
const AFTER_NAT: Base = ("filter", PreRouting, 100);
/// The kernel routes the packet again if such a chain changes its mark.
const REROUTE: Base = ("route", LocalOut, 100);
const FORWARDED: Base = ("filter", Forward, 100);
const OUTGOING: Base = ("filter", PostRouting, 90);

const FIN: u8 = 0x01;
const SYN: u8 = 0x02;
const RST: u8 = 0x04;
const ACK: u8 = 0x10;

// The bits of `ct state`.
const INVALID: u32 = 1;
const ESTABLISHED: u32 = 2;
const RELATED: u32 = 4;
const NEW: u32 = 8;
const UNTRACKED: u32 = 64;

// The values of `ct direction`.
const ORIGINAL: u8 = 0;
const REPLY: u8 = 1;

// The bits of `ct status`.
const CONFIRMED: u32 = 0x08;
const DNAT: u32 = 0x20;

/// A part of the rules that works without the others.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Feature {
    /// Pod failover: connections avoid the pods of dead nodes.
    Pods,
    /// The node refuses new connections in an IP family that the source ranges of a Service lack.
    Closed,
    /// Replies get the mark that routes them through the gateway of their Eip.
    Gateway,
    /// Connection draining: packets of unknown connections go to the next node.
    Forward,
    /// A repeated SYN can get another pod.
    Retry,
    /// The node answers `ping` for the vips.
    Ping,
    /// The node rejects ports that no Service has, and drops packets that kube-proxy has not translated.
    Reject,
}

impl Feature {
    /// All features, in the order for loading: clients wait for [`Feature::Pods`], and without [`Feature::Ping`],
    /// [`Feature::Reject`] rejects `ping`.
    pub const ALL: [Self; 7] =
        [Self::Pods, Self::Closed, Self::Gateway, Self::Forward, Self::Retry, Self::Ping, Self::Reject];

    /// The name in tables and messages.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Pods => "pods",
            Self::Closed => "closed",
            Self::Gateway => "gateway",
            Self::Forward => "forward",
            Self::Retry => "retry",
            Self::Ping => "ping",
            Self::Reject => "reject",
        }
    }

    /// The table of this feature. `None` if the rules do not include the feature.
    #[must_use]
    pub fn table(self, family: IpFamily, rules: &Rules) -> Option<Table> {
        let mut table = Table::new(family);
        if self != Self::Gateway {
            let mut indexes = rules.interfaces.clone();
            if self == Self::Forward {
                indexes.extend(&rules.awaited_interfaces);
            } else if self == Self::Closed {
                indexes.clone_from(&rules.closed.as_ref()?.interfaces);
            }
            let interfaces = indexes.iter().map(|index| Element::of(&[&index.to_ne_bytes()]));
            table.add_set("external", &[InInterface], SetKind::Plain, interfaces);
        }
        match self {
            Self::Pods => add_pod_rules(&mut table, rules.pod_failover.as_ref()?),
            Self::Closed => add_closed_rules(&mut table, rules.closed.as_ref()?),
            Self::Gateway => add_gateway_rules(&mut table, rules.replies.as_ref()?),
            Self::Forward => add_forward_rules(&mut table, rules, rules.hops.as_ref()?),
            Self::Retry => add_retry_rules(&mut table, rules.retried.as_ref()?),
            Self::Ping => add_ping_rules(&mut table, rules, rules.echo_address?),
            Self::Reject => add_reject_rules(&mut table, rules, rules.rejected.as_ref()?),
        }
        Some(table)
    }
}

/// Does what kube-proxy does for a new connection, with the living pods only.
fn add_pod_rules(table: &mut Table, PodFailover { masquerade_mark, ports }: &PodFailover) {
    let family = table.family;
    let chosen = ports.iter().filter(|one| !one.living.is_empty());
    table.add_set("ports", &PORT_KEY, SetKind::Plain, chosen.map(|one| port_element(&(one.vip, one.port))));
    let affected = Rule::new(family).in_set(&PORT_KEY, "ports").in_set(&[InInterface], "external");
    let masquerade = affected.mark_packet(*masquerade_mark, *masquerade_mark);
    table.add_chain("prerouting", Some(BEFORE_KUBE_PROXY), [masquerade.goto("choose")]);

    add_choice_chain(table, ports);
    reset_dead_connections(table, ports);
}

/// The map `pod-N` has the Nth pod of each port, and its rule matches with the probability 1/N. From the highest N down,
/// that makes all pods of a port equally likely. A single map with the random number in its key would need a type that
/// `nft list` cannot print.
fn add_choice_chain(table: &mut Table, ports: &[FailoverPort]) {
    let mut maps: BTreeMap<u32, Vec<Element>> = BTreeMap::new();
    for one in ports {
        for (number, pod) in (1..).zip(&one.living) {
            let value = Some(Value::Destination(Box::new(*pod)));
            maps.entry(number).or_default().push(Element { value, ..port_element(&(one.vip, one.port)) });
        }
    }

    let mut rules = Vec::new();
    for (number, elements) in maps.into_iter().rev() {
        let name = format!("pod-{number}");
        table.add_set(&name, &PORT_KEY, SetKind::Destinations, elements);
        rules.push(Rule::new(table.family).one_in(number).dnat_by_map(&PORT_KEY, &name));
    }
    table.add_chain("choose", None, rules);
}

/// The conntrack entries stay, so an idle connection survives if its node returns.
fn reset_dead_connections(table: &mut Table, ports: &[FailoverPort]) {
    let (mut observed, mut dead) = (Vec::new(), Vec::new());
    for one in ports {
        for (pod, outage) in &one.dead {
            observed.push(pod_element(one.vip, one.port, *pod));
            if *outage == Outage::Long && one.port.transport == Transport::Tcp {
                dead.push(pod_element(one.vip, one.port, *pod));
            }
        }
    }
    table.add_set("observed", &FROM_POD_KEY, SetKind::Plain, observed);
    table.add_set(REPLYING, &FROM_POD_KEY, SetKind::Dynamic(Outage::LONG_AFTER), []);
    table.add_set("dead", &TO_POD_KEY, SetKind::Plain, dead);

    // An ICMP error is no reply, and the resets of this node do not pass this hook.
    let [tcp_reply, udp_reply] = [TCP, UDP].map(|protocol| {
        let reply = Rule::new(table.family).is(Protocol, protocol).is(CtDirection, REPLY);
        reply.in_set(&FROM_POD_KEY, "observed").remember(&FROM_POD_KEY, REPLYING)
    });
    // A RST of the client passes, so that it closes the entry.
    let from_client = tcp(table.family).flags(RST, 0).is(CtDirection, ORIGINAL).in_set(&[InInterface], "external");
    let to_dead_pod = from_client.in_set(&TO_POD_KEY, "dead").not_in_set(&TO_POD_KEY, REPLYING);
    // Before routing, because the route to the pod may be gone.
    table.add_chain("translated", Some(AFTER_NAT), [tcp_reply, udp_reply, to_dead_pod.reset()]);
}

/// Answers with an error, so that a client tries the other family at once.
fn add_closed_rules(table: &mut Table, Closed { ports, addresses, .. }: &Closed) {
    let family = table.family;
    table.add_set("ports", &PORT_KEY, SetKind::Plain, ports.iter().map(port_element));
    add_address_set(table, "addresses", addresses);

    let arrival = Rule::new(family).in_set(&[InInterface], "external");
    let to_port = arrival.clone().in_set(&PORT_KEY, "ports").goto("refuse");
    let to_address = arrival.in_set(&[Destination], "addresses").goto("refuse");
    table.add_chain("prerouting", Some(BEFORE_NAT), [to_port, to_address]);

    // Other segments pass, because they may belong to an open connection of another node.
    let syn = tcp(family).flags(SYN, SYN).reset();
    // An open flow without replies is still `new`, but its entry is confirmed.
    let [udp, sctp] = [UDP, SCTP]
        .map(|protocol| in_state(family, NEW).is(Protocol, protocol).lacks(CtStatus, CONFIRMED).port_unreachable());
    table.add_chain("refuse", None, [syn, udp, sctp]);
}

fn add_gateway_rules(table: &mut Table, replies: &Replies) {
    add_address_set(table, "nodes", &replies.nodes);
    add_address_set(table, "vips", replies.paths.iter().flat_map(|path| &path.vips));
    for path in &replies.paths {
        add_address_set(table, &vip_set_name(path), &path.vips);
    }

    add_request_chains(table, replies);
    add_reply_chains(table, replies);
}

fn vip_set_name(path: &ReturnPath) -> String {
    format!("vips-{}", path.number)
}

/// Each packet of a client marks its connection, so that connections from before this table get the mark too.
fn add_request_chains(table: &mut Table, Replies { paths, numbers, .. }: &Replies) {
    let family = table.family;
    // Nodes, and clients in the subnet of the vip, get no mark, because their replies need no gateway.
    let mut requests = vec![Rule::new(family).in_set(&[Source], "nodes").accept()];
    for path in paths {
        let arrival = Rule::new(family).arrives_on(path.interface).in_set(&[Destination], &vip_set_name(path));
        for subnet in &path.subnets {
            requests.push(arrival.clone().in_subnet(Source, *subnet).in_subnet(Destination, *subnet).accept());
        }
        requests.push(arrival.mark_connection(numbers.mark_mask, numbers.mark(path)).accept());
    }

    // An ICMP error is `related`. Its source is a router, so it does not show where the client is.
    let request = Rule::new(family).in_set(&[Destination], "vips").has(CtState, NEW | ESTABLISHED).goto("request");
    table.add_chain("from-clients", Some(AFTER_CONNTRACK), [request]);
    table.add_chain("request", None, requests);
}

/// The replies of marked connections get the packet mark of their gateway.
fn add_reply_chains(table: &mut Table, Replies { paths, numbers, .. }: &Replies) {
    let family = table.family;
    let mut replies = Vec::new();
    for path in paths {
        // The vip chooses the route, because the mark of an idle connection may be that of an earlier gateway.
        let from_vip = Rule::new(family).in_set(&[CtDestination], &vip_set_name(path));
        replies.push(from_vip.mark_packet(numbers.mark_mask, numbers.mark(path)).accept());
    }

    // After the firewalls, because their reverse path filters use the mark.
    let reply = Rule::new(family).has(CtMark, numbers.mark_mask).is(CtDirection, REPLY).goto("reply");
    table.add_chain("from-pods", Some(AFTER_NAT), [reply.clone()]);
    table.add_chain("from-node", Some(REROUTE), [reply]);
    table.add_chain("reply", None, replies);
}

/// Forwards the packets of unknown connections along the ring of their vip.
///
/// The TTL counts the nodes that a packet has yet to visit. No rule raises it, so no packet can loop.
fn add_forward_rules(table: &mut Table, rules: &Rules, hops: &[(IpAddr, Hop)]) {
    let family = table.family;
    table.objects = vec![Object::Counter(SENT), Object::Counter(RECEIVED), Object::Counter(PROBES)];
    add_address_set(table, "vips", rules.vips.iter().chain(&rules.awaited));

    // This rule accepts most packets, without a lookup in a set.
    let not_forwarded = in_state(family, ESTABLISHED).compare(Ttl, GreaterThan, MAX_FORWARDED_TTL).accept();
    // A SYN opens a connection on this node, so it is never forwarded.
    let first_syn = tcp(family).flags(SYN, SYN).accept();
    table.add_chain("prerouting", Some(BEFORE_NAT), [not_forwarded, first_syn, for_vip(Rule::new(family)).goto("vip")]);

    let count_received = in_state(family, ESTABLISHED).is(Protocol, TCP).apply(Object::Counter(RECEIVED));
    // The speaker reads a path probe from a packet socket, and nothing may answer it.
    let mut vip_rules = vec![path_probe(family).drop(), count_received];
    for unknown in of_unknown_connections(family) {
        vip_rules.push(unknown.dispatch(&HOP_KEY, "hops"));
    }
    // `hop_rules` does the same for a vip with a ring.
    vip_rules.push(reset_stale_connection(family));
    table.add_chain("vip", None, vip_rules);

    add_address_set(table, "neighbors", &rules.neighbors);
    add_outgoing_chains(table);
    add_hops(table, hops);
    answer_allowed_sources(table, rules, [tcp(family).reset()]);
}

/// Probes pass the firewall without a conntrack entry, like forwarded packets. A firewall probe is then counted, and
/// never leaves the node.
fn add_outgoing_chains(table: &mut Table) {
    let family = table.family;
    // While the node lacks the route to its subnet, a forwarded packet takes the default route. The gateway would
    // return it with the TTL of a finished ring, which resets the connection.
    let in_ring = in_state(family, UNTRACKED).compare(Ttl, GreaterThan, LAST_TTL - 1);
    let forwarded = in_ring.compare(Ttl, LessThan, MAX_FORWARDED_TTL + 1).in_set(&[Destination], "vips");
    let astray = forwarded.not_in_set(&[NextHop], "neighbors").drop();

    let firewall_probe =
        Rule::new(family).is(Ttl, 1).is(Protocol, UDP).port_is(PROBE_PORT).in_set(&[Destination], "vips");
    table.add_chain(
        "output",
        Some(BEFORE_CONNTRACK),
        [astray, firewall_probe.clone().notrack(), path_probe(family).notrack()],
    );
    table.add_chain("postrouting", Some(OUTGOING), [firewall_probe.apply(Object::Counter(PROBES)).drop()]);
}

/// Matches the TCP segments of a probe between two nodes.
fn path_probe(family: IpFamily) -> Rule {
    Rule::new(family).is(Ttl, 1).is(Protocol, TCP).source_port_is(PROBE_PORT)
}

/// The conditions for the packets of connections that this node does not have.
fn of_unknown_connections(family: IpFamily) -> Vec<Rule> {
    // Other invalid packets may be outside the window of a connection of this node. Another node would reset that
    // connection.
    let mut conditions = vec![
        // This includes an entry from a time without kube-proxy's rules. It never gets NAT, and retransmissions keep it
        // alive.
        tcp(family).has(CtState, NEW).lacks(CtStatus, DNAT),
        tcp(family).flags(FIN, FIN).has(CtState, INVALID),
        tcp(family).flags(RST, RST).has(CtState, INVALID),
    ];

    // The types of ICMP errors (RFC 792, RFC 4443).
    for kind in family.choose(&[3, 11, 12][..], &[1, 2, 3, 4]) {
        conditions.push(icmp(family, *kind).has(CtState, INVALID));
    }
    conditions
}

/// A confirmed entry without NAT can never work, because kube-proxy's NAT applies only to an entry that is not
/// confirmed yet.
fn reset_stale_connection(family: IpFamily) -> Rule {
    tcp(family).has(CtState, NEW).has(CtStatus, CONFIRMED).lacks(CtStatus, DNAT).goto("sources")
}

/// Adds the map `hops`, and one chain for all vips with the same hop.
fn add_hops(table: &mut Table, hops: &[(IpAddr, Hop)]) {
    let mut chains: BTreeMap<Hop, Arc<str>> = BTreeMap::new();
    let mut elements = Vec::with_capacity(hops.len());
    for (vip, hop) in hops {
        let chain = chains.entry(*hop).or_insert_with(|| chain_name(hop).into());
        let mut element = Element::of(&[&hop.interface.to_ne_bytes(), &octets(*vip)]);
        element.value = Some(Value::Chain(Arc::clone(chain)));
        elements.push(element);
    }
    table.add_set("hops", &HOP_KEY, SetKind::Verdicts, elements);

    for (hop, name) in chains {
        table.add_chain(&name, None, hop_rules(table.family, &hop));
    }
}

fn hop_rules(family: IpFamily, hop: &Hop) -> Vec<Rule> {
    let mut rules = Vec::new();
    if hop.next.is_some() || hop.last.is_some() {
        // A packet that enters the ring still has the TTL of its client.
        let first_ttl = LAST_TTL + hop.nodes;
        rules.push(Rule::new(family).compare(Ttl, GreaterThan, first_ttl).set_ttl(first_ttl));
    }

    if let Some(last) = hop.last {
        let one_node_left = Rule::new(family).is(Ttl, LAST_TTL + 1);
        rules.push(one_node_left.apply(Object::Counter(SENT)).send_to(last, hop.interface));
    }
    if let Some(next) = hop.next {
        let nodes_left = Rule::new(family).compare(Ttl, GreaterThan, LAST_TTL);
        rules.push(nodes_left.apply(Object::Counter(SENT)).send_to(next, hop.interface));
    }

    // The packet has no further node to visit.
    if hop.resets {
        rules.push(in_state(family, NEW).goto("sources"));
    } else {
        rules.push(reset_stale_connection(family));
    }
    rules
}

/// Different hops have different names, which `nft` accepts without quotes.
fn chain_name(Hop { interface, next, last, nodes, resets }: &Hop) -> String {
    let next = next.map_or_default(|node| format!("-next-{node}"));
    let last = last.map_or_default(|node| format!("-last-{node}"));
    let reset = if *resets { "-reset" } else { "" };
    format!("ring-of-{nodes}-on-{interface}{next}{last}{reset}").replace(':', "_")
}

/// The conntrack entry of an unanswered SYN expires before the client repeats the SYN, so kube-proxy chooses a pod
/// again.
fn add_retry_rules(table: &mut Table, vips: &[IpAddr]) {
    let family = table.family;
    table.objects = vec![SHORT_SYN];
    add_address_set(table, "vips", vips);
    // Only pods in `tried` can become slow, so forged packets cannot fill that set.
    table.add_set("tried", &[Destination], SetKind::Dynamic(SLOW_FOR), []);
    table.add_set("slow-ports", &[Protocol, Field::Port], SetKind::Dynamic(SLOW_PORT_FOR), []);
    table.add_set("slow", &[Destination], SetKind::Dynamic(SLOW_FOR), []);

    // The SYN of a client gets the short timeout, unless its pod or port is known to be slow.
    let syn = in_state(family, NEW)
        .is(Protocol, TCP)
        .flags(SYN | ACK, SYN)
        .in_set(&[InInterface], "external")
        .in_set(&[CtDestination], "vips")
        .not_in_set(&[Protocol, Field::Port], "slow-ports")
        .not_in_set(&[Destination], "slow");
    table.add_chain("routed", Some(FORWARDED), [syn.remember(&[Destination], "tried").apply(SHORT_SYN)]);

    // A SYN-ACK is invalid if the entry of its SYN has expired.
    let late_answer =
        in_state(family, INVALID).is(Protocol, TCP).flags(SYN | ACK, SYN | ACK).in_set(&[Source], "tried");
    let mark_slow = late_answer.remember(&[Protocol, Field::SourcePort], "slow-ports").remember(&[Source], "slow");
    table.add_chain("prerouting", Some(BEFORE_NAT), [mark_slow]);

    drop_unreachable_errors(table);
}

/// A client gives up if it hears that there is no path to the pod. Errors from a firewall and about the MTU still pass.
fn drop_unreachable_errors(table: &mut Table) {
    let family = table.family;
    // The ICMP types and codes (RFC 792, RFC 4443).
    let unreachable = icmp(family, family.choose(3, 1));
    let network_unreachable = unreachable.clone().is(IcmpCode, 0);
    let host_unreachable = unreachable.is(IcmpCode, family.choose(1, 3));
    // After a reboot, a node has no route to its pods yet. Their packets can loop between it and its gateway.
    let time_exceeded = icmp(family, family.choose(11, 3));

    let drop_errors = [network_unreachable, host_unreachable, time_exceeded].map(|error| {
        error.in_set(&[OutInterface], "external").is(CtProtocol, TCP).in_set(&[CtDestination], "vips").drop()
    });
    table.add_chain("postrouting", Some(OUTGOING), drop_errors);
}

fn add_ping_rules(table: &mut Table, rules: &Rules, own: IpAddr) {
    let family = table.family;
    add_address_set(table, "vips", &rules.vips);
    let echo_request = icmp(family, family.choose(8, 128));
    table.add_chain("prerouting", Some(LAST_NAT), [for_vip(echo_request).goto("sources")]);
    answer_allowed_sources(table, rules, [Rule::new(family).dnat(own)]);

    // The DNAT would also deliver a forged error about a reply, and the node would lower the MTU of its own route.
    let error_about_ping = in_state(family, RELATED).is(CtProtocol, icmp_protocol(family));
    table.add_chain("errors", Some(BEFORE_NAT), [for_vip(error_about_ping).drop()]);
}

/// Rejects packets to closed ports of the vips, and to unused addresses of the aggregates.
fn add_reject_rules(table: &mut Table, rules: &Rules, rejected: &Rejected) {
    let family = table.family;
    add_address_set(table, "vips", &rules.vips);
    add_range_set(table, "aggregates", &rejected.aggregates);
    table.objects = vec![Object::Counter(DROPPED)];

    // Check new connections to a vip that kube-proxy has not translated. This must happen before routing, because the
    // kernel sends an ICMP redirect there, and that suppresses the next ICMP error.
    let untranslated = for_vip(in_state(family, NEW).lacks(CtStatus, DNAT));
    table.add_chain("prerouting", Some(AFTER_NAT), [untranslated.goto("ports")]);

    add_routed_chain(table);
    add_returned_chain(table, rejected);
    add_ports_chain(table, rejected);
    answer_allowed_sources(table, rules, [tcp(family).reset(), Rule::new(family).port_unreachable()]);
}

/// Adds the chain `routed`. It passes a packet to the chain `returned` if the packet belongs to no connection, and the
/// node would route it back to the network.
fn add_routed_chain(table: &mut Table) {
    let returned =
        |rule: Rule| rule.in_set(&[OutInterface], "external").in_set(&[InInterface], "external").goto("returned");
    table.add_chain("routed", Some(FORWARDED), without_connection(table.family).into_iter().map(returned));
}

/// Adds the chain `returned`. The router would send an untranslated packet for a vip or an aggregate back to this node,
/// so the chain refuses or drops it. All other packets pass.
fn add_returned_chain(table: &mut Table, rejected: &Rejected) {
    let family = table.family;
    let translated = Rule::new(family).has(CtStatus, DNAT);
    let to_other_host = Rule::new(family).not_in_set(&[Destination], "vips").not_in_set(&[Destination], "aggregates");
    let mut rules = vec![translated.accept(), to_other_host.accept(), Rule::new(family).jump("ports")];
    // A dropped packet cannot loop, and leaves no conntrack entry, so a late kube-proxy translates its retransmission.
    // This must not happen before routing, where IPVS and kube-proxy's own refusal have not seen the packet yet.
    if rejected.drops_returned {
        rules.push(Rule::new(family).apply(Object::Counter(DROPPED)).drop());
    }
    table.add_chain("returned", None, rules);
}

/// The packets that belong to no connection, and that any client can send. Other untracked packets come from a
/// `notrack` rule of the administrator, for traffic that only passes through this node.
fn without_connection(family: IpFamily) -> Vec<Rule> {
    let mut kinds = vec![in_state(family, NEW | INVALID)];
    if family == IpFamily::V6 {
        // Conntrack does not track some ICMPv6 types. It also finds them behind an Authentication Header, where nftables
        // stops looking.
        for protocol in [icmp_protocol(family), AUTHENTICATION_HEADER] {
            // Routing has already lowered the hop limit, so only bridged packets still have 255, as NDP requires.
            kinds.push(in_state(family, UNTRACKED).is(Protocol, protocol).compare(Ttl, LessThan, u8::MAX));
        }
    }
    kinds
}

/// Adds the chain `ports`, which passes packets for closed ports to the chain `sources`.
fn add_ports_chain(table: &mut Table, rejected: &Rejected) {
    table.add_set("open-ports", &PORT_KEY, SetKind::Plain, rejected.open_ports.iter().map(port_element));
    add_address_set(table, "open-addresses", &rejected.open_addresses);

    // No node translates an invalid packet, so it would loop.
    let drop_invalid = in_state(table.family, INVALID).apply(Object::Counter(DROPPED)).drop();
    // An untracked packet gets no error, because it may be a Neighbor Solicitation that the speaker answers.
    let to_closed_port =
        in_state(table.family, NEW).not_in_set(&[Destination], "open-addresses").not_in_set(&PORT_KEY, "open-ports");
    table.add_chain("ports", None, [drop_invalid, to_closed_port.goto("sources")]);
}

fn port_element((address, port): &(IpAddr, Port)) -> Element {
    let protocol = match port.transport {
        Transport::Tcp => TCP,
        Transport::Udp => UDP,
        Transport::Sctp => SCTP,
    };
    Element::of(&[&octets(*address), &[protocol], &port.number.to_be_bytes()])
}

/// The element for [`TO_POD_KEY`] and [`FROM_POD_KEY`].
pub(crate) fn pod_element(vip: IpAddr, port: Port, pod: SocketAddr) -> Element {
    Element::of(&[&octets(pod.ip()), &pod.port().to_be_bytes(), &port_element(&(vip, port)).key])
}

/// Adds the chain `sources`, which applies `answer` or drops the packet, as `loadBalancerSourceRanges` says. It has a
/// set for each prefix length, so a tenant's ranges do not add to the number of rules.
fn answer_allowed_sources(table: &mut Table, rules: &Rules, answer: impl IntoIterator<Item = Rule>) {
    let family = table.family;
    let mut by_length: BTreeMap<(u8, IpAddr), Vec<Element>> = BTreeMap::new();
    for (vip, ranges) in &rules.sources {
        for range in ranges {
            let element = Element::of(&[&octets(*vip), &octets(range.network())]);
            by_length.entry((range.prefix_len(), range.netmask())).or_default().push(element);
        }
    }

    add_address_set(table, "restricted", rules.sources.keys());
    let mut source_rules = vec![Rule::new(family).not_in_set(&[Destination], "restricted").goto("answer")];
    for ((length, netmask), elements) in by_length {
        let name = format!("allowed-{length}");
        let key = [Destination, SourceNetwork(netmask)];
        table.add_set(&name, &key, SetKind::Plain, elements);
        source_rules.push(Rule::new(family).in_set(&key, &name).goto("answer"));
    }
    source_rules.push(Rule::new(family).drop());

    table.add_chain("sources", None, source_rules);
    table.add_chain("answer", None, answer);
}

fn add_address_set<'a>(table: &mut Table, name: &str, addresses: impl IntoIterator<Item = &'a IpAddr>) {
    let elements = addresses.into_iter().map(|address| Element::of(&[&octets(*address)]));
    table.add_set(name, &[Destination], SetKind::Plain, elements);
}

fn add_range_set(table: &mut Table, name: &str, addresses: &Pool) {
    let mut bounds = Vec::new();
    for range in addresses.ranges() {
        bounds.push(range.first());
        if let Some(end) = successor(range.last()) {
            bounds.push(end);
        }
    }
    // A range that ends with the last address of its family has no upper bound.
    bounds.retain(|bound| IpFamily::of(*bound) == table.family);

    let elements = bounds.into_iter().map(|bound| Element::of(&[&octets(bound)]));
    table.add_set(name, &[Destination], SetKind::Ranges, elements);
}

fn for_vip(rule: Rule) -> Rule {
    rule.in_set(&[Destination], "vips").in_set(&[InInterface], "external")
}

/// Matches packets with one of these bits in `ct state`.
fn in_state(family: IpFamily, states: u32) -> Rule {
    Rule::new(family).has(CtState, states)
}

fn tcp(family: IpFamily) -> Rule {
    Rule::new(family).is(Protocol, TCP)
}

fn icmp(family: IpFamily, kind: u8) -> Rule {
    Rule::new(family).is(Protocol, icmp_protocol(family)).is(IcmpType, kind)
}

fn icmp_protocol(family: IpFamily) -> u8 {
    family.choose(1, 58)
}
