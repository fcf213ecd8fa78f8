//! The user corrects the range of an Eip: which Services move, and the command for those that stay.

use std::sync::Arc;

use ironlb_ipam::{Overlay, plan};
use ironlb_model::{
    ADDRESS_ASSIGNED, Announcement, Condition, ConflictDetection, Eip, FamilyPolicy, InterfaceChoice, IpFamily, Issue,
    IssueReason, ObjectRef, Prefix, Request, RequestSource, Service, ServiceId, Sharing, Snapshot, SpeakerReport,
};

use crate::testing::*;
use crate::{Action, step};

const WRONG: &str = "192.0.2.10-192.0.2.19, 2001:db8::10-2001:db8::19";
const RIGHT: &str = "10.0.0.10-10.0.0.19, fd00::10-fd00::19";
const OLD: &str = "192.0.2.10";
const NEW: &str = "10.0.0.10";

/// One node, one Eip, and Services in namespace `n`.
struct Site(Snapshot);

impl Site {
    /// The Services have announced addresses of this range.
    fn new(range: &str, services: &[Service]) -> Self {
        let mut site = Self(snapshot(&[eip("pool", range)], services));
        add_node(&mut site.0, "n1", "10.0.0.1", &[("eth0", &["10.0.0.1/24", "fd00::1/64"])]);
        site.reconcile();
        for one in services {
            remove_address_marks(site.service(&one.id.name));
        }
        site
    }

    /// Services `a` and `b` share `OLD`. The controller has not seen the corrected range yet.
    fn corrected() -> Self {
        let mut site = Self::new(WRONG, &[service("n/a").key("k"), service("n/b").key("k").ports(&[443])]);
        site.set_range(RIGHT);
        site
    }

    /// Runs new controllers, so that nothing depends on their memory. Returns the messages of the Events.
    fn reconcile(&mut self) -> Vec<String> {
        let mut messages = Vec::new();
        // A controller writes the status of an Eip only once a second.
        for _ in 0..2 {
            let mut memory = memory();
            let steps = [0, 30].map(|at| settle(&mut self.0, &mut memory, seconds(at)));
            for planned in steps.into_iter().flatten().flat_map(|step| step.actions) {
                if let Action::Emit(event) = planned.action {
                    messages.push(event.message);
                }
            }
        }
        messages
    }

    fn set_range(&mut self, range: &str) {
        let edited = eip("pool", range);
        self.eip().span = edited.span;
        self.eip().pool = edited.pool;
        self.eip().status.has_outdated_conditions = true;
    }

    fn exclude(&mut self, address: &str) {
        *self.eip() = self.eip().clone().exclude(address);
    }

    fn add_eip(&mut self, name: &str, range: &str) {
        self.0.eips.insert(name.into(), Arc::new(eip(name, range)));
    }

    fn add_issue(&mut self, eip: &str, reason: IssueReason) {
        let object = ObjectRef::Eip(eip.into());
        self.0.issues.push(Issue { object, field: String::new(), reason, message: String::new() });
    }

    fn eip(&mut self) -> &mut Eip {
        Arc::make_mut(self.0.eips.get_mut(&"pool".into()).unwrap())
    }

    fn report(&mut self, node: &str) -> &mut SpeakerReport {
        Arc::make_mut(self.0.speakers.get_mut(&node.into()).unwrap())
    }

    fn service(&mut self, name: &str) -> &mut Service {
        Arc::make_mut(self.0.services.get_mut(&ServiceId::new("n", name)).unwrap())
    }

    fn addresses(&self) -> Vec<String> {
        self.0.services.values().flat_map(|one| one.addresses()).map(|address| address.to_string()).collect()
    }

    fn condition(&self, name: &str) -> &Condition {
        self.0.services[&ServiceId::new("n", name)].shown_condition(ADDRESS_ASSIGNED).unwrap()
    }

    fn command(&self, name: &str) -> &str {
        self.condition(name).message.split('`').nth(1).expect("a command")
    }

    fn run_command(&mut self, name: &str) {
        let (_, value) = self.command(name).rsplit_once('=').unwrap();
        self.service(name).requested = value.split(',').map(ip).collect();
    }
}

type Change = fn(&mut Site);

#[test]
fn corrected_range_moves_services_together_with_an_event() {
    let rows: [(&str, Change); 8] = [
        ("nothing else", |_| {}),
        ("the Eip does not list the address yet", |site| site.eip().status.used.clear()),
        ("kubectl replace", |site| remove_marks(site.service("a"))),
        ("one address is enough", |site| site.set_range(NEW)),
        ("a quota of one", |site| site.eip().addresses_per_namespace = Some(1)),
        ("another Eip comes first", |site| site.add_eip("better", "10.0.0.50")),
        ("another Eip is invalid", |site| site.add_issue("other", IssueReason::InvalidField)),
        ("an ignored field", |site| site.add_issue("pool", IssueReason::Ignored)),
    ];
    for (name, change) in rows {
        let mut site = Site::corrected();
        change(&mut site);
        let events = site.reconcile();
        assert_eq!(site.addresses(), [NEW, NEW], "{name}");
        assert_eq!(events.iter().filter(|event| event.contains("was corrected")).count(), 2, "{name}");
    }
}

