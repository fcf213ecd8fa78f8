//! The routes that a speaker of ironlb advertises with a policy file.

use std::collections::BTreeSet;
use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use ironlb_announce::{LocalView, Memory, full_step};
use ironlb_lab::Network;
use ironlb_model::{
    Advertisement, Announcement, Asn, BgpConf, BgpPeer, Eip, FamilySettings, IpFamily, LocalBgpConfig, Neighbor,
    NextHop, Peering, Policy, Prefix, RouteAttributes, Service, Snapshot, SpeakerSummary, Timestamp,
};
use ironlb_testkit::site;

use super::{
    AGGREGATES, COMMUNITIES, EXTERNAL, HOST_ROUTES, INTERNAL, LARGE_COMMUNITIES, MED, NODE_ASN, PEERS, Peer, Route,
    node_address,
};

const CONFIG_MAP: &str = "policy";

/// Fails if ironlb refuses the file.
pub(super) fn read(file: &str) -> Result<Policy> {
    let (policy, issues) = ironlb_translate::policy(CONFIG_MAP, file);
    policy.with_context(|| format!("ironlb refuses the file: {issues:?}"))
}

pub(super) fn routes(network: &Network, file: &str) -> Result<BTreeSet<Route>> {
    let snapshot = cluster(network, read(file)?)?.unreduced();
    let view = LocalView { candidates: snapshot.nodes.keys().cloned().collect(), ..LocalView::new(site::node_name(0)) };
    let decision = full_step(&snapshot, &view, &mut Memory::default(), Timestamp::ZERO).announcements;
    ensure!(decision.withheld.is_empty(), "{:?}", decision.withheld);

    let mut routes = BTreeSet::new();
    for peer in PEERS {
        let local = node_address(network, peer.address);
        for (key, attributes) in
            decision.bgp.routes(&peer.address.to_string(), Some(local), &snapshot.nodes, &view.node)
        {
            routes.insert(as_sent(network, peer, key.prefix, &attributes));
        }
    }
    Ok(routes)
}

fn cluster(network: &Network, policy: Policy) -> Result<Snapshot<SpeakerSummary>> {
    let mut snapshot = site::site(1, 0);
    let addresses = PEERS.map(|peer| node_address(network, peer.address));
    site::edit_node(&mut snapshot, 0, |node| node.addresses = addresses.into());

    let config = LocalBgpConfig {
        asn: Asn::new(NODE_ASN),
        families: IpFamily::ALL.into(),
        policy: Some(CONFIG_MAP.to_owned()),
        ..LocalBgpConfig::default()
    };
    let conf = BgpConf { name: "default".to_owned(), local_config: Some(config), ..BgpConf::default() };
    snapshot.bgp_confs.insert(conf.name.clone(), Arc::new(conf));
    snapshot.policies.insert(CONFIG_MAP.to_owned(), Arc::new(policy));

    for peer in PEERS {
        let mut peering = Peering::new(Neighbor::Address(peer.address), Asn::new(peer.asn).context("AS 0")?);
        peering.families = IpFamily::ALL.map(|family| (family, FamilySettings::default())).into();
        let peer = BgpPeer { name: peer.address.to_string(), peering: Some(peering), ..BgpPeer::default() };
        snapshot.bgp_peers.insert(peer.name.clone(), Arc::new(peer));
    }

    snapshot.eips.clear();
    for prefix in HOST_ROUTES {
        let tagged = Advertisement {
            med: Some(MED),
            communities: COMMUNITIES.into(),
            large_communities: LARGE_COMMUNITIES.into(),
            ..Advertisement::default()
        };
        add_eip_with_service(&mut snapshot, prefix, tagged)?;
    }
    for prefix in AGGREGATES {
        let whole = Advertisement { aggregation_v4: Some(24), aggregation_v6: Some(64), ..Advertisement::default() };
        add_eip_with_service(&mut snapshot, prefix, whole)?;
    }
    Ok(snapshot)
}

fn add_eip_with_service(snapshot: &mut Snapshot<SpeakerSummary>, prefix: &str, how: Advertisement) -> Result<()> {
    let mut eip = Eip { announcement: Announcement::Bgp, ..site::eip(prefix, prefix) };
    eip.routes.advertisements[0] = how;
    snapshot.eips.insert(eip.name.clone(), Arc::new(eip));

    let vip = prefix.parse::<Prefix>()?.addr();
    site::put_service(snapshot, Service { is_always_announced: true, ..site::service(&vip.to_string(), &[vip]) });
    Ok(())
}

/// Adds what the session adds to each route: the node's address, and its AS number or the default local preference.
fn as_sent(network: &Network, peer: Peer, prefix: Prefix, attributes: &RouteAttributes) -> Route {
    let own_asn = (peer == EXTERNAL).then_some(NODE_ASN);
    Route {
        peer,
        prefix,
        next_hop: match attributes.next_hop {
            NextHop::Own => node_address(network, prefix.addr()),
            NextHop::Address(address) => address,
        },
        as_path: own_asn.into_iter().chain(attributes.as_path.iter().map(|asn| asn.get())).collect(),
        med: attributes.med,
        local_pref: (peer == INTERNAL).then_some(attributes.local_pref.unwrap_or(100)),
        communities: attributes
            .communities
            .iter()
            .map(|number| format!("{}:{}", number >> 16, number & 0xFFFF))
            .collect(),
        large_communities: attributes.large_communities.iter().map(|[a, b, c]| format!("{a}:{b}:{c}")).collect(),
        ext_communities: attributes.ext_communities.iter().map(ext_community_text).collect(),
    }
}

/// The text that gobgpd shows for an extended community.
fn ext_community_text(community: &[u8; 8]) -> String {
    let [kind, subtype, a, b, c, d, e, f] = *community;
    let asn = u16::from_be_bytes([a, b]);
    let value = match kind {
        // An AS number of four octets.
        0x02 => format!("{asn}.{}:{}", u16::from_be_bytes([c, d]), u16::from_be_bytes([e, f])),
        // A link bandwidth.
        0x40 => format!("{asn}:{}", f32::from_be_bytes([c, d, e, f])),
        _ => format!("{asn}:{}", u32::from_be_bytes([c, d, e, f])),
    };
    format!("{kind}:{subtype}:{value}")
}
