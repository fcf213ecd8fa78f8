//! The interfaces of the nodes, and the frames on the two LANs.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use ironlb_membership::{Hello, State};
use ironlb_model::{
    FrameKind, HostFrame, Interface, InterfaceName, Interfaces, IpFamily, MacAddr, NO_HOST_V4, Prefix, Probe, ProbeKind,
};

use super::{Bug, Cluster, Event, Message, Pid};
use crate::network::{GATEWAY, Network};
use crate::site;
use crate::traffic::{Frame, Kind};

pub(crate) type Lan = usize;

/// [`Cluster::network`], on `eth0`.
pub(crate) const CLUSTER: Lan = 0;
/// [`Cluster::front`], on `eth1`.
pub(crate) const FRONT: Lan = 1;

/// A host outside the cluster, and a switch that does proxy ARP.
pub(crate) const OUTSIDER: MacAddr = MacAddr([2, 0, 0, 9, 0, 1]);
const PROXY: MacAddr = MacAddr([2, 0, 0, 9, 0, 2]);
/// See [`Network::behind_wireless_bridge`].
const WIRELESS_BRIDGE: MacAddr = MacAddr([2, 0, 0, 9, 0, 3]);

pub(super) fn interface_name(lan: Lan) -> InterfaceName {
    ["eth0", "eth1"][lan].into()
}

pub(super) fn lan_at(interface: &InterfaceName) -> Lan {
    usize::from(interface.as_str() == "eth1")
}

/// The LAN with the subnet of this vip.
pub(crate) fn lan_of(vip: IpAddr) -> Lan {
    usize::from(matches!(in_ipv4(vip), IpAddr::V4(vip) if vip.octets()[0] == 192))
}

/// The IPv6 address of the host or the Service that has this IPv4 address. Each LAN has a /64.
pub(crate) fn in_ipv6(address: IpAddr) -> IpAddr {
    let IpAddr::V4(low) = address else { return address };
    (0x2001_0db8_u128 << 96 | (lan_of(address) as u128) << 64 | u128::from(low.to_bits())).to_be_bytes().into()
}

/// The reverse of [`in_ipv6`]. Other addresses stay as they are.
pub(super) fn in_ipv4(address: IpAddr) -> IpAddr {
    match address {
        IpAddr::V6(v6) if !v6.is_unicast_link_local() => <[u8; 4]>::try_from(&v6.octets()[12..]).unwrap().into(),
        _ => address,
    }
}

pub(crate) fn gateway(lan: Lan) -> IpAddr {
    [[10, 254, 0, 1], [192, 168, 0, 254]][lan].into()
}

/// A target for `can_reach` behind the gateway of this LAN.
pub(crate) fn routed_target(lan: Lan) -> IpAddr {
    [[198, 51, 100, 1], [203, 0, 113, 1]][lan].into()
}

pub(super) fn address(node: u32, lan: Lan) -> IpAddr {
    if lan == CLUSTER { site::node_address(node) } else { (0xc0a8_0001 + node).to_be_bytes().into() }
}

fn link_local(node: u32) -> IpAddr {
    ((0xfe80_u128 << 112) + 1 + u128::from(node)).to_be_bytes().into()
}

fn request(address: IpAddr, mac: MacAddr) -> HostFrame {
    HostFrame { address, mac, source: mac, kind: FrameKind::Request }
}

impl Cluster {
    pub(crate) fn has_ipv6(&self) -> bool {
        self.families.contains(&IpFamily::V6)
    }

    pub(crate) fn mac(&self, node: u32, lan: Lan) -> MacAddr {
        let [_, _, high, low] = (0x100 + node).to_be_bytes();
        MacAddr([2, 0, u8::from(self.node(node).has_second_mac), u8::from(lan == FRONT), high, low])
    }

    pub(crate) fn lan(&self, lan: Lan) -> &Network {
        if lan == CLUSTER { &self.network } else { &self.front }
    }