#[test]
fn any_doubt_keeps_the_address_also_after_it_has_ended() {
    fn node_on_old_subnet(site: &mut Site, is_current: bool) {
        add_node(&mut site.0, "n2", "192.0.2.2", &[("eth0", &["192.0.2.2/24"])]);
        site.report("n2").ready = is_current;
    }
    fn truncated_report(site: &mut Site) {
        let interfaces = &mut site.report("n1").interfaces;
        *interfaces = vec![interfaces[0].clone(); SpeakerReport::MAX_INTERFACES];
    }
    fn only_label_names_the_eip(site: &mut Site) {
        site.eip().status.used.clear();
        site.eip().status.first_ip = Some("192.0.2.15".to_owned());
    }
    fn truncated_subnets(site: &mut Site) {
        let further = (1..).map(|number| format!("10.0.{number}.1/24").parse::<Prefix>().unwrap());
        let prefixes = &mut site.report("n1").interfaces[0].prefixes;
        prefixes.extend(further.take(SpeakerReport::KEPT_PREFIXES - prefixes.len()));
    }
    fn only_allocates(site: &mut Site) {
        site.eip().announcement = Announcement::Bgp;
        site.eip().bgp_enabled = Some(false);
    }
    fn ignored_request(site: &mut Site) {
        let (source, _) = Request::Addresses.annotations().next().unwrap();
        site.service("b").details.get_or_insert_default().ignored = Some((source, [ip("10.0.0.15")].into()));
    }
    let rows: [(&str, Change); 29] = [
        ("one sharer lists the address", |site| site.service("b").external_ips = ips(&[OLD])),
        ("one sharer requests the address", |site| site.service("b").requested = ips(&[OLD])),
        ("one sharer has a request that fails", |site| site.service("b").requested = ips(&["203.0.113.1"])),
        ("one sharer has an ignored request", ignored_request),
        ("one sharer has an unreadable request", |site| site.service("b").requested_unreadable = Some("x".to_owned())),
        ("OpenELB also serves the Services", |site| site.0.late_openelb = vec!["DaemonSet openelb".to_owned()]),
        ("the sharers may not share again", |site| site.eip().sharing = Sharing::Never),
        ("another Eip has the address", |site| site.add_eip("other", OLD)),
        ("BGP", |site| site.eip().announcement = Announcement::Bgp),
        ("no protocol", only_allocates),
        ("both protocols", |site| site.eip().bgp_enabled = Some(true)),
        ("a gateway", |site| site.eip().gateways = ips(&["10.0.0.254"])),
        ("an interface", |site| site.eip().interface = InterfaceChoice::Named("eth0".into())),
        ("a list of interfaces", |site| site.eip().interfaces = vec!["eth0".into()]),
        ("an invalid Eip", |site| site.add_issue("pool", IssueReason::InvalidField)),
        ("the Eip never had the address", only_label_names_the_eip),
        ("a disabled Eip", |site| site.eip().disabled = true),
        ("an Eip that is being deleted", |site| site.eip().deleting = true),
        ("an Eip that was created again", |site| site.add_eip("pool", RIGHT)),
        ("a range that is partly outside", |site| site.set_range("10.0.0.10-10.0.1.10")),
        ("no address of the family", |site| site.set_range("fd00::10")),
        ("no quota", |site| site.eip().addresses_per_namespace = Some(0)),
        ("all is reserved for one sharer", |site| *site.eip() = site.eip().clone().reserve(RIGHT, for_service("n/a"))),
        ("a node on the old subnet", |site| node_on_old_subnet(site, true)),
        ("an expired report of the old subnet", |site| node_on_old_subnet(site, false)),
        ("only an expired report", |site| site.report("n1").ready = false),
        ("no report", |site| site.0.speakers.clear()),
        ("a truncated list of subnets", truncated_subnets),
        ("a truncated report", truncated_report),
    ];
    for (name, change) in rows {
        let mut site = Site::corrected();
        change(&mut site);
        site.reconcile();
        assert_eq!(site.addresses(), [OLD, OLD], "{name}");

        // Only the statuses remain, as after `kubectl replace` of the Services.
        let mut later = Site::corrected();
        later.eip().status = site.eip().status.clone();
        for service in ["a", "b"] {
            later.service(service).set_conditions(site.service(service).shown_conditions().to_vec());
            remove_marks(later.service(service));
        }
        later.reconcile();
        assert_eq!(later.addresses(), [OLD, OLD], "after: {name}");
    }
}

