use super::*;
use crate::site::make_foreign;

#[test]
fn session_is_left_to_another_load_balancer_until_a_vip_is_ours() {
    let sessions = |snapshot: &Snapshot| {
        let plan = decide_for(snapshot, &view(0, 1), &mut Memory::default(), at(100)).bgp;
        (plan.sessions.len(), plan.refused.values().map(|peer| crate::site::variant(&peer.reason)).collect::<Vec<_>>())
    };
    let mut snapshot = bgp_site(1, 2);
    make_foreign(&mut snapshot, "s0");
    assert_eq!(sessions(&snapshot), (1, vec![]), "s1 is ours");
    make_foreign(&mut snapshot, "s1");
    assert_eq!(sessions(&snapshot), (0, vec!["WaitingForTakeOver"]));
    edit_eip(&mut snapshot, |eip| eip.pool = Pool::default());
    assert_eq!(sessions(&snapshot), (1, vec![]), "no Eip has these addresses");
}
