use super::*;

#[test]
fn session_is_left_to_another_load_balancer_until_a_vip_is_ours() {
    let sessions = |snapshot: &Snapshot| {
        let plan = decide_for(snapshot, &view(0, 1), &mut Memory::default(), at(100)).bgp;
        (plan.sessions.len(), plan.refused.values().map(|peer| crate::site::variant(&peer.reason)).collect::<Vec<_>>())
    };
    let of_other =
        |service: &mut ironlb_model::Service| (service.record.addresses, service.conditions) = Default::default();
    let mut snapshot = bgp_site(1, 2);
    edit_service(&mut snapshot, "s0", of_other);
    assert_eq!(sessions(&snapshot), (1, vec![]), "s1 is ours");
    edit_service(&mut snapshot, "s1", of_other);
    assert_eq!(sessions(&snapshot), (0, vec!["WaitingForTakeOver"]));
    edit_eip(&mut snapshot, |eip| eip.pool = Pool::default());
    assert_eq!(sessions(&snapshot), (1, vec![]), "no Eip has these addresses");
}