    pub(crate) fn lan_mut(&mut self, lan: Lan) -> &mut Network {
        if lan == CLUSTER { &mut self.network } else { &mut self.front }
    }

    /// True if a frame of one host reaches the other.
    pub(crate) fn passes(&self, lan: Lan, from: u32, to: u32) -> bool {
        let is_wired = |host: u32| {
            let node = self.nodes.get(host as usize);
            node.is_none_or(|node| !node.is_off && !node.is_unplugged[lan] && (lan == CLUSTER || node.has_front))
        };
        is_wired(from) && is_wired(to) && self.lan(lan).passes(from, to)
    }

    /// True if the kernels of two hosts reach each other.
    pub(crate) fn connects(&self, lan: Lan, one: u32, other: u32) -> bool {
        let runs = |host| host == GATEWAY || !self.is_paused(host);
        self.passes(lan, one, other) && self.passes(lan, other, one) && runs(one) && runs(other)
    }

    pub(super) fn interfaces(&self, node: u32) -> Interfaces {
        let mut all = site::interfaces(node);
        let is_unplugged = self.node(node).is_unplugged;
        let eth0 = all.by_name.get_mut(&interface_name(CLUSTER)).unwrap();
        eth0.mac = Some(self.mac(node, CLUSTER));
        eth0.up = !is_unplugged[CLUSTER] || self.bug == Bug::IgnoresCarrier;
        if self.has_ipv6() {
            let addresses = [in_ipv6(address(node, CLUSTER)), link_local(node)];
            eth0.prefixes.extend(addresses.map(|address| Prefix::new(address, 64).unwrap()));
        }
        if self.node(node).lacks_addresses {
            eth0.prefixes.clear();
        }
        if self.node(node).has_front {
            let eth1 = site::interface("eth1", &[&format!("{}/16", address(node, FRONT))]);
            let eth1 = Interface { index: 3, mac: Some(self.mac(node, FRONT)), up: !is_unplugged[FRONT], ..eth1 };
            // On every second node, the address goes with the carrier.
            let has_address = self.has_front_subnet && (eth1.up || node.is_multiple_of(2));
            let mut eth1 = if has_address { eth1 } else { Interface { prefixes: Vec::new(), ..eth1 } };
            if has_address && self.has_ipv6() {
                eth1.prefixes.push(Prefix::new(in_ipv6(address(node, FRONT)), 64).unwrap());
            }
            if self.has_front_link_local {
                eth1.prefixes.push(Prefix::new(link_local(node), 64).unwrap());
            }
            all.by_name.insert(eth1.name.clone(), eth1);
        }
        all
    }

    pub(super) fn answer(&mut self, pid: Pid, by_interface: &BTreeMap<InterfaceName, BTreeSet<IpAddr>>) {
        let all = by_interface.iter().flat_map(|(interface, vips)| vips.iter().map(|vip| (lan_at(interface), *vip)));
        let before = std::mem::replace(&mut self.processes[pid].answers, all.collect());
        let answers = self.processes[pid].answers.clone();
        for (lan, vip) in answers.difference(&before) {
            self.takeovers.extend(self.passes(*lan, self.processes[pid].node, GATEWAY).then_some(*vip));
            [0, 100, 1100].into_iter().for_each(|after| self.tell(pid, after, Message::Announcement(*lan, *vip)));
        }
        if self.bug == Bug::StopsLate {
            self.tell(pid, 500, Message::Silence(&before - &answers));
            self.processes[pid].answers.extend(before);
        }
    }

