//! The sum of the ARP frames of a node. Three crates send them, and each limits only its own. `--nocapture` shows the peaks.
#![expect(clippy::disallowed_macros, reason = "comments quote the printed figures")]

use std::time::Duration;

use ironlb_model::Announcement;

use crate::cluster::{Bug, Cluster, Fault};
use crate::measure;
use crate::random_faults::add_router;
use crate::site::{edit_eip, put_endpoints, site};
use crate::traffic::{ARP_LIMIT, Kind};

/// Probes, the replies to the probes of other nodes, and refreshes. The announcements after a move are left out.
const COUNTED: [Kind; 3] = [Kind::Arp, Kind::RulesArp, Kind::Refresh];

/// Measured: the highest peak in about 200 deaths on LANs of 2 to 30 nodes, and the only one above [`ARP_LIMIT`]. With
/// hundreds of vips, the answer checks and their replies take up to 10 frames a second, and a death comes on top.
const PEAK_WITH_MANY_VIPS: usize = 16;

/// In milliseconds. The probes of new vips have ended by then, and the death then meets the most answer checks.
const SETTLED: u64 = 50_000;

/// In milliseconds. Each vip has one answer check and one refresh in this time.
const ROUND: u64 = 60_000;

struct Row {
    name: &'static str,
    nodes: u32,
    vips: u32,
    in_bgp: bool,
    limit_at_death: usize,
}

/// Each Service has a pod on each node, so each death concerns the pod failover of all nodes.
fn settled(row: &Row) -> Cluster {
    let mut site = site(row.nodes, row.vips);
    if row.in_bgp {
        edit_eip(&mut site, |eip| eip.announcement = Announcement::Bgp);
        add_router(&mut site);
    }
    let seed = 0;
    let mut cluster = Cluster::of(site, seed, Bug::None);
    cluster.watch_every = Duration::from_secs(1);
    cluster.has_pod_addresses = true;
    let all = Vec::from_iter(cluster.all());
    cluster.edit(100, |site| (0..row.vips).for_each(|n| put_endpoints(site, &format!("s{n}"), &all)));
    cluster.run(SETTLED);
    cluster
}

#[test]
fn arp_frames_of_a_node_exceed_the_limit_only_at_a_death_among_hundreds_of_vips() {
    let rows = [
        Row { name: "two nodes", nodes: 2, vips: 2, in_bgp: false, limit_at_death: ARP_LIMIT },
        Row { name: "all nodes watch each other", nodes: 5, vips: 10, in_bgp: false, limit_at_death: ARP_LIMIT },
        Row { name: "more nodes than watchers", nodes: 14, vips: 50, in_bgp: false, limit_at_death: ARP_LIMIT },
        Row { name: "BGP", nodes: 5, vips: 10, in_bgp: true, limit_at_death: ARP_LIMIT },
        Row { name: "hundreds of vips", nodes: 14, vips: 600, in_bgp: false, limit_at_death: PEAK_WITH_MANY_VIPS },
    ];

    for row @ Row { name, limit_at_death, .. } in &rows {
        let mut cluster = settled(row);
        measure(&mut cluster);
        cluster.run(ROUND);
        let at_rest = cluster.traffic.peak_of_a_node(&COUNTED);

        // The worst second may begin before the death.
        measure(&mut cluster);
        cluster.run(1000);
        cluster.fault(Fault::Power(0, false));
        cluster.run(ROUND);
        let at_death = cluster.traffic.peak_of_a_node(&COUNTED);

        println!("{name}: a node sends {at_rest} ARP frames in a second at rest, and {at_death} at a death");
        assert!(at_rest <= ARP_LIMIT, "{name}: {at_rest} at rest");
        assert!(at_death <= *limit_at_death, "{name}: {at_death} at a death");
        assert!(cluster.traffic.peak_of_a_node(&[Kind::RulesArp]) > 0, "{name}: the rules have sent no probe");
    }
}
