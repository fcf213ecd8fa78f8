mod advice;

use std::collections::BTreeSet;

use ironlb_model::{OtherLoadBalancer, Product};

use ironlb_model::Transport;

use super::*;
use crate::testing::{ip, service, variant};

fn all_reasons() -> Vec<RefusalCause> {
    all_reasons_for(&service("shop/reader"))
}

/// Every reason, with the message for the owner of this Service.
fn all_reasons_for(reader: &Service) -> Vec<RefusalCause> {
    let eip = || EipName::from("pool");
    let address = ip("10.0.0.1");
    let by = || OtherService::new(ServiceId::new("shop", "web"), reader);
    let family = IpFamily::V6;
    let port = Some(Port { transport: Transport::Tcp, number: 80 });
    vec![
        RefusalCause::NoEip { family },
        RefusalCause::NoEipForProtocol { protocol: Announcement::Layer2, family },
        RefusalCause::EipNotFound { eip: eip() },
        RefusalCause::WaitingForEip { address },
        RefusalCause::EipDeleting { eip: eip() },
        RefusalCause::EipDisabled { eip: eip() },
        RefusalCause::EipUnreadable { eip: eip() },
        RefusalCause::EipNotForService { eip: eip() },
        RefusalCause::EipInOverlap { eip: eip(), first: "first".into() },
        RefusalCause::EipFull {
            eips: vec![eip()],
            used: 3,
            total: 3,
            reserved: 0,
            in_conflict: false,
            floating: false,
            reporters: vec![],
            not_shared: None,
        },
        RefusalCause::EipFull {
            eips: vec![eip()],
            used: 3,
            total: 3,
            reserved: 2,
            in_conflict: true,
            floating: true,
            reporters: vec!["n1".into()],
            not_shared: Some(Box::new(NotShared::Limited { eip: eip(), sharing: Sharing::Namespace })),
        },
        RefusalCause::QuotaExceeded { eip: eip(), namespace: "shop".into(), used: 2, limit: 2 },
        RefusalCause::Reserved { address, eip: eip(), index: 0 },
        RefusalCause::HeldAgainstReservation { address, eip: eip(), index: 3 },
        RefusalCause::HeldInOtherEip { address, eip: Some(eip()), named: "old".into() },
        RefusalCause::WrongFamily { eip: eip(), family },
        RefusalCause::SecondFamilyRuledOut { family, first: address, eip: Some((eip(), OtherStep::NotDefault)) },
        RefusalCause::RequestUnreadable { problem: "\"10.0.0.300\" is not an IP address".to_owned() },
        RefusalCause::RequestWrongFamily { address },
        RefusalCause::RequestOutsideEip { address, eip: eip() },
        RefusalCause::RequestOutsideEveryEip { address },
        RefusalCause::RequestExcluded { address, eip: eip() },
        RefusalCause::RequestInOverlap { address, eip: eip(), first: "first".into() },
        RefusalCause::InConflict { address, eip: eip(), mac: MacAddr([2, 0, 0, 0, 0, 1]), node: "n1".into() },
        RefusalCause::RequestsSwapped { address, held: ip("10.0.0.2"), by: by() },
        RefusalCause::RequestTaken { address, by: by(), port },
        RefusalCause::RequestTaken { address, by: by(), port: None },
        RefusalCause::SharingForbidden { address, by: by(), sharing: Sharing::Never },
        RefusalCause::SharingForbidden { address, by: by(), sharing: Sharing::Namespace },
        RefusalCause::SharingNotRequested { address, by: by() },
        RefusalCause::SharingWouldMoveOwner { address, by: by() },
        RefusalCause::InfrastructureAddress { address, by: User::Node("n1".into()) },
        RefusalCause::HeldInUse { address, by: User::Router("tor".to_owned()) },
        RefusalCause::HeldByOther { address, by: None, uncovered: Vec::new() },
        RefusalCause::OpenElbRunning { what: vec!["Deployment openelb-system/openelb-controller".to_owned()] },
        RefusalCause::OtherLoadBalancer {
            other: OtherLoadBalancer {
                product: Product::MetalLb,
                object: "DaemonSet metallb-system/speaker".to_owned(),
                serves_classless: true,
            },
            class: "ironlb.io/ironlb".to_owned(),
        },
        RefusalCause::OpenElbAfterTakeOver { what: vec!["DaemonSet openelb-system/openelb-speaker".to_owned()] },
        RefusalCause::StatusContended { by: None },
        RefusalCause::StatusContended { by: Some("other-lb".to_owned()) },
        RefusalCause::NoLongerSelected { class: None, opt_in: OptIn::Absent },
        RefusalCause::NoLongerSelected { class: None, opt_in: OptIn::Mistaken },
        RefusalCause::PoolMissing { address },
        RefusalCause::PausedAfterConflicts { family: IpFamily::V4, last: Some(ip("10.0.0.1")) },
        RefusalCause::HeldAgainstSelectors { address, eip: eip() },
        RefusalCause::HeldExcluded { address, eip: eip() },
        RefusalCause::HeldInConflict { address, mac: MacAddr([2, 0, 0, 0, 0, 1]) },
        RefusalCause::HeldByOlderRule { address, requested: ip("10.0.0.2") },
        RefusalCause::HeldOutsideEip { address, eip: eip() },
        RefusalCause::SharedClash { address, with: by(), port },
        RefusalCause::SharedClash { address, with: by(), port: None },
        RefusalCause::SharedByOlderRule { address, with: by() },
        RefusalCause::VipInExternalIps { address, by: by() },
        RefusalCause::ExternalIpTaken { address, by: by() },
        RefusalCause::ExternalIpNotAnnounced { address, eip: eip() },
        RefusalCause::ExternalIpWithSourceRanges { address },
        RefusalCause::CalicoRequest { address },
        RefusalCause::UnservedWithoutEip { addresses: vec![address] },
        RefusalCause::UnservedOverLimit { addresses: vec![address] },
        RefusalCause::NoRoomForFamily { family },
        RefusalCause::EipForOtherNamespaces { eip: eip() },
        RefusalCause::FamilyClosed { family },
        RefusalCause::RangesOnlyInAnnotation,
        RefusalCause::RequestIgnored { by: RequestSource::Annotation(0), requested: vec![address] },
        RefusalCause::RequestsDisagree { counts: RequestSource::Annotation(0), ignored: RequestSource::LoadBalancerIp },
        RefusalCause::SecondFamilyMissing {
            family,
            because: Box::new(RefusalCause::WrongFamily { eip: eip(), family }),
        },
    ]
}