    /// Counts a frame. Returns the hosts whose interfaces get it.
    fn transmit(&mut self, from: u32, lan: Lan, to: MacAddr, kind: Kind) -> Vec<u32> {
        let millis = self.millis();
        let bridged = self.lan(lan).behind_wireless_bridge.filter(|_| to == WIRELESS_BRIDGE);
        let receiver = bridged.or_else(|| self.all().find(|node| self.mac(*node, lan) == to));
        // A switch forgets a MAC address as soon as its port is down.
        let reaches_all = to != OUTSIDER
            && to != PROXY
            && receiver.is_none_or(|node| self.node(node).is_off || self.node(node).is_unplugged[lan]);
        self.traffic.0.push(Frame { millis, from, kind, reaches_all });

        let mut hosts = Vec::new();
        if to == MacAddr::BROADCAST {
            let reaches = self.lan_mut(lan).broadcast(from, millis);
            hosts.extend(self.all().chain([GATEWAY]).filter(|host| reaches(*host)));
        } else if !self.lan(lan).drops_unicast {
            hosts.extend(if to == OUTSIDER { Some(GATEWAY) } else { receiver });
        }
        hosts.retain(|host| self.passes(lan, from, *host) && !self.is_lost(kind, self.lan(lan).link_loss(from, *host)));
        hosts
    }

    fn is_lost(&mut self, kind: Kind, of_thousand: u64) -> bool {
        let random =
            if matches!(kind, Kind::RulesArp | Kind::Refresh) { &mut self.rules_random } else { &mut self.random };
        random.of_thousand(of_thousand)
    }

    pub(super) fn send_hello(&mut self, from: u32, lan: Lan, payload: &[u8], receivers: &[MacAddr]) {
        self.recorded.iter_mut().for_each(|recorded| recorded.push(payload.to_vec()));
        let hello = Hello::parse(payload).unwrap();
        self.left.extend((hello.state == State::Leaving).then_some(from));
        self.offered.extend(hello.part.claims.iter().any(|(_, claim)| claim.is_offered).then_some(from));
        for to in receivers {
            let hosts = self.transmit(from, lan, *to, Kind::Hello);
            let is_dropped = self.lan(lan).lacks_hellos || (self.lan(lan).drops_unicast_hellos && to.is_unicast());
            for pid in 0..self.processes.len() {
                let process = &self.processes[pid];
                if hosts.binary_search(&process.node).is_ok() && process.is_running && !is_dropped {
                    self.receive(pid, lan, Message::Hello(lan, payload.to_vec()));
                    self.receive_for_rules(pid, lan, None);
                }
            }
        }
    }

    /// The router and the other owners of a vip hear its announcement.
    pub(super) fn announce(&mut self, pid: Pid, lan: Lan, vip: IpAddr, kind: Kind) {
        let is_owner = |process: &super::Process| process.is_running && process.answers.contains(&(lan, vip));
        if !is_owner(&self.processes[pid]) {
            return;
        }
        let from = self.processes[pid].node;
        let hosts = self.transmit(from, lan, MacAddr::BROADCAST, kind);
        let is_accepted = !self.ignores_gratuitous_arp || self.processes[pid].gateways[lan].contains(&gateway(lan));
        if lan == lan_of(vip) && hosts.contains(&GATEWAY) && is_accepted {
            self.arp_entries.insert(vip, from);
        }
        for other in 0..self.processes.len() {
            if is_owner(&self.processes[other]) && hosts.contains(&self.processes[other].node) {
                self.tell(other, 1, Message::Claimed(lan, vip, self.mac(from, lan)));
            }
        }
    }

    /// The router's entries that lead to a node that does not answer for the vip, while another node does.
    pub(crate) fn wrong_arp_entries(&self) -> Vec<(IpAddr, u32)> {
        let mut wrong = Vec::new();
        for (vip, node) in &self.arp_entries {
            let owners: Vec<u32> = self.answering(lan_of(*vip), *vip).collect();
            if !owners.is_empty() && !owners.contains(node) {
                wrong.push((*vip, *node));
            }
        }
        wrong
    }

    /// A host outside the cluster sends gratuitous ARP for this vip.
    pub(crate) fn host_announces(&mut self, vip: IpAddr) {
        for pid in 0..self.processes.len() {
            self.tell(pid, 1, Message::Claimed(lan_of(vip), vip, OUTSIDER));
        }
    }

