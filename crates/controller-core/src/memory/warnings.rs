//! Events for the mistakes in a Service that no condition shows: an ignored annotation, an allowlist with a gap, or
//! a failed attempt to opt in.
//!
//! An Event expires, so it is repeated.

use std::collections::BTreeMap;
use std::time::Duration;

use ironlb_diagnose::{incomplete_source_ranges, open_node_ports};
use ironlb_ipam::{Plan, ServiceVerdict, how_to_opt_in};
use ironlb_model::{Event, EventType, Issue, IssueReason, ObjectRef, Reason, ServiceId, Snapshot, Timestamp};

use crate::service::event;

/// Chosen: the API server keeps an Event for an hour by default.
const REPEAT: Duration = Duration::from_mins(50);
/// At most this number of Events in one [`PERIOD`]. Chosen: thousands of such Services must not fill the queue of the
/// other Events.
const MAX_PER_PERIOD: usize = 20;
const PERIOD: Duration = Duration::from_secs(1);

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Warnings {
    /// The last Event of each Service with each reason, and when it is due again.
    sent: BTreeMap<(ServiceId, Reason), (Event, Timestamp)>,
    sent_in_period: usize,
    /// A period begins with its first Event.
    period_end: Option<Timestamp>,
}

impl Warnings {
    /// The Events that are due, and when the next ones are.
    pub(super) fn observe(
        &mut self,
        snapshot: &Snapshot,
        plan: &Plan,
        now: Timestamp,
    ) -> (Vec<Event>, Option<Timestamp>) {
        if self.period_end.is_some_and(|end| end <= now) {
            self.sent_in_period = 0;
            self.period_end = None;
        }

        let mut before = std::mem::take(&mut self.sent);
        let mut events = Vec::new();
        let mut resume_at = None;
        let ignored = ignored_fields(snapshot);
        let all = plan.services.iter().flat_map(|entry| {
            let of_service = warnings_of(entry, ignored.get(&entry.service.id).copied(), snapshot);
            of_service.into_iter().filter_map(move |(reason, message)| Some((&entry.service, reason, message?)))
        });
        for (service, reason, message) in all {
            let id = &(service.id.clone(), reason);
            let event = event(service, EventType::Warning, reason, message);

            let recent = before.remove(id).filter(|(last, due)| *last == event && *due > now);
            if let Some(recent) = recent {
                // The same Event was sent, and is not due again yet.
                self.sent.insert(id.clone(), recent);
            } else if self.sent_in_period < MAX_PER_PERIOD {
                self.sent_in_period += 1;
                self.period_end.get_or_insert(now + PERIOD);
                self.sent.insert(id.clone(), (event.clone(), now + REPEAT));
                events.push(event);
            } else {
                // This period is full, so the Event waits for the next one.
                resume_at = self.period_end;
            }
        }

        let repetitions = self.sent.values().map(|(_, due)| *due);
        (events, repetitions.chain(resume_at).min())
    }
}

fn ignored_fields(snapshot: &Snapshot) -> BTreeMap<&ServiceId, &Issue> {
    let mut ignored = BTreeMap::new();
    for issue in snapshot.issues.iter().filter(|issue| issue.reason == IssueReason::Ignored) {
        if let ObjectRef::Service(id) = &issue.object {
            ignored.insert(id, issue);
        }
    }
    ignored
}

/// The message for each reason, if it applies.
fn warnings_of(entry: &ServiceVerdict, ignored: Option<&Issue>, snapshot: &Snapshot) -> [(Reason, Option<String>); 4] {
    let ServiceVerdict { service, verdict } = entry;
    let not_served = verdict.ours.err().and_then(|why| how_to_opt_in(service, why, snapshot));
    let ours = verdict.ours.is_ok().then_some(service);
    [
        (Reason::NotServed, not_served.map(|why| format!("ironlb does not serve this Service, because {why}"))),
        (Reason::SourceRangesIncomplete, ours.and_then(|one| incomplete_source_ranges(one, verdict.is_served_alone()))),
        (Reason::NodePortsBypassAllowlist, ours.and_then(|one| open_node_ports(one)).map(str::to_owned)),
        (Reason::FieldIgnored, ours.and(ignored).map(Issue::text)),
    ]
}

