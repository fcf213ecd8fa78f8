//! Why another node has handed a vip over. Its hellos do not say that, so the new owner looks at the objects.

use std::net::IpAddr;

use ironlb_model::{Carrier, DepartureCause, IpFamily, LinkQuality, Node, NodeName, Role, ServiceId, TrafficPolicy};

use crate::{ExcludeLabel, Layer2Spec, LocalView, Snapshot};

/// Why `owner` has handed this vip to this node. If several causes apply, an operator's action comes before its effects,
/// as a drain comes before the loss of the pod.
#[must_use]
pub fn why_handed_over(
    vip: IpAddr,
    spec: &Layer2Spec,
    owner: &NodeName,
    snapshot: &Snapshot,
    view: &LocalView,
) -> DepartureCause {
    let Some((node, own)) = snapshot.nodes.get(owner).zip(snapshot.nodes.get(&view.node)) else {
        return DepartureCause::Unknown;
    };
    let family = IpFamily::of(vip);
    let health = view.unhealthy.get(owner).copied().unwrap_or_default();
    let link = view.bad_links.get(&spec.interface).and_then(|links| links.get(owner));
    // A state that this node has too is not the cause.
    let only_there = |has: &dyn Fn(&Node) -> bool| has(node) && !has(own);
    let cannot_forward = |node: &Node| {
        let report = snapshot.speakers.get(&node.name);
        node.network_unavailable || report.is_some_and(|report| report.faults.gives_way(Role::Layer2Owner, family))
    };

    let causes = [
        (DepartureCause::Rebalanced, own.takes.contains(&vip)),
        (DepartureCause::Drained, only_there(&|node| node.drain.is_some())),
        (DepartureCause::LostClusterLink, health.carrier == Carrier::Lost),
        (DepartureCause::LostApiServer, health.is_cut_off()),
        (DepartureCause::NotReady, only_there(&|node| !node.ready)),
        (DepartureCause::Cordoned, only_there(&|node| node.cordoned)),
        (DepartureCause::CannotForward, only_there(&cannot_forward)),
        (DepartureCause::LossyLink, link == Some(&LinkQuality::Lossy)),
        (DepartureCause::LostPod, lacks_pod(owner, &spec.service, family, snapshot)),
        (DepartureCause::Excluded, view.exclude_label != ExcludeLabel::Ignore && only_there(&|node| node.excluded)),
    ];
    causes.into_iter().find(|(_, applies)| *applies).map_or(DepartureCause::Unknown, |(cause, _)| cause)
}

/// True if the Service needs a pod on the owner, and this node has none.
fn lacks_pod(node: &NodeName, service: &ServiceId, family: IpFamily, snapshot: &Snapshot) -> bool {
    let is_local = snapshot.services.get(service).is_some_and(|one| one.traffic_policy == TrafficPolicy::Local);
    let pods = snapshot.endpoints.get(service).and_then(|all| all.on_nodes());
    is_local && pods.is_some_and(|pods| pods.any_usable(family) && !pods.usable_on(node, family))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use ironlb_model::{DrainCause, Health, NodeFault};

    use super::*;
    use crate::site::{edit_node, edit_service, node_name, put_endpoints, site};

    #[test]
    fn cause_is_what_only_the_last_owner_has() {
        type Change = fn(&mut Snapshot, &mut LocalView);
        fn make_local(site: &mut Snapshot, pods: &[u32]) {
            let name = site.services.keys().next().unwrap().name.to_string();
            edit_service(site, &name, |service| service.traffic_policy = TrafficPolicy::Local);
            put_endpoints(site, &name, pods);
        }
        fn lose_rules(site: &mut Snapshot, node: u32, family: IpFamily) {
            Arc::make_mut(site.speakers.get_mut(&node_name(node)).unwrap())
                .faults
                .extend([NodeFault::MissingProxyRules(family)]);
        }

        let rows: [(DepartureCause, Change); 12] = [
            (DepartureCause::Unknown, |_, _| {}),
            (DepartureCause::Drained, |site, _| edit_node(site, 1, |n| n.drain = Some(DrainCause::Annotation))),
            (DepartureCause::Cordoned, |site, _| {
                edit_node(site, 1, |n| n.cordoned = true);
                make_local(site, &[2]);
            }),
            (DepartureCause::Unknown, |site, _| (1..=2).for_each(|n| edit_node(site, n, |n| n.cordoned = true))),
            (DepartureCause::LostPod, |site, _| make_local(site, &[2])),
            (DepartureCause::Unknown, |site, _| make_local(site, &[1, 2])),
            (DepartureCause::NotReady, |site, _| {
                edit_node(site, 1, |n| n.ready = false);
                make_local(site, &[2]);
            }),
            (DepartureCause::CannotForward, |site, _| lose_rules(site, 1, IpFamily::V4)),
            (DepartureCause::Unknown, |site, _| lose_rules(site, 1, IpFamily::V6)),
            (DepartureCause::Excluded, |site, _| edit_node(site, 1, |n| n.excluded = true)),
            (DepartureCause::LostClusterLink, |_, view| {
                view.unhealthy.insert(node_name(1), Health { carrier: Carrier::Lost, ..Health::default() });
            }),
            (DepartureCause::LossyLink, |_, view| {
                view.bad_links.insert("eth0".into(), [(node_name(1), LinkQuality::Lossy)].into());
            }),
        ];
        for (row, (wanted, change)) in rows.into_iter().enumerate() {
            let (mut site, mut view) = (site(3, 1), LocalView::new(node_name(2)));
            change(&mut site, &mut view);
            let service = site.services.values().next().unwrap();
            let vip = service.addresses().next().unwrap();
            let spec = Layer2Spec {
                interface: "eth0".into(),
                service: service.id.clone(),
                eip: "pool".into(),
                is_kept_despite_drain: false,
            };

            assert_eq!(why_handed_over(vip, &spec, &node_name(1), &site, &view), wanted, "row {row}");
        }
    }
}
