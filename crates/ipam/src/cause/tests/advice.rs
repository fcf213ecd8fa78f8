//! Follows the advice of each cause for which a Service gets no address, or not the one that it requests.
//!
//! A row builds a situation with real plans, and lists the fixes of its message. `row.rs` has the checks.

mod cluster;
mod eips;
mod neighbors;
mod requests;
mod row;

use self::row::Row;
use crate::RefusalCause;

/// The list of the causes is also a `match`, so a new cause does not compile without an entry.
macro_rules! advice {
    (rows { $($cause:ident => $rows:path,)* } without_rows { $($($other:ident)|+ => $why:literal,)* }) => {
        pub(super) const CAUSES: &[&str] = &[$(stringify!($cause),)* $($(stringify!($other),)+)*];

        fn all_rows() -> Vec<(&'static str, Vec<Row>)> {
            let _: fn(&RefusalCause) = |cause| match cause {
                $(RefusalCause::$cause { .. })|* $($(| RefusalCause::$other { .. })+)* => {}
            };
            vec![$((stringify!($cause), $rows())),*]
        }
    };
}

advice! {
    rows {
        NoEip => eips::none,
        NoEipForProtocol => eips::none_for_protocol,
        EipNotFound => eips::not_found,
        WaitingForEip => eips::awaited,
        EipDeleting => eips::deleting,
        EipDisabled => eips::disabled,
        EipUnreadable => eips::unreadable,
        EipNotForService => eips::not_for_service,
        EipForOtherNamespaces => eips::for_other_namespaces,
        EipInOverlap => eips::in_overlap,
        EipFull => eips::full,
        QuotaExceeded => eips::quota,
        WrongFamily => eips::wrong_family,
        SecondFamilyMissing => eips::second_family,
        SecondFamilyRuledOut => eips::second_family_ruled_out,
        FamilyClosed => requests::family_closed,
        RangesOnlyInAnnotation => requests::ranges_in_annotation,
        RequestUnreadable => requests::unreadable,
        RequestWrongFamily => requests::wrong_family,
        RequestOutsideEip => requests::outside_eip,
        RequestOutsideEveryEip => requests::outside_every_eip,
        RequestExcluded => requests::excluded,
        InfrastructureAddress => requests::infrastructure,
        RequestInOverlap => requests::in_overlap,
        Reserved => requests::reserved,
        HeldInOtherEip => requests::held_in_other_eip,
        HeldByOlderRule => requests::held_by_older_rule,
        RequestIgnored => requests::ignored,
        RequestsDisagree => requests::disagree,
        CalicoRequest => requests::calico,
        ExternalIpNotAnnounced => requests::external_ip,
        ExternalIpWithSourceRanges => requests::external_ip_with_ranges,
        UnservedWithoutEip => requests::unserved_without_eip,
        UnservedOverLimit => requests::unserved_over_limit,
        NoRoomForFamily => requests::no_room,
        InConflict => neighbors::in_conflict,
        PausedAfterConflicts => neighbors::paused,
        RequestTaken => neighbors::taken,
        RequestsSwapped => neighbors::swapped,
        SharingForbidden => neighbors::sharing_forbidden,
        SharingNotRequested => neighbors::sharing_not_requested,
        SharingWouldMoveOwner => neighbors::sharing_would_move_owner,
        ExternalIpTaken => neighbors::external_ip_taken,
        VipInExternalIps => neighbors::vip_in_external_ips,
        HeldByOther => neighbors::held_by_other,
        OtherLoadBalancer => neighbors::other_load_balancer,
        OpenElbRunning => neighbors::openelb_running,
        OpenElbAfterTakeOver => neighbors::openelb_after_take_over,
        StatusContended => neighbors::status_contended,
    }
    without_rows {
        PoolMissing | HeldOutsideEip | HeldExcluded | HeldAgainstSelectors | HeldInConflict | HeldInUse
            | HeldAgainstReservation => "The Service has the address that it wants, and the cause warns about it.",
        SharedClash | SharedByOlderRule => "Both Services have the address that they want.",
        NoLongerSelected => "The Service keeps its address, and the fix is a chart value or the opt-in annotation.",
    }
}

#[test]
fn each_fix_gives_the_service_its_address_and_takes_none_without_a_warning() {
    let mut problems = Vec::new();
    for (cause, rows) in all_rows() {
        assert!(!rows.is_empty(), "{cause} has no row");
        problems.extend(rows.iter().flat_map(|row| row.problems(cause)));
    }

    assert!(problems.is_empty(), "{}", problems.join("\n"));
}