#[cfg(test)]
mod tests {
    use ironlb_model::{OptIn, OtherLoadBalancer, Product, Service};

    use super::*;
    use crate::Action;
    use crate::testing::*;

    fn plain(id: &str) -> Service {
        service(id).with(|s| s.opt_in = OptIn::Absent)
    }

    /// The messages of the Events at this time, and the time of the next round.
    fn told(now: &mut Snapshot, memory: &mut crate::Memory, at: u64) -> (Vec<String>, Option<Timestamp>) {
        let steps = settle(now, memory, seconds(at));
        let messages = steps.iter().flat_map(|step| &step.actions).filter_map(|planned| match &planned.action {
            Action::Emit(event) if event.reason == Reason::NotServed => Some(event.message.clone()),
            Action::PatchService(patch) => panic!("{patch:?}"),
            _ => None,
        });
        (messages.collect(), steps.last().and_then(|step| step.next_wake))
    }

    #[test]
    fn only_a_service_that_is_meant_for_ironlb_is_told() {
        struct Row {
            service: Service,
            is_default: bool,
            want: &'static str,
        }

        let s = || plain("n/s");
        let of_class = |class: &str| s().with(|s| s.load_balancer_class = Some(class.to_owned()));

        for Row { service, is_default, want } in [
            Row { service: s().with(|s| s.opt_in = OptIn::Mistaken), is_default: false, want: "is not exactly" },
            Row { service: s(), is_default: true, want: "has no annotation" },
            Row { service: s().eip("a"), is_default: false, want: "has no annotation" },
            Row { service: s().requested(&["10.0.0.1"]), is_default: false, want: "has no annotation" },
            Row { service: of_class("ironlb"), is_default: false, want: "loadBalancerClass" },
            Row { service: s(), is_default: false, want: "" },
            Row { service: s().requested(&["192.0.2.1"]), is_default: false, want: "" },
            Row { service: s().holds(&["192.0.2.1"]), is_default: true, want: "" },
            Row { service: s().with(|s| s.is_load_balancer = false), is_default: true, want: "" },
            Row { service: s().eip("a").with(|s| s.opt_in = OptIn::Other), is_default: true, want: "" },
            Row { service: of_class("example.org/lb"), is_default: true, want: "" },
        ] {
            let pool = eip("a", "10.0.0.1").with(|eip| eip.is_default = is_default);

            let (messages, _) = told(&mut snapshot(&[pool], std::slice::from_ref(&service)), &mut memory(), 0);

            assert!(messages.concat().contains(want), "{service:?}");
            assert_eq!(messages.is_empty(), want.is_empty(), "{service:?}");
        }

        let mut beside = snapshot(&[eip("a", "10.0.0.1").default_eip()], &[s()]);
        let other = OtherLoadBalancer { product: Product::MetalLb, object: String::new(), serves_classless: true };
        beside.other_load_balancers.push(other);
        let (messages, wake) = told(&mut beside, &mut memory(), 0);
        assert_eq!(messages, Vec::<&str>::new());
        assert_eq!(wake, None);
    }

    #[test]
    fn ignored_annotation_gets_one_event_if_ironlb_serves_the_service() {
        struct Row {
            name: &'static str,
            annotation: &'static str,
            service: Service,
            count: usize,
        }

        for Row { name, annotation, service, count } in [
            Row { name: "unknown name", annotation: "ironlb.io/pool", service: service("n/s"), count: 1 },
            Row { name: "invalid value", annotation: "ironlb.io/announce", service: service("n/s"), count: 1 },
            Row {
                name: "invalid protocol",
                annotation: "protocol.openelb.kubesphere.io/v1alpha1",
                service: service("n/s"),
                count: 1,
            },
            Row { name: "not ours", annotation: "ironlb.io/pool", service: plain("n/s"), count: 0 },
        ] {
            let metadata = serde_json::json!({"namespace": "n", "name": "s", "annotations": {annotation: "a"}});
            let object = serde_json::from_value(serde_json::json!({"metadata": metadata})).unwrap();
            let mut now = snapshot(&[eip("a", "10.0.0.1")], &[service]);
            now.issues = ironlb_translate::service(&object).1;

            let actions = settle(&mut now, &mut memory(), seconds(0)).into_iter().flat_map(|step| step.actions);
            let events = actions.filter(|one| matches!(&one.action, Action::Emit(e) if e.message.contains(annotation)));
            assert_eq!(events.count(), count, "{name}");
        }
    }

