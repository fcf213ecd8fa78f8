//! Whether the interfaces of the nodes let a Layer 2 address fail over.

use std::net::IpAddr;

use ironlb_model::well_known::annotation::LAYER2_INTERFACE;
use ironlb_model::{Eip, ExcludeLabel, Nic, NicChoice, Node, Snapshot, SpeakerReport, subnets};

/// The message of [`NoFailover`](ironlb_model::Reason::NoFailover), if the Eip selects several nodes with a speaker, and
/// only one of them can answer for this address on its LAN.
pub(crate) fn why_no_failover(
    snapshot: &Snapshot,
    eip: &Eip,
    address: IpAddr,
    exclude_label: ExcludeLabel,
) -> Option<String> {
    if !eip.in_layer2() || snapshot.node_with(address, Some(eip), false).is_some() {
        return None;
    }
    let selected = snapshot.nodes.values().filter(|node| eip.selects(node) && !exclude_label.bars(node));
    let reports = selected.filter_map(|node| Some((node, snapshot.speakers.get(&node.name)?)));
    let nodes: Vec<_> = reports.filter_map(|(node, report)| NodeInterfaces::of(node, report, eip, address)).collect();

    // If no node has the subnet of the address, each chosen interface may be on its LAN. So may one without a subnet.
    let on_subnet = nodes.iter().filter_map(|one| one.chosen).find(|nic| nic.longest_match(address).is_some());
    let is_on_lan = |nic: &Nic<'_>| {
        subnets(nic.prefixes).next().is_none() || on_subnet.is_none_or(|known| is_beside(nic, &known, address))
    };
    let (able, others): (Vec<_>, Vec<_>) = nodes.iter().partition(|one| one.chosen.as_ref().is_some_and(is_on_lan));
    let ([only], [_, ..]) = (able.as_slice(), others.as_slice()) else { return None };

    let own = only.chosen?;
    // An interface that is down may have lost its addresses.
    let could_serve = |nic: &&Nic<'_>| is_beside(nic, &own, address) || (!nic.up && nic.name == own.name);
    let fix = match others.iter().find_map(|one| Some((one.node, one.all.iter().find(could_serve)?))) {
        Some((node, nic)) if !nic.up => {
            format!("interface {} of node {} is down, so check its link", nic.name, node.name)
        }
        Some((node, _)) if node.layer2_interface.is_some() => {
            format!("annotation {LAYER2_INTERFACE} of node {} chooses another LAN, so correct it", node.name)
        }
        Some((node, nic)) => {
            let mut names: Vec<&str> = eip.named_interfaces().iter().map(|name| name.as_str()).collect();
            // The list replaces `can_reach`, and the only node must keep its interface.
            names.extend(names.is_empty().then_some(own.name.as_str()));
            names.push(nic.name.as_str());
            let names = names.join(", ");
            format!("to let node {} take over, set spec.layer2.interfaces of Eip {} to [{names}]", node.name, eip.name)
        }
        None => format!("no other node has an address in a subnet of its interface {}", own.name),
    };
    Some(format!("only node {} can answer for {address}; {fix}", only.node.name))
}

/// True if `nic` has the subnet of the address, or a subnet of `other`.
pub(crate) fn is_beside(nic: &Nic<'_>, other: &Nic<'_>, address: IpAddr) -> bool {
    nic.longest_match(address).is_some() || nic.subnets().any(|subnet| other.subnets().any(|same| same == subnet))
}

struct NodeInterfaces<'a> {
    node: &'a Node,
    all: Vec<Nic<'a>>,
    /// The interface on which the node would answer.
    chosen: Option<Nic<'a>>,
}

impl<'a> NodeInterfaces<'a> {
    /// `None` if the speaker has not reported its interfaces yet.
    fn of(node: &'a Node, report: &'a SpeakerReport, eip: &Eip, address: IpAddr) -> Option<Self> {
        let all: Vec<_> = report.interfaces.iter().map(Nic::from).collect();
        let choice = NicChoice::of(eip);
        let chosen = choice.interface_for(&choice.allows(&all, node, &report.can_reach), node, address);
        (!all.is_empty()).then_some(Self { node, all, chosen })
    }
}
