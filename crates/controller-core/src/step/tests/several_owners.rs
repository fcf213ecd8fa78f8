//! Two current reports list one vip.

use ironlb_model::well_known::condition::ANNOUNCED;

use super::*;

/// Node n1 owns the vip in the subnet 10.0.0.0/24, and n2 owns it with this address.
fn with_two_owners(address_of_n2: &str) -> Snapshot {
    let mut site = snapshot(&[eip("a", "10.0.0.1-10.0.0.9")], &[service("n/s").holds(&["10.0.0.1"])]);
    add_node(&mut site, "n1", "10.0.0.201", &[("eth0", &["10.0.0.201/24"])]);
    add_node(&mut site, "n2", "10.0.0.202", &[("eth0", &[address_of_n2])]);
    set_owner(&mut site, "n1", true);
    set_owner(&mut site, "n2", true);
    site
}

fn set_owner(site: &mut Snapshot, node: &str, is_owner: bool) {
    let report = Arc::make_mut(site.speakers.get_mut(&node.into()).unwrap());
    report.owned = is_owner.then(|| (ip("10.0.0.1"), "eth0".into())).into_iter().collect();
    report.owned_count = is_owner.into();
}

fn reason_at(site: &mut Snapshot, memory: &mut Memory, second: u64) -> String {
    crate::testing::settle(site, memory, seconds(second));
    site.services[&ServiceId::new("n", "s")].shown_condition(ANNOUNCED).unwrap().reason.to_string()
}

#[test]
fn several_owners_in_one_subnet_are_shown_after_a_minute_and_until_one_is_left() {
    let (mut site, mut memory) = (with_two_owners("10.0.0.202/24"), memory());

    assert_eq!(reason_at(&mut site, &mut memory, 100), "Layer2");
    assert_eq!(reason_at(&mut site, &mut memory, 159), "Layer2");
    assert_eq!(step(&site, &mut memory, seconds(159)).next_wake, Some(seconds(160)));
    assert_eq!(reason_at(&mut site, &mut memory, 160), "MultipleResponders");

    set_owner(&mut site, "n2", false);
    assert_eq!(reason_at(&mut site, &mut memory, 170), "Layer2");

    set_owner(&mut site, "n2", true);
    assert_eq!(reason_at(&mut site, &mut memory, 180), "Layer2", "the minute begins again");
}

#[test]
fn a_new_leader_keeps_showing_several_owners() {
    let (mut site, mut first) = (with_two_owners("10.0.0.202/24"), memory());
    reason_at(&mut site, &mut first, 100);
    reason_at(&mut site, &mut first, 160);

    assert_eq!(reason_at(&mut site, &mut memory(), 170), "MultipleResponders");
}

#[test]
fn owners_in_different_subnets_are_no_problem() {
    let (mut site, mut memory) = (with_two_owners("10.0.0.202/16"), memory());
    reason_at(&mut site, &mut memory, 100);

    assert_eq!(reason_at(&mut site, &mut memory, 200), "Layer2");
}
