use std::collections::BTreeSet;

use ironlb_model::{OtherLoadBalancer, Product};

use super::*;
use crate::testing::{ip, service, variant};

/// Each variant has a number. The compiler demands a number for a new variant.
fn number(reason: &Cause) -> usize {
    match reason {
        Cause::NoEip { .. } => 0,
        Cause::NoEipForProtocol { .. } => 1,
        Cause::EipNotFound { .. } => 2,
        Cause::EipDeleting { .. } => 3,
        Cause::EipDisabled { .. } => 4,
        Cause::EipUnreadable { .. } => 5,
        Cause::EipNotForService { .. } => 6,
        Cause::EipInOverlap { .. } => 7,
        Cause::EipFull { .. } => 8,
        Cause::WrongFamily { .. } => 9,
        Cause::RequestUnreadable { .. } => 10,
        Cause::RequestWrongFamily { .. } => 11,
        Cause::RequestOutsideEip { .. } => 12,
        Cause::RequestOutsideEveryEip { .. } => 13,
        Cause::RequestExcluded { .. } => 14,
        Cause::RequestInOverlap { .. } => 15,
        Cause::RequestTaken { .. } => 16,
        Cause::SharingForbidden { .. } => 17,
        Cause::SharingWouldMoveOwner { .. } => 18,
        Cause::HeldByOther { .. } => 19,
        Cause::OpenElbRunning { .. } => 20,
        Cause::OpenElbAfterTakeOver { .. } => 38,
        Cause::StatusContended { .. } => 21,
        Cause::PoolMissing { .. } => 22,
        Cause::HeldOutsideEip { .. } => 23,
        Cause::VipInExternalIps { .. } => 39,
        Cause::ExternalIpTaken { .. } => 40,
        Cause::ExternalIpNotAnnounced { .. } => 41,
        Cause::SharedClash { .. } => 24,
        Cause::SecondFamilyMissing { .. } => 25,
        Cause::QuotaExceeded { .. } => 26,
        Cause::Reserved { .. } => 27,
        Cause::HeldAgainstReservation { .. } => 29,
        Cause::HeldByOlderRule { .. } => 30,
        Cause::InConflict { .. } => 31,
        Cause::InfrastructureAddress { .. } => 32,
        Cause::HeldInUse { .. } => 33,
        Cause::SharingNotRequested { .. } => 34,
        Cause::HeldInOtherEip { .. } => 35,
        Cause::SharedByOlderRule { .. } => 36,
        Cause::OtherLoadBalancer { .. } => 37,
        Cause::WaitingForEip { .. } => 42,
        Cause::RequestIgnored { .. } => 43,
        Cause::RequestsDisagree { .. } => 44,
        Cause::NoLongerSelected { .. } => 28,
    }
}

const COUNT: usize = 45;

fn all_reasons() -> Vec<Cause> {
    all_reasons_for(&service("shop/reader"))
}

