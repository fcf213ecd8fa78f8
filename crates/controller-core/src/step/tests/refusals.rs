//! The Event of a refusal has one cause, and begins with it.

use ironlb_model::{FamilyPolicy, Snapshot};

use crate::testing::*;

fn warnings_until_settled(site: &mut Snapshot) -> Vec<String> {
    warnings(&settle(site, &mut memory(), seconds(0))).map(|event| event.message.clone()).collect()
}

#[test]
fn event_of_a_refused_move_has_neither_the_address_nor_its_notes() {
    let moving = with_reason(service("n/s").holds(&["10.0.5.1"]), "Assigned", 0).requested(&["10.0.9.9"]);
    let mut site = snapshot(&[eip("a", "10.0.0.1-10.0.0.4")], &[moving]);

    let events = warnings_until_settled(&mut site);

    let refusal = "the requested address 10.0.9.9 is not in any Eip; request another address, or add this one to an \
        Eip's spec.address";
    assert!(events.iter().any(|message| message == refusal), "{events:?}");
}

#[test]
fn cause_of_the_second_family_gets_its_event_when_the_first_has_an_address() {
    let requests = service("n/s").dual(FamilyPolicy::RequireDualStack).requested(&["10.0.0.9", "fd00::9"]);
    let mut site = snapshot(&[eip("a", "10.0.0.1")], &[requests]);
    let refused = |events: Vec<String>| -> Vec<String> {
        let addresses = events.iter().filter_map(|message| message.strip_prefix("the requested address "));
        addresses.map(|rest| rest.split(' ').next().unwrap().to_owned()).collect()
    };
    assert_eq!(refused(warnings_until_settled(&mut site)), ["10.0.0.9"]);

    site.eips.insert("b".into(), eip("b", "10.0.0.9").into());

    assert_eq!(refused(warnings_until_settled(&mut site)), ["fd00::9"]);
}
