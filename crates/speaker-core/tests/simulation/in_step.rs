//! The speakers of a LAN send their hellos together, so that each one wakes once in an interval.

use std::collections::BTreeSet;

use crate::cluster::{Bug, Cluster};
use crate::measure;
use crate::traffic::Kind;

fn settled(mut cluster: Cluster) -> Cluster {
    cluster.watch_every = std::time::Duration::from_millis(5);
    cluster.run(70_000);
    measure(&mut cluster);
    cluster
}

/// The times at which the nodes that `is_counted` selects have sent hellos.
fn hello_times(cluster: &Cluster, is_counted: impl Fn(u32) -> bool) -> Vec<u64> {
    let hellos = cluster.traffic.0.iter().filter(|frame| frame.kind == Kind::Hello && is_counted(frame.from));
    hellos.map(|frame| frame.millis).collect::<BTreeSet<_>>().into_iter().collect()
}

#[test]
fn speakers_fall_into_step_and_no_interval_is_below_seven_eighths() {
    for nodes in [2, 3, 5] {
        let mut cluster = settled(Cluster::new(nodes, 6, 1, Bug::None));

        cluster.run(10_000);

        let pauses =
            hello_times(&cluster, |_| true).array_windows().filter(|[earlier, later]| later - earlier > 20).count();
        assert!((100..=115).contains(&pauses), "{nodes} nodes: {pauses} rounds in 10 s");
        for node in cluster.all() {
            let times = hello_times(&cluster, |from| from == node);
            assert!(times.array_windows().all(|[earlier, later]| later - earlier >= 87), "n{node}: {times:?}");
        }
    }
}

#[test]
fn link_that_loses_frames_takes_the_speakers_out_of_step() {
    let mut cluster = settled(Cluster::new(3, 6, 1, Bug::None));
    cluster.network.loss = 200;
    cluster.run(10_000);
    cluster.network.loss = 0;
    measure(&mut cluster);

    cluster.run(10_000);

    let times = hello_times(&cluster, |from| from == 0);
    assert!(
        times.array_windows().filter(|[earlier, later]| (75..87).contains(&(later - earlier))).count() > 20,
        "{times:?}"
    );
}

#[test]
fn fifty_speakers_in_step_cause_no_burst_of_broadcasts() {
    let mut cluster = settled(Cluster::new(50, 50, 1, Bug::None));

    cluster.run(30_000);

    let broadcasts = cluster.traffic.0.iter().filter(|frame| frame.kind == Kind::Hello && frame.reaches_all);
    let times: Vec<u64> = broadcasts.map(|frame| frame.millis).collect();
    assert!(times.len() <= 50 * 30 / 5 + 10, "{} broadcasts", times.len());
    assert!(times.windows(9).all(|nine| nine[8] - nine[0] > 50), "{times:?}");
}