/// Every reason, with the message for the owner of this Service.
fn all_reasons_for(reader: &Service) -> Vec<Cause> {
    let eip = || EipName::from("pool");
    let address = ip("10.0.0.1");
    let by = || OtherService::new(ServiceId::new("shop", "web"), reader);
    let family = IpFamily::V6;
    let port = Some(Port { transport: Transport::Tcp, number: 80 });
    vec![
        Cause::NoEip { family },
        Cause::NoEipForProtocol { protocol: Announcement::Layer2, family },
        Cause::EipNotFound { eip: eip() },
        Cause::WaitingForEip { address },
        Cause::EipDeleting { eip: eip() },
        Cause::EipDisabled { eip: eip() },
        Cause::EipUnreadable { eip: eip() },
        Cause::EipNotForService { eip: eip() },
        Cause::EipInOverlap { eip: eip(), first: "first".into() },
        Cause::EipFull { eips: vec![eip()], used: 3, total: 3, reserved: 0, in_conflict: false, reporters: vec![] },
        Cause::EipFull {
            eips: vec![eip()],
            used: 3,
            total: 3,
            reserved: 2,
            in_conflict: true,
            reporters: vec!["n1".into()],
        },
        Cause::QuotaExceeded { eip: eip(), namespace: "shop".into(), used: 2, limit: 2 },
        Cause::Reserved { address, eip: eip(), index: 0 },
        Cause::HeldAgainstReservation { address, eip: eip(), index: 3 },
        Cause::HeldInOtherEip { address, eip: Some(eip()), named: "old".into() },
        Cause::WrongFamily { eip: eip(), family },
        Cause::RequestUnreadable { text: "10.0.0.300".to_owned() },
        Cause::RequestWrongFamily { address },
        Cause::RequestOutsideEip { address, eip: eip() },
        Cause::RequestOutsideEveryEip { address },
        Cause::RequestExcluded { address, eip: eip() },
        Cause::RequestInOverlap { address, eip: eip(), first: "first".into() },
        Cause::InConflict { address, eip: eip(), mac: MacAddr([2, 0, 0, 0, 0, 1]), node: "n1".into() },
        Cause::RequestTaken { address, by: by(), port },
        Cause::RequestTaken { address, by: by(), port: None },
        Cause::SharingForbidden { address, by: by(), sharing: Sharing::Never },
        Cause::SharingForbidden { address, by: by(), sharing: Sharing::Namespace },
        Cause::SharingNotRequested { address, by: by() },
        Cause::SharingWouldMoveOwner { address, by: by() },
        Cause::InfrastructureAddress { address, by: User::Node("n1".into()) },
        Cause::HeldInUse { address, by: User::Router("tor".to_owned()) },
        Cause::HeldByOther { service: reader.id.clone(), address, by: None },
        Cause::OpenElbRunning { what: vec!["Deployment openelb-system/openelb-controller".to_owned()] },
        Cause::OtherLoadBalancer {
            other: OtherLoadBalancer {
                product: Product::MetalLb,
                object: "DaemonSet metallb-system/speaker".to_owned(),
                serves_classless: true,
            },
            class: "ironlb.io/ironlb".to_owned(),
        },
        Cause::OpenElbAfterTakeOver { what: vec!["DaemonSet openelb-system/openelb-speaker".to_owned()] },
        Cause::StatusContended { by: None },
        Cause::StatusContended { by: Some("other-lb".to_owned()) },
        Cause::NoLongerSelected { class: None, opt_in: OptIn::Absent },
        Cause::NoLongerSelected { class: None, opt_in: OptIn::Mistaken },
        Cause::PoolMissing { address },
        Cause::HeldByOlderRule { address, requested: ip("10.0.0.2") },
        Cause::HeldOutsideEip { address, eip: eip() },
        Cause::SharedClash { address, with: by(), port },
        Cause::SharedClash { address, with: by(), port: None },
        Cause::SharedByOlderRule { address, with: by() },
        Cause::VipInExternalIps { address, by: by() },
        Cause::ExternalIpTaken { address, by: by() },
        Cause::ExternalIpNotAnnounced { address, eip: eip() },
        Cause::RequestIgnored { by: RequestSource::Annotation(0), requested: vec![address] },
        Cause::RequestsDisagree { counts: RequestSource::Annotation(0), ignored: RequestSource::LoadBalancerIp },
        Cause::SecondFamilyMissing { family, because: Box::new(Cause::WrongFamily { eip: eip(), family }) },
    ]
}

#[test]
fn each_cause_says_what_to_do() {
    let all = all_reasons();
    assert_eq!(all.iter().map(number).collect::<BTreeSet<_>>(), (0..COUNT).collect());
    for cause in &all {
        let (name, text) = (variant(cause), cause.to_string());
        assert_ne!(cause.reason().severity(), ironlb_model::Severity::Info, "{name}");
        // The text says what is wrong, and then what to do.
        assert!(text.len() > 40 && text.contains([';', ':', ',']) && !text.ends_with('.'), "{name}: {text}");
        assert!(!text.contains("  "), "{name}: {text}");
    }
}

#[test]
fn no_message_has_details_of_services_in_another_namespace() {
    let (own, other_tenant) = (service("shop/reader"), service("elsewhere/reader"));
    let web = ServiceId::new("shop", "web");
    for (to_own, to_other_tenant) in all_reasons_for(&own).iter().zip(all_reasons_for(&other_tenant)) {
        let text = to_other_tenant.to_string();
        let has_details = ["shop/web", "port 80"].iter().any(|detail| text.contains(detail));
        assert!(!has_details, "{text}");
        // `unnamed` has the name for users who may read the whole cluster.
        let names_it = to_own.to_string().contains("Service shop/web");
        assert_eq!((to_own.unnamed(), to_other_tenant.unnamed()), (None, Some(&web).filter(|_| names_it)), "{text}");
    }
}
