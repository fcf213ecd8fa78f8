//! The controller with a model of the API server and a slow watch.
//!
//! Requests wait before they are sent. Answers are late or never arrive. The server carries out some requests after the
//! controller gave up waiting for them. The leader changes, and the user changes objects all the time. The test checks
//! each write that the server accepts: no two Services get one address against the rules, and an address moves only
//! after a change by the user. In the end no write is left, and every status is correct.

use ironlb_model::IngressAddress;
use proptest::prelude::*;
use proptest::test_runner::Config;

use crate::testing::*;

mod simulation;

use simulation::{Simulation, id};

/// The next event.
#[derive(Debug, Clone)]
enum Op {
    /// The user creates a Service, if it does not exist.
    Create { index: u8, requested: Option<u8>, port: u16 },
    /// A Service comes from another load balancer with two addresses. It must be the first, so that they are free.
    Arrive { index: u8 },
    /// The user deletes the Service.
    Delete { index: u8 },
    /// The user changes the request of the Service.
    Request { index: u8, requested: Option<u8> },
    /// The user opts the Service in or out.
    OptIn { index: u8, is_in: bool },
    /// The user disables or shrinks the Eip, or undoes that.
    Eip { disabled: bool, shrunk: bool },
    /// A backup without the statuses of Services is restored: the status is empty, but the annotation exists.
    LoseStatus { index: u8 },
    /// The status of the Eip is emptied.
    LoseEipStatus,
    /// Another controller removes the label and OpenELB's finalizer.
    RemoveMarks { index: u8 },
    /// An Eip with a better priority is created or deleted.
    BetterEip { is_there: bool },
    /// The Eip is deleted by force, or created again.
    EipGone { is_gone: bool },
    /// The watch shows this many more changes.
    Deliver { count: u8 },
    /// The controller makes a step.
    Step,
    /// The controller sends the next request.
    Send { fate: Fate },
    /// The next late answer arrives.
    Answer,
    /// The server carries out a request that the controller gave up.
    ArriveLate,
    /// Time passes.
    Wait { seconds: u8 },
    /// The store gets a new list.
    Relist,
    /// Another leader begins.
    TakeOver,
}

/// The result of a request.
#[derive(Debug, Clone, Copy)]
enum Fate {
    /// Succeeds with an answer.
    Answered,
    /// Succeeds, and the answer is late.
    AnsweredLate,
    /// Refused.
    Refused,
    /// Succeeds, and the answer is lost.
    AnswerLost,
    /// Given up. The server may carry it out later.
    GivenUp,
}

/// The rules of the controller: the real ones, or broken ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Rules {
    /// The real rules.
    Real,
    /// Forgets its writes. Only the version in the patch protects the addresses.
    Forgetful,
    /// A new leader continues with the old view of a follower.
    WithoutListing,
    /// A missing answer counts as a refusal.
    NoAnswerIsNo,
    /// Ignores the address that a Service had before its status was lost.
    NothingRemembered,
    /// Releases addresses that are in no Eip.
    OnlyWithAnEip,
}

fn any_op() -> impl Strategy<Value = Op> {
    let index = || 0_u8..5;
    let requested = || prop::option::weighted(0.4, 1_u8..4);
    prop_oneof![
        6 => (index(), requested(), 80_u16..82).prop_map(|(index, requested, port)| Op::Create { index, requested, port }),
        2 => index().prop_map(|index| Op::Arrive { index }),
        2 => index().prop_map(|index| Op::Delete { index }),
        2 => (index(), requested()).prop_map(|(index, requested)| Op::Request { index, requested }),
        1 => (index(), any::<bool>()).prop_map(|(index, is_in)| Op::OptIn { index, is_in }),
        1 => (any::<bool>(), any::<bool>()).prop_map(|(disabled, shrunk)| Op::Eip { disabled, shrunk }),
        2 => index().prop_map(|index| Op::LoseStatus { index }),
        1 => Just(Op::LoseEipStatus),
        1 => index().prop_map(|index| Op::RemoveMarks { index }),
        1 => any::<bool>().prop_map(|is_there| Op::BetterEip { is_there }),
        1 => any::<bool>().prop_map(|is_gone| Op::EipGone { is_gone }),
        6 => (0_u8..4).prop_map(|count| Op::Deliver { count }),
        8 => Just(Op::Step),
        10 => prop_oneof![
            5 => Just(Fate::Answered), 2 => Just(Fate::AnsweredLate), 1 => Just(Fate::Refused), 1 => Just(Fate::AnswerLost),
            2 => Just(Fate::GivenUp),
        ]
        .prop_map(|fate| Op::Send { fate }),
        3 => Just(Op::Answer),
        2 => Just(Op::ArriveLate),
        2 => (0_u8..6).prop_map(|seconds| Op::Wait { seconds }),
        1 => Just(Op::Relist),
        1 => Just(Op::TakeOver),
    ]
}

fn run(rules: Rules, ops: &[Op]) -> Result<(), String> {
    let mut simulation = Simulation::new(rules);
    for op in ops {
        simulation.perform(op)?;
    }
    simulation.settle()
}

proptest! {
    #![proptest_config(Config { cases: 1024, failure_persistence: None, ..Config::default() })]

    #[test]
    fn no_address_is_allocated_twice_or_moves(ops in prop::collection::vec(any_op(), 5..80)) {
        prop_assert_eq!(run(Rules::Real, &ops), Ok(()));
    }
}

/// The user requests another address and takes the request back, and the status is lost. The write for the request is
/// still under way, when a new Service needs an address.
#[test]
fn lost_address_is_not_allocated_while_a_write_of_another_one_is_under_way() {
    let request = |requested| Op::Request { index: 4, requested };
    let ops = [
        Op::Create { index: 4, requested: None, port: 80 },
        Op::Deliver { count: 1 },
        Op::Step,
        Op::Send { fate: Fate::Answered },
        request(Some(2)),
        Op::Deliver { count: 2 },
        request(None),
        Op::LoseStatus { index: 4 },
        Op::Create { index: 0, requested: None, port: 80 },
        Op::Step,
    ];
    assert_eq!(run(Rules::Real, &ops), Ok(()));
}

/// True if one of `tries` random sequences ends with a fault that contains `text`.
fn is_found(tries: usize, rules: Rules, text: &str) -> bool {
    let sequences = prop::collection::vec(any_op(), 5..80);
    finds(tries, sequences, |ops| run(rules, &ops).is_err_and(|fault| fault.contains(text)))
}

#[test]
fn each_rule_is_needed() {
    for rules in [Rules::Forgetful, Rules::WithoutListing, Rules::NoAnswerIsNo] {
        assert!(is_found(5000, rules, "is given to"), "{rules:?}");
    }
}

#[test]
fn lost_addresses_are_found() {
    assert!(is_found(3000, Rules::NothingRemembered, "did not come back"));
    assert!(is_found(3000, Rules::OnlyWithAnEip, "without a change by the user"));
}

#[test]
fn entry_of_another_program_stays_in_the_status() {
    let mut simulation = Simulation::new(Rules::Real);
    simulation
        .store(service("n/s0").with(|s| s.ingress = [IngressAddress::Foreign("lb.example.org".to_owned())].into()));
    assert_eq!(simulation.settle(), Ok(()));
    let after = &simulation.services[&id(0)];
    assert_eq!(after.ingress.first(), Some(&IngressAddress::Foreign("lb.example.org".to_owned())));
    assert_eq!(after.ingress.len(), 2);
    assert_eq!(after.addresses().count(), 1);
}
