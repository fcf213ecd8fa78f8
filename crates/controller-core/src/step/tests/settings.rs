//! A change of ironlb's settings takes no address from a Service. A change by its owner does.

use std::sync::Arc;

use ironlb_model::{FamilyPolicy, OptIn, Service, ServiceId, ServiceSelection, Settings, Snapshot};

use crate::Action;
use crate::testing::*;
use ironlb_model::ADDRESS_ASSIGNED;

fn right() -> Settings {
    Settings { load_balancer_class: "mine".to_owned(), service_selection: ServiceSelection::All }
}

fn wrong() -> Settings {
    Settings { service_selection: ServiceSelection::Annotated, ..Settings::default() }
}

fn plain(class: Option<&str>, opt_in: OptIn) -> Service {
    service("n/s").with(|s| (s.load_balancer_class, s.opt_in) = (class.map(str::to_owned), opt_in))
}

fn the_service(now: &mut Snapshot) -> &mut Service {
    Arc::make_mut(now.services.get_mut(&ServiceId::new("n", "s")).unwrap())
}

/// Starts a controller with these settings. Returns the reasons of its Events.
fn install(now: &mut Snapshot, settings: Settings) -> Vec<&'static str> {
    now.settings = settings;
    let actions = settle(now, &mut memory(), seconds(0)).into_iter().flat_map(|step| step.actions);
    actions
        .filter_map(|planned| if let Action::Emit(event) = planned.action { Some(event.reason) } else { None })
        .collect()
}

/// The Service has 10.0.0.5, which is not the lowest free address.
fn served(service: Service) -> Snapshot {
    let mut now =
        snapshot(&[eip("a", "10.0.0.1-10.0.0.9")], &[service.with(|s| s.past.record = record(&["10.0.0.5"]))]);
    install(&mut now, right());
    now
}

#[test]
fn service_keeps_its_address_and_says_that_it_is_not_selected() {
    let half = plain(None, OptIn::Absent).dual(FamilyPolicy::RequireDualStack);
    let of_class = [OptIn::Absent, OptIn::Ours, OptIn::Other].map(|opt_in| plain(Some("mine"), opt_in));
    for one in [plain(None, OptIn::Absent), half].into_iter().chain(of_class) {
        let mut now = served(one);
        let before = the_service(&mut now).clone();

        assert!(install(&mut now, wrong()).contains(&"NoLongerSelected"), "{before:?}");
        remove_marks(the_service(&mut now));
        install(&mut now, wrong());

        let kept = the_service(&mut now).clone();
        assert_eq!(kept.ingress, before.ingress);
        assert_eq!(kept.past.record.addresses, before.past.record.addresses);
        assert!(kept.shown_condition(ADDRESS_ASSIGNED).unwrap().message.contains("no longer select"));
        assert!(now.settings.serves(&kept.trimmed().unwrap()), "speakers announce it");

        install(&mut now, right());
        assert_eq!(the_service(&mut now).shown_condition(ADDRESS_ASSIGNED), before.shown_condition(ADDRESS_ASSIGNED));
    }
}

#[test]
fn opting_in_releases_no_address() {
    let mut now = served(plain(Some("mine"), OptIn::Absent));
    install(&mut now, wrong());
    the_service(&mut now).opt_in = OptIn::Ours;
    let before = the_service(&mut now).ingress.clone();
    install(&mut now, wrong());
    assert!(!before.is_empty());
    assert_eq!(the_service(&mut now).ingress, before);
}

#[test]
fn mistaken_opt_in_releases_no_address_until_the_owner_opts_out() {
    for before in [OptIn::Absent, OptIn::Ours, OptIn::OpenElb] {
        for after in [OptIn::Mistaken, OptIn::Ours, OptIn::OpenElb] {
            let mut now = served(plain(None, before));
            the_service(&mut now).opt_in = after;
            assert!(right().serves(&the_service(&mut now).clone().trimmed().unwrap()), "speakers announce it");
            let is_reported = install(&mut now, right()).contains(&"NoLongerSelected");
            assert_eq!(is_reported, after == OptIn::Mistaken);
            assert_eq!(
                the_service(&mut now).addresses().collect::<Vec<_>>(),
                ips(&["10.0.0.5"]),
                "{before:?} {after:?}"
            );

            the_service(&mut now).opt_in = OptIn::Other;
            install(&mut now, right());
            assert!(the_service(&mut now).ingress.is_empty(), "{before:?} {after:?}");
        }
    }
}

#[test]
fn mistaken_opt_in_keeps_what_a_backup_or_openelb_has_left() {
    let of_openelb = plain(None, OptIn::Mistaken).holds(&["10.0.0.5"]).with(|s| s.has_openelb_finalizer = true);
    for one in [plain(None, OptIn::Mistaken), of_openelb] {
        let mut now = served(one.clone());
        let after = the_service(&mut now);
        assert_eq!(after.ingress, one.ingress);
        assert_eq!(after.past.record, record(&["10.0.0.5"]));
    }
}

#[test]
fn owner_releases_the_address_of_a_service_that_is_not_selected() {
    for (class, before, after) in [
        (None, OptIn::Ours, OptIn::Absent),
        (None, OptIn::Absent, OptIn::Other),
        (Some("mine"), OptIn::Absent, OptIn::Other),
    ] {
        let mut now = served(plain(class, before));
        install(&mut now, wrong());
        // As `kubectl replace` does.
        remove_marks(the_service(&mut now));
        the_service(&mut now).opt_in = after;
        install(&mut now, wrong());
        let left = the_service(&mut now);
        assert!(left.ingress.is_empty(), "{left:?}");
        assert!(left.shown_conditions().is_empty(), "{left:?}");
    }
}

#[test]
fn without_proof_in_the_status_ironlb_neither_serves_nor_releases() {
    let recorded = || plain(None, OptIn::Absent).with(|s| s.past.record = record(&["10.0.0.5"]));
    for (what, one) in [
        ("a restored backup", recorded()),
        ("a forged record", recorded().holds(&["10.0.0.5"])),
        ("a cleared status", with_reason(recorded(), "Assigned", 1)),
        ("of OpenELB 0.5", plain(None, OptIn::Absent).holds(&["10.0.0.5"]).with(|s| s.has_openelb_finalizer = true)),
    ] {
        let mut now = snapshot(&[eip("a", "10.0.0.1-10.0.0.9")], std::slice::from_ref(&one));

        install(&mut now, wrong());

        let after = the_service(&mut now).clone();
        assert_eq!(after.ingress, one.ingress, "{what}");
        assert_eq!(after.past.record, one.past.record, "{what}");
        assert_eq!(after.shown_conditions().len(), 0, "{what}");
        assert!(!now.settings.serves(&after), "{what}");

        install(&mut now, right());
        assert_eq!(the_service(&mut now).addresses().collect::<Vec<_>>(), ips(&["10.0.0.5"]), "{what}");
    }
}