    #[test]
    fn family_without_a_source_range_gets_one_event() {
        struct Row<'a> {
            addresses: &'a [&'a str],
            ranges: &'a [&'a str],
            count: usize,
        }

        let both = ["10.0.0.1", "fd00::1"];
        for Row { addresses, ranges, count } in [
            Row { addresses: &both, ranges: &["192.0.2.0/24"], count: 1 },
            Row { addresses: &both, ranges: &["2001:db8::/32"], count: 1 },
            Row { addresses: &both[1..], ranges: &["192.0.2.0/24"], count: 1 },
            Row { addresses: &both[..1], ranges: &["192.0.2.0/24"], count: 0 },
            Row { addresses: &both, ranges: &["192.0.2.0/24", "2001:db8::/32"], count: 0 },
            Row { addresses: &both, ranges: &["192.0.2.0/24", "::/0"], count: 0 },
            Row { addresses: &both, ranges: &["0.0.0.0/0"], count: 0 },
        ] {
            let mut service = service("n/s").holds(addresses);
            service.families = service.addresses().map(ironlb_model::IpFamily::of).collect();
            service.family_policy = ironlb_model::FamilyPolicy::PreferDualStack;
            service.source_ranges = Some(ranges.iter().map(|range| range.parse().unwrap()).collect());
            let mut now = snapshot(&[eip("a", "10.0.0.1"), eip("b", "fd00::1")], &[service]);

            let actions = settle(&mut now, &mut memory(), seconds(0)).into_iter().flat_map(|step| step.actions);
            let is_warning =
                |action: &_| matches!(action, Action::Emit(e) if e.reason == Reason::SourceRangesIncomplete);
            assert_eq!(actions.filter(|one| is_warning(&one.action)).count(), count, "{addresses:?} {ranges:?}");
        }
    }

    #[test]
    fn node_ports_beside_an_allowlist_get_one_event_and_no_condition() {
        for (range, has_node_ports, count) in
            [("192.0.2.0/24", true, 1), ("192.0.2.0/24", false, 0), ("0.0.0.0/0", true, 0), ("2001:db8::/32", true, 1)]
        {
            let service = service("n/s").with(|s| {
                s.source_ranges = Some([range.parse().unwrap()].into());
                s.unrestricted_families =
                    (range != "192.0.2.0/24").then_some(ironlb_model::IpFamily::V4).into_iter().collect();
                s.has_node_ports = has_node_ports;
            });
            let (mut now, mut memory) = (snapshot(&[eip("a", "10.0.0.1")], &[service]), memory());

            let steps = [0, 60].map(|at| settle(&mut now, &mut memory, seconds(at))).concat();

            let events = warnings(&steps).filter(|event| event.reason == Reason::NodePortsBypassAllowlist);
            assert_eq!(events.count(), count, "{range} {has_node_ports}");
            assert!(!format!("{:?}", now.services).contains("bypass"));
        }
    }

    #[test]
    fn events_are_paced_and_repeated_before_they_expire() {
        struct Row {
            at: u64,
            count: usize,
            next: u64,
        }

        let services: Vec<Service> = (0..30).map(|n| plain(&format!("n/s{n}"))).collect();
        let (mut now, mut memory) = (snapshot(&[eip("a", "10.0.0.1").default_eip()], &services), memory());
        for Row { at, count, next } in [
            Row { at: 0, count: 20, next: 1 },
            Row { at: 1, count: 10, next: 3000 },
            Row { at: 2999, count: 0, next: 3000 },
            Row { at: 3000, count: 20, next: 3001 },
        ] {
            let (messages, wake) = told(&mut now, &mut memory, at);
            assert_eq!(messages.len(), count, "at {at}");
            assert_eq!(wake, Some(seconds(next)), "at {at}");
        }
    }
}
