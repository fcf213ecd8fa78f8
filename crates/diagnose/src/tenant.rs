//! The findings that only the owner of a Service can fix. `ironlb status --wait` does not wait for them.

use ironlb_model::{Reason, Service, Snapshot};

use crate::finding::ObjectFinding;

/// True if the finding is about a Service without ready pods, or about one that has never had an address because of
/// its own request or its quota.
#[must_use]
pub fn is_up_to_tenant(finding: &ObjectFinding, snapshot: &Snapshot) -> bool {
    let Some(service) = finding.subject.service().and_then(|id| snapshot.services.get(id)) else { return false };
    let never_had_address =
        service.ingress.is_empty() && service.past.record.is_empty() && !service.past.trusted.was_served;
    finding.reason == Reason::NoEndpoints || (never_had_address && follows_from_request(finding.reason, service))
}

fn follows_from_request(reason: Reason, service: &Service) -> bool {
    let names_address = !service.requested.is_empty();
    match reason {
        Reason::AddressReserved
        | Reason::AddressTaken
        | Reason::EipNotFound
        | Reason::ExternalIpConflict
        | Reason::InvalidField
        | Reason::NotServed
        | Reason::QuotaExceeded
        | Reason::RequestedAddressNotInEip
        | Reason::SourceRangesIncomplete => true,
        Reason::AddressConflict | Reason::InfrastructureAddress => names_address,
        // Without a request, these reasons say that the cluster has no usable Eip.
        Reason::EipUnavailable | Reason::NoMatchingEip => {
            names_address || service.wanted_eip.is_some() || service.wanted_protocol.is_some()
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use ironlb_model::{ObjectRef, Severity};

    use super::*;
    use crate::testing::*;
    use crate::{Installation, findings};

    #[test]
    fn only_missing_pods_and_refused_requests_of_new_services_are_up_to_the_tenant() {
        let new = || service("n/s");
        let restored = |service: Service| service.with(|service| service.past.record = record(&["192.0.2.1"]));
        for (range, service, reason, wanted) in [
            ("10.0.0.1-10.0.0.2", new().holds(&["10.0.0.2"]), Reason::NoEndpoints, true),
            ("10.0.0.1-10.0.0.3", new().holds(&["10.0.0.3"]), Reason::NotYetAnnounced, false),
            ("10.0.0.1", new().requested(&["192.0.2.1"]), Reason::RequestedAddressNotInEip, true),
            ("10.0.0.1", new().requested(&["10.0.0.1"]), Reason::AddressTaken, true),
            ("10.0.0.1", new().eip("typo"), Reason::EipNotFound, true),
            ("10.0.0.1", restored(new().requested(&["10.0.0.1"])), Reason::AddressTaken, false),
            ("10.0.0.1", new(), Reason::NoFreeAddress, false),
            ("10.0.0.1-10.0.0.2", new(), Reason::StatusNotWritten, false),
            ("fd00::1", new(), Reason::NoMatchingEip, false),
            ("fd00::1", new().eip("a"), Reason::NoMatchingEip, true),
        ] {
            let object = ObjectRef::Service(service.id.clone()).into();
            let other = crate::testing::service("other/first").holds(&["10.0.0.1"]);
            let mut site = snapshot(&[eip("a", range).default_eip()], &[other, service]);
            add_speaker(&mut site, "n1", &[], &[("10.0.0.2", "NoEndpoints", "m")]);

            let mut errors = findings(&site, &Installation::default());
            errors.retain(|finding| finding.subject == object && finding.severity == Severity::Error);

            let judged: Vec<_> = errors.iter().map(|one| (one.reason, is_up_to_tenant(one, &site))).collect();
            assert_eq!(judged, [(reason, wanted)]);
        }
    }
}