#[test]
fn each_cause_says_what_to_do() {
    let all = all_reasons();
    assert_eq!(BTreeSet::from_iter(all.iter().map(variant)), BTreeSet::from_iter(advice::CAUSES.iter().copied()));
    for cause in &all {
        let (name, text) = (variant(cause), cause.message(&service("shop/reader")));
        assert_ne!(cause.reason().severity(), ironlb_model::Severity::Info, "{name}");
        // The text says what is wrong, and then what to do.
        assert!(text.len() > 40, "{name}: {text}");
        assert!(text.contains([';', ':', ',']), "{name}: {text}");
        assert!(!text.ends_with('.'), "{name}: {text}");
        assert!(!text.contains("  "), "{name}: {text}");
    }
}

#[test]
fn no_message_has_details_of_services_in_another_namespace() {
    let (own, other_tenant) = (service("shop/reader"), service("elsewhere/reader"));
    let web = ServiceId::new("shop", "web");
    for (to_own, to_other_tenant) in all_reasons_for(&own).iter().zip(all_reasons_for(&other_tenant)) {
        let text = to_other_tenant.message(&other_tenant);
        let has_details = ["shop/web", "port 80"].iter().any(|detail| text.contains(detail));
        assert!(!has_details, "{text}");
        // `unnamed` has the name for users who may read the whole cluster.
        let names_it = to_own.message(&own).contains("Service shop/web");
        assert_eq!(to_own.unnamed(), None, "{text}");
        assert_eq!(to_other_tenant.unnamed().map(|(other, _)| other), names_it.then_some(&web), "{text}");
    }
}

#[test]
fn taken_address_is_promised_once_it_is_free_unless_two_services_wait_for_each_other() {
    for cause in all_reasons().iter().filter(|cause| cause.reason() == Reason::AddressTaken) {
        let text = cause.message(&service("shop/reader"));
        let before_sharing = text.split("to share").next().unwrap();

        let is_swap = matches!(cause, RefusalCause::RequestsSwapped { .. });
        assert_eq!(before_sharing.contains("once it is free"), !is_swap, "{text}");
    }
}