    /// The kernels of the probed hosts answer, whatever their processes do.
    pub(super) fn probe(&mut self, pid: Pid, lan: Lan, probed: IpAddr, probe: Probe, kind: Kind) {
        let from = self.processes[pid].node;
        let node = self.all().find(|node| address(*node, lan) == in_ipv4(probed) || link_local(*node) == probed);
        let source = self.source_of(probe.kind, from, lan, probed);
        if source.is_none() && probe.to == MacAddr::BROADCAST && probed.is_ipv4() {
            self.note_broadcast_without_source(from, lan, probed, node);
        }
        if source.is_none() && probe.to == OUTSIDER && probed.is_ipv4() && probed != NO_HOST_V4 {
            // NetworkManager gives up an address if such a probe arrives while it tests that address.
            let follows_reply = self.outsider_replies.get(&(from, probed)).is_some_and(|at| self.millis() <= at + 300);
            self.harmful_probes += usize::from(!follows_reply);
        }
        if node.is_some() && self.bug == Bug::IgnoresKernels {
            return;
        }
        if self.used.contains(&probed) {
            self.conflict_probes.push((self.millis(), from));
        }
        let reached = self.transmit(from, lan, probe.to, kind);
        if source.is_none() && self.lan(lan).drops_probes_without_source {
            return;
        }

        let reply = if source.is_some() { FrameKind::Reply } else { FrameKind::Advertisement };
        let answer = |cluster: &mut Self, mac| {
            let frame = HostFrame { address: probed, mac, source: mac, kind: reply };
            match kind {
                Kind::RulesArp => cluster.receive_for_rules(pid, lan, Some(frame)),
                _ => cluster.receive(pid, lan, Message::Host(lan, frame)),
            }
        };
        if probe.to == MacAddr::BROADCAST {
            if let Some(mac) = self.entry_of_switch(lan, probed, node).filter(|_| self.connects(lan, from, GATEWAY)) {
                // Membership and the rules each receive the answers to the probes of the other.
                let frame = HostFrame { address: probed, mac, source: mac, kind: reply };
                self.receive_for_rules(pid, lan, Some(frame));
                return self.receive(pid, lan, Message::Host(lan, frame));
            }
            if let Some(source) = source.filter(|_| self.lan(lan).delivers_requests) {
                self.deliver_to(lan, request(source, self.mac(from, lan)), &reached);
            }
            if source.is_some() && self.lan(lan).has_private_vlan_proxy && lan_of(probed) == lan && probed != NO_HOST_V4
            {
                answer(self, PROXY);
            }
        }

        let mut hosts: Vec<u32> = self.answering(lan, probed).collect();
        hosts.retain(|owner| self.lan(lan).drops_answers_of != Some(*owner));
        hosts.extend(node.filter(|node| lan != CLUSTER || !self.node(*node).lacks_addresses));
        let has_gateway = in_ipv4(probed) == gateway(lan) && self.lan(lan).gateway_ignores != Some(from);
        if has_gateway || self.used.contains(&probed) {
            hosts.push(GATEWAY);
        }
        hosts.retain(|host| reached.contains(host) && self.connects(lan, from, *host));

        for host in hosts {
            if host != GATEWAY {
                self.traffic.0.push(Frame { millis: self.millis(), from: host, kind, reaches_all: false });
            }
            if !self.is_lost(kind, self.lan(lan).link_loss(host, from)) {
                answer(self, self.mac_in_replies(host, lan));
            }
        }
        if self.lan(lan).has_proxy && self.passes(lan, GATEWAY, from) {
            answer(self, PROXY);
        }
    }

    /// dhcpcd gives up its address after two such probes. `node` is the node that has the address.
    fn note_broadcast_without_source(&mut self, from: u32, lan: Lan, probed: IpAddr, node: Option<u32>) {
        let has_address =
            || self.interfaces(from).by_name.get(&interface_name(lan)).and_then(Interface::ipv4).is_some();
        assert!(
            node.is_none() || !has_address(),
            "{} ms: n{from} has broadcast a probe without a source for {probed}, the address of a node",
            self.millis()
        );
        self.harmful_probes += usize::from(self.used.contains(&probed));
    }

