//! What the new owner of a vip reports about the last one.

use ironlb_model::{Departure, DepartureCause, TrafficPolicy};
use ironlb_testkit::site;

use crate::cluster::{Bug, CLUSTER, Cluster, Fault};

#[test]
fn new_owner_names_the_last_one_and_the_cause() {
    type Event = fn(&mut Cluster, u32);
    let vip = site::vip(0);
    let rows: [(&[u32], Event, DepartureCause); 4] = [
        (&[0, 1], |cluster, owner| cluster.fault(Fault::Power(owner, false)), DepartureCause::Dead),
        (&[0, 1], |cluster, owner| cluster.network.deafen(owner, true), DepartureCause::Deaf),
        (&[0, 1], |cluster, owner| cluster.fault(Fault::Drain(owner, true)), DepartureCause::Drained),
        (&[0], |cluster, _| cluster.fault(Fault::MovePods(site::vip(0), vec![1])), DepartureCause::LostPod),
    ];
    for (pods, event, cause) in rows {
        for seed in 0..8 {
            let mut cluster = Cluster::new(3, 0, seed, Bug::None);
            cluster.vips = vec![vip];
            cluster.fault(Fault::Allocate(vip, TrafficPolicy::Local, pods.to_vec()));
            cluster.run(5000);
            let owner = cluster.answering(CLUSTER, vip).next().unwrap();

            event(&mut cluster, owner);
            cluster.run(8000);

            let reported =
                cluster.decision(1 - owner).report.shared.taken[&vip].cause.as_deref().and_then(Departure::parse);
            let Some(Departure { node, cause: found }) = reported else { panic!("{cause:?}, seed {seed}") };
            assert_eq!(node, site::node_name(owner));
            // The watch of the new owner can lag behind the offer.
            let may_be_unknown = cause == DepartureCause::Drained;
            assert!(found == cause || (may_be_unknown && found == DepartureCause::Unknown), "{found:?}, seed {seed}");
        }
    }
}