#[test]
fn split_of_an_eip_moves_no_service() {
    let (mut site, mut memory) = (Site::corrected(), memory());
    let steps = settle(&mut site.0, &mut memory, seconds(0));
    assert!(steps.last().unwrap().next_wake.is_some_and(|at| at <= seconds(30)));
    settle(&mut site.0, &mut memory, seconds(15));

    site.add_eip("routed", WRONG);
    for at in [16, 60] {
        settle(&mut site.0, &mut memory, seconds(at));
    }
    assert_eq!(site.addresses(), [OLD, OLD]);
    assert!(site.condition("a").message.contains("from Eip routed"));
}

#[test]
fn new_service_takes_no_address_from_one_that_waits_for_its_move() {
    let mut site = Site::corrected();
    site.set_range(NEW);
    site.0.services.insert(ServiceId::new("n", "c"), service("n/c").into());
    site.reconcile();
    assert_eq!(site.addresses(), [NEW, NEW]);
}

#[test]
fn sharer_follows_after_a_failed_write() {
    for failed in ["a", "b"] {
        let mut site = Site::corrected();
        let before = site.service(failed).clone();
        let mut memory = memory();
        settle(&mut site.0, &mut memory, seconds(0));
        site.0 = carried_out(&site.0, &step(&site.0, &mut memory, seconds(30)), &mut memory, seconds(30));
        assert_eq!(site.addresses(), [NEW, NEW]);
        *site.service(failed) = before;
        site.reconcile();
        assert_eq!(site.addresses(), [NEW, NEW], "{failed}");
    }
}

#[test]
fn sharer_waits_for_a_decision_in_flight() {
    let mut site = Site::corrected();
    let mut memory = memory();
    site.report("n1").ready = false;
    let stays = step(&site.0, &mut memory, seconds(0));
    memory.on_written(seconds(0), stays.actions[0].id, not_sent());

    site.report("n1").ready = true;
    assert!(service_patches(&step(&site.0, &mut memory, seconds(1))).is_empty());
}

#[test]
fn move_that_is_due_waits_for_a_write_in_flight() {
    let site = Site::corrected();
    let due = Overlay { settled: [ip(OLD)].into(), ..Overlay::default() };
    let in_flight = Overlay { written: [(ServiceId::new("n", "a"), ips(&[OLD]))].into(), ..due.clone() };

    assert_eq!(vips(&plan(&site.0, &due), "n/b"), [ip(NEW)]);
    assert_eq!(vips(&plan(&site.0, &in_flight), "n/b"), [ip(OLD)]);
}

#[test]
fn sharer_follows_a_move_in_flight() {
    let written = [(ServiceId::new("n", "a"), ips(&[NEW]))].into();

    let plan = plan(&Site::corrected().0, &Overlay { settled: [ip(OLD)].into(), written, ..Overlay::default() });

    assert_eq!(vips(&plan, "n/b"), [ip(NEW)]);
}

#[test]
fn service_with_two_addresses_of_a_family_stays() {
    let both = [OLD, "192.0.2.11"];
    let mut site = Site::new(WRONG, &[service("n/a").holds(&both)]);

    site.set_range(RIGHT);
    site.reconcile();

    assert_eq!(site.addresses(), both);
}

#[test]
fn service_that_names_the_eip_during_the_correction_gets_only_one_address() {
    let mut site = Site::new(WRONG, &[service("n/a")]);
    site.set_range(RIGHT);
    site.eip().status.used.clear();
    site.service("a").wanted_eip = Some("pool".into());

    let plan = plan(&site.0, &Overlay { settled: [ip(OLD)].into(), ..Overlay::default() });

    assert_eq!(vips(&plan, "n/a"), [ip(NEW)]);
}

#[test]
fn sharer_that_leaves_the_family_gets_no_corrected_address_of_that_family() {
    let mut site = Site::corrected();
    site.service("b").families = [IpFamily::V6].into();

    let plan = plan(&site.0, &Overlay { settled: [ip(OLD)].into(), ..Overlay::default() });

    assert_eq!(vips(&plan, "n/b"), ips(&["fd00::10"]));
}

#[test]
fn only_the_corrected_families_move() {
    for (name, range, ipv6) in [("both", WRONG, "fd00::10"), ("only IPv4", "192.0.2.10, fd00::15", "fd00::15")] {
        let mut site = Site::new(range, &[service("n/a").dual(FamilyPolicy::RequireDualStack)]);
        site.set_range(RIGHT);
        site.reconcile();
        let mut addresses = site.addresses();
        addresses.sort();
        assert_eq!(addresses, [NEW, ipv6], "{name}");
    }
}