    fn source_of(&self, kind: ProbeKind, from: u32, lan: Lan, probed: IpAddr) -> Option<IpAddr> {
        match kind {
            // These are nearly all probes, and building the interfaces for each would slow the simulation down.
            ProbeKind::Vip => None,
            ProbeKind::Resolution => Some(address(from, lan)),
            _ => kind.source(self.interfaces(from).by_name.get(&interface_name(lan))?, probed),
        }
    }

    fn mac_in_replies(&self, host: u32, lan: Lan) -> MacAddr {
        match host {
            GATEWAY => OUTSIDER,
            _ if self.lan(lan).behind_wireless_bridge == Some(host) => WIRELESS_BRIDGE,
            _ => self.mac(host, lan),
        }
    }

    /// What a switch with ARP suppression answers for this address, which may be that of `node`. It forgets a node whose
    /// port is down.
    fn entry_of_switch(&self, lan: Lan, probed: IpAddr, node: Option<u32>) -> Option<MacAddr> {
        let entries = self.lan(lan).suppression.as_ref()?;
        let with_carrier = node.filter(|node| !self.node(*node).is_off && !self.node(*node).is_unplugged[lan]);
        entries.get(&probed).copied().or(with_carrier.map(|node| self.mac(node, lan)))
    }

    fn deliver_to(&mut self, lan: Lan, frame: HostFrame, reached: &[u32]) {
        for pid in 0..self.processes.len() {
            if reached.contains(&self.processes[pid].node) {
                self.receive(pid, lan, Message::Host(lan, frame));
            }
        }
    }

    fn receive(&mut self, pid: Pid, lan: Lan, frame: Message) {
        if let Message::Host(_, HostFrame { address, mac: OUTSIDER, .. }) = frame {
            self.outsider_replies.insert((self.processes[pid].node, address), self.millis());
        }
        if !self.random.of_thousand(self.lan(lan).loss) {
            let late = self.up_to(1) + self.up_to(self.schedule);
            let at = (self.now + late).max(self.processes[pid].last_frame_at);
            self.processes[pid].last_frame_at = at;
            self.at(at, Event::For(pid, frame));
        }
    }

    /// A host sends a hello. Only the nodes for which `reaches` is true receive it.
    pub(crate) fn host_sends(&mut self, payload: &[u8], reaches: impl Fn(u32) -> bool) {
        for pid in 0..self.processes.len() {
            if reaches(self.processes[pid].node) {
                self.tell(pid, 1, Message::Hello(CLUSTER, payload.to_vec()));
            }
        }
    }

    /// The kernel of a node sends an ARP request to all hosts.
    pub(crate) fn kernel_asks(&mut self, node: u32) {
        for pid in 0..self.processes.len() {
            if self.processes[pid].node != node {
                self.tell(pid, 1, Message::Host(CLUSTER, request(address(node, CLUSTER), self.mac(node, CLUSTER))));
            }
        }
    }

    /// A node that does proxy ARP replies to the request for 192.0.0.8 in the announcements of the others.
    pub(crate) fn kernel_replies_as_proxy(&mut self, node: u32) {
        let reply = HostFrame {
            address: NO_HOST_V4.into(),
            mac: self.mac(node, CLUSTER),
            source: self.mac(node, CLUSTER),
            kind: FrameKind::Reply,
        };
        let others: Vec<u32> = self.all().filter(|other| *other != node).collect();
        self.deliver_to(CLUSTER, reply, &others);
    }

    /// A client asks all nodes for a vip, by ARP.
    pub(crate) fn client_asks(&mut self) {
        for pid in 0..self.processes.len() {
            self.tell(pid, 1, Message::Host(CLUSTER, request(site::ip("10.254.0.99"), OUTSIDER)));
        }
    }
}