#[test]
fn service_without_room_stays_until_the_user_moves_it() {
    let mut site = Site::new(WRONG, &[service("n/a"), service("n/b")]);
    site.set_range(NEW);
    site.reconcile();
    assert!(site.command("b").ends_with("=ADDRESS"));

    site.set_range(RIGHT);
    site.reconcile();
    assert_eq!(site.addresses(), [NEW, "192.0.2.11"]);
    assert_eq!(site.command("b"), "kubectl -n n annotate --overwrite service b ironlb.io/addresses=10.0.0.19");
}

#[test]
fn commands_move_all_services_at_once() {
    fn conflicts(site: &mut Site, detection: ConflictDetection) {
        site.eip().conflict_detection = detection;
        report_conflicts(&mut site.0, "n1", &[(NEW, 1, 0), ("10.0.0.11", 1, 0), ("10.0.0.19", 1, 0)]);
    }
    const OTHER: &str = "10.0.0.20-10.0.0.29, fd00::20-fd00::29";
    let rows: [(&str, Change, &str); 5] = [
        ("another range", |site| site.set_range(OTHER), "AddressNotInEip"),
        ("a new Eip", |site| site.add_eip("pool", OTHER), "AddressNotInEip"),
        ("excluded", |site| site.exclude("10.0.0.10-10.0.0.11"), "AddressNotInEip"),
        ("a conflict", |site| conflicts(site, ConflictDetection::Enforce), "AddressConflict"),
        ("a conflict that only warns", |site| conflicts(site, ConflictDetection::Warn), "AddressConflict"),
    ];
    let dual = service("n/c").dual(FamilyPolicy::RequireDualStack);
    let services = [service("n/a").key("k"), service("n/b").key("k").ports(&[443]), dual];
    for (name, change, reason) in rows {
        let mut site = Site::new(RIGHT, &services);
        let before = site.addresses();
        change(&mut site);
        site.reconcile();
        assert_eq!(site.addresses(), before, "{name}");

        for service in ["a", "b", "c"] {
            assert_eq!(site.condition(service).reason, reason, "{name}");
            site.run_command(service);
        }
        site.reconcile();
        let reasons = ["a", "b", "c"].map(|service| site.condition(service).reason.as_str());
        assert_eq!(reasons, ["Assigned", "Shared", "Assigned"], "{name}");
    }
}

#[test]
fn command_changes_the_present_request() {
    let dual = service("n/a").dual(FamilyPolicy::RequireDualStack).requested(&[NEW, "fd00::12"]);
    let in_spec = service("n/a").requested(&[NEW]).with(|s| s.request_source = Some(RequestSource::LoadBalancerIp));
    for (service, end) in [(dual, "=10.0.0.19,fd00::12"), (in_spec, r#"'{"spec":{"loadBalancerIP":"10.0.0.19"}}'"#)] {
        let mut site = Site::new(RIGHT, &[service]);
        site.exclude(NEW);
        site.reconcile();
        assert!(site.command("a").ends_with(end), "{}", site.command("a"));
    }
}

#[test]
fn new_service_and_write_in_flight_change_no_command() {
    let mut site = Site::new(RIGHT, &[service("n/a"), service("n/b")]);
    site.set_range("10.0.0.20-10.0.0.29");
    site.reconcile();

    remove_marks(site.service("a"));
    site.0.services.insert(ServiceId::new("n", "c"), Arc::new(service("n/c")));
    let mut memory = memory();
    for _ in 0..2 {
        assert!(!service_patches(&step(&site.0, &mut memory, seconds(0))).contains_key("n/b"));
    }
}

#[test]
fn conflict_ends_at_once_when_one_side_has_left() {
    fn service_leaves(site: &mut Site) {
        site.run_command("a");
        site.exclude(NEW);
    }
    let rows: [(&str, Change); 2] =
        [("the host", |site| report_conflicts(&mut site.0, "n1", &[])), ("the Service", service_leaves)];
    for (name, change) in rows {
        let mut site = Site::new(RIGHT, &[service("n/a").requested(&[NEW])]);
        let mut memory = memory();
        report_conflicts(&mut site.0, "n1", &[(NEW, 1, 0)]);
        settle(&mut site.0, &mut memory, seconds(0));
        assert_eq!(site.condition("a").reason, "AddressConflict");

        change(&mut site);
        for at in [2, 4] {
            settle(&mut site.0, &mut memory, seconds(at));
        }
        assert_eq!(site.condition("a").reason, "Assigned", "{name}");
        assert!(site.eip().status.conditions.iter().all(|shown| shown.kind != "AddressConflict"), "{name}");
    }
}
