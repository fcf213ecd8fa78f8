mod interleavings;

use std::assert_matches;
use std::ops::Range;

use super::*;

const TIMING: Timing = Timing {
    lease_duration: Duration::from_secs(15),
    renew_deadline: Duration::from_secs(10),
    retry_period: Duration::from_secs(2),
    request_timeout: Duration::from_secs(4),
};

fn at(seconds: u64) -> Timestamp {
    Timestamp::from_millis(seconds * 1000)
}

fn candidate() -> Election {
    Election::new("me".to_owned(), TIMING)
}

fn held_by(holder: Option<&str>, renewed: i64, transitions: i32) -> Record {
    Record { holder: holder.map(str::to_owned), duration: Duration::from_secs(15), renewed: Some(renewed), transitions }
}

fn wanted(next: Next) -> LeaseUpdate {
    match next {
        Next::Write(update) => update,
        other => panic!("wanted a write, got {other:?}"),
    }
}

/// A candidate that leads since `now`.
fn leader(now: Timestamp) -> Election {
    let mut election = candidate();
    assert_eq!(election.next(now), Next::Read);
    election.on_read(now, None);
    let update = wanted(election.next(now));
    election.on_written(now, &update, 1, ResourceVersion(1));
    election.leads_from = now;
    election
}

#[test]
fn default_timing_is_safe_and_unsafe_timings_are_refused() {
    assert_eq!(Timing::default().check(), Ok(TIMING));
    let seconds = Duration::from_secs;
    assert!(Timing { request_timeout: seconds(5), ..TIMING }.check().is_err());
    assert!(Timing { lease_duration: seconds(14), ..TIMING }.check().is_err());
    assert!(Timing { retry_period: seconds(5), ..TIMING }.check().is_err());
    assert!(Timing { retry_period: seconds(0), ..TIMING }.check().is_err());
}

#[test]
fn missing_lease_is_created() {
    let mut election = candidate();
    assert_eq!(election.next(at(1)), Next::Read);

    election.on_read(at(1), None);
    let update = wanted(election.next(at(1)));
    assert_eq!(update, LeaseUpdate { expected: None, holder: Some("me".to_owned()), transitions: 0, is_taken: true });
    assert_eq!(election.term(at(1)), None, "not before the answer");

    election.on_written(at(2), &update, 1, ResourceVersion(1));
    assert_eq!(election.next(at(2)), Next::Wait(at(3)));

    // The Lease may have been deleted while another candidate leads. That one renews within a retry period and gets an
    // answer one time-out later.
    for moment in [3, 5] {
        let renewal = wanted(election.next(at(moment)));
        election.on_written(at(moment), &renewal, 1, ResourceVersion(moment));
        assert_eq!(election.term(at(moment)), None);
    }

    assert_eq!(election.next(at(6)), Next::Wait(at(7)));
    assert_eq!(election.term(at(7)), Some(LeaseTerm { token: 0, valid_until: at(15) }), "time counts from the request");
    assert_eq!(election.term(at(15)), None);
}

#[test]
fn creator_of_the_lease_waits_even_without_an_answer() {
    let mut election = candidate();
    election.next(at(0));
    election.on_read(at(0), None);
    wanted(election.next(at(0)));
    election.on_write_failed(at(1), Failure::Unknown);
    assert_eq!(election.next(at(3)), Next::Read);
    election.on_read(at(3), Some((held_by(Some("me"), 1, 0), ResourceVersion(1))));
    let renewal = wanted(election.next(at(3)));
    election.on_written(at(3), &renewal, 2, ResourceVersion(2));
    assert_eq!(election.term(at(5)), None);
    assert_eq!(election.term(at(6)).map(|e| e.token), Some(0));
}

/// Runs a leader for these seconds, and returns those in which it has renewed the Lease.
fn renewals(election: &mut Election, seconds: Range<u64>, is_current: bool, has_api_server: bool) -> Vec<u64> {
    let mut renewed = Vec::new();
    for second in seconds {
        let now = at(second);
        election.note_objects(now, is_current);
        match election.next(now) {
            Next::Write(update) if has_api_server => {
                assert!(update.holder.is_some(), "the Lease is released");
                election.on_written(now, &update, 1, ResourceVersion(second));
                renewed.push(second);
            }
            Next::Write(_) => election.on_write_failed(now, Failure::Unknown),
            Next::Read if has_api_server => {
                election.on_read(now, Some((held_by(Some("me"), 1, 0), ResourceVersion(1))))
            }
            Next::Read => election.on_read_failed(now),
            Next::Wait(_) => {}
            Next::Done => panic!("the election has ended"),
        }
    }
    renewed
}

#[test]
fn leader_with_outdated_objects_stops_renewing_after_a_minute_until_they_are_current() {
    let mut election = leader(at(0));

    assert_eq!(renewals(&mut election, 0..200, false, true).last(), Some(&58));
    assert_eq!(election.term(at(200)), None);

    assert_eq!(renewals(&mut election, 200..201, true, true), [200]);
    assert!(election.term(at(200)).is_some());
}

#[test]
fn leader_has_a_whole_minute_for_its_lists_after_an_outage_of_the_api_server() {
    // A short outage fails only one write, and a long one also the reads after it.
    for end in [52, 300] {
        let mut election = leader(at(0));
        renewals(&mut election, 0..50, false, true);
        renewals(&mut election, 50..end, false, false);

        let last = renewals(&mut election, end..end + 200, false, true).pop();

        assert!(last >= Some(end + 56), "{end}: {last:?}");
    }
}

#[test]
fn candidate_with_outdated_objects_takes_no_lease() {
    let leases = [None, Some(held_by(None, 1, 0)), Some(held_by(Some("other"), 1, 0))];
    for lease in leases.map(|lease| lease.map(|record| (record, ResourceVersion(1)))) {
        let mut election = candidate();
        for second in 0..100 {
            election.note_objects(at(second), false);
            match election.next(at(second)) {
                Next::Read => election.on_read(at(second), lease.clone()),
                next => assert_matches!(next, Next::Wait(_), "{lease:?}: {next:?}"),
            }
        }

        election.note_objects(at(100), true);

        assert!(wanted(election.next(at(100))).is_taken, "{lease:?}");
    }
}

/// A request in flight: the time of its answer, and the answer.
struct Waiting {
    until: u64,
    asked: Next,
    done: Result<(), Failure>,
    found: Option<(Record, ResourceVersion)>,
}

/// True if two candidates lead at the same time. One of them leads, then its Lease is deleted, and the other one never
/// saw the Lease. Each request succeeds and takes as long as a request may take.
fn two_lead_after_a_deletion(deleted: u64, started: u64, creation_wait: Duration) -> bool {
    let mut lease = None;
    let mut version = 0;
    let mut both: [Election; 2] = [candidate(), candidate()];
    both[1].identity = "other".to_owned();
    both[1].creation_wait = creation_wait;
    let mut waiting: [Option<Waiting>; 2] = [None, None];
    for now in 0..60 {
        if now == deleted {
            lease = None;
        }
        for who in 0..2 {
            let election = &mut both[who];
            if who == 1 && now < started {
                continue;
            }
            if waiting[who].as_ref().is_some_and(|waiting| now < waiting.until) {
                continue;
            }
            if let Some(Waiting { asked, done, found, .. }) = waiting[who].take() {
                match (asked, done) {
                    (Next::Write(update), Ok(())) => {
                        let (record, version) = found.unwrap();
                        election.on_written(at(now), &update, record.renewed.unwrap(), version);
                    }
                    (Next::Write(_), Err(failure)) => election.on_write_failed(at(now), failure),
                    (_, _) => election.on_read(at(now), found),
                }
            }
            let next = election.next(at(now));
            let current = lease.as_ref().map(|(_, version): &(Record, ResourceVersion)| *version);
            let done = match &next {
                Next::Wait(_) | Next::Done => continue,
                Next::Write(update) if update.expected != current => Err(Failure::Conflict),
                Next::Write(update) => {
                    version += 1;
                    let renewed = i64::try_from(version).unwrap();
                    lease = Some((
                        held_by(update.holder.as_deref(), renewed, update.transitions),
                        ResourceVersion(version),
                    ));
                    Ok(())
                }
                Next::Read => Ok(()),
            };
            waiting[who] = Some(Waiting { until: now + 1, asked: next, done, found: lease.clone() });
        }
        if both.iter().all(|election| election.term(at(now)).is_some()) {
            return true;
        }
    }
    assert!(both[1].term(at(59)).is_some() || both[0].term(at(59)).is_some(), "no candidate leads in the end");
    false
}

#[test]
fn deleted_lease_causes_no_second_leader_while_the_api_server_answers() {
    let tries = || (10_u64..20).flat_map(|deleted| (0..6).map(move |later| (deleted, deleted + later)));
    let wait = candidate().creation_wait;
    assert!(tries().all(|(deleted, started)| !two_lead_after_a_deletion(deleted, started, wait)));
    // Without the wait, both lead.
    assert!(tries().any(|(deleted, started)| two_lead_after_a_deletion(deleted, started, Duration::ZERO)));
}

#[test]
fn hint_causes_a_read_at_once_but_not_too_often() {
    let mut election = candidate();
    election.next(at(0));
    election.on_read(at(0), Some((held_by(Some("other"), 1, 0), ResourceVersion(1))));
    assert_eq!(election.next(at(0)), Next::Wait(at(2)));

    election.hint(at(1));
    assert_eq!(election.next(at(1)), Next::Read);
    election.on_read(at(1), Some((held_by(Some("other"), 2, 0), ResourceVersion(2))));
    assert_eq!(election.next(at(1)), Next::Wait(at(3)));

    election.hint(at(1));
    assert_eq!(
        election.next(at(1)),
        Next::Wait(Timestamp::from_millis(1200)),
        "a tenth of a period after the last read"
    );

    // A leader knows what it wrote, and renews at its own time.
    let mut leader = leader(at(0));
    leader.hint(at(1));
    assert_eq!(leader.next(at(1)), Next::Wait(at(2)));
}

#[test]
fn leader_renews_without_reading_and_keeps_its_token() {
    let mut election = leader(at(1));
    let update = wanted(election.next(at(3)));
    assert_eq!(
        update,
        LeaseUpdate {
            expected: Some(ResourceVersion(1)),
            holder: Some("me".to_owned()),
            transitions: 0,
            is_taken: false
        }
    );
    election.on_written(at(3), &update, 2, ResourceVersion(2));
    assert_eq!(election.term(at(3)), Some(LeaseTerm { token: 0, valid_until: at(13) }));
}

#[test]
fn lease_is_taken_if_it_did_not_change_for_its_duration() {
    let mut election = candidate();
    assert_eq!(election.next(at(0)), Next::Read);
    election.on_read(at(1), Some((held_by(Some("other"), 100, 4), ResourceVersion(7))));
    assert_eq!(election.next(at(1)), Next::Wait(at(3)));

    // The other candidate renews the Lease once more. This one sees that at 9.
    assert_eq!(election.next(at(9)), Next::Read);
    election.on_read(at(9), Some((held_by(Some("other"), 101, 4), ResourceVersion(8))));
    for moment in [11, 14, 20] {
        assert_matches!(election.next(at(moment)), Next::Wait(_));
        election.is_known = false;
        election.next_at = at(moment);
        assert_eq!(election.next(at(moment)), Next::Read);
        election.on_read(at(moment), Some((held_by(Some("other"), 101, 4), ResourceVersion(8))));
    }

    // The next read is when the Lease expires, not a whole period later.
    assert_eq!(election.next(at(23)), Next::Wait(at(24)));
    assert_eq!(election.next(at(24)), Next::Read);

    election.on_read(at(24), Some((held_by(Some("other"), 101, 4), ResourceVersion(8))));
    let update = wanted(election.next(at(24)));
    assert_eq!(
        update,
        LeaseUpdate {
            expected: Some(ResourceVersion(8)),
            holder: Some("me".to_owned()),
            transitions: 5,
            is_taken: true
        }
    );
}

#[test]
fn longer_duration_in_the_lease_counts() {
    let mut election = candidate();
    election.next(at(0));
    let patient = Record { duration: Duration::from_secs(60), ..held_by(Some("other"), 1, 0) };
    election.on_read(at(0), Some((patient.clone(), ResourceVersion(7))));
    assert!(!election.is_free(at(59)) && election.is_free(at(60)));
    let hasty = Record { duration: Duration::from_secs(1), ..patient };
    election.on_read(at(60), Some((hasty, ResourceVersion(8))));
    assert!(!election.is_free(at(74)) && election.is_free(at(75)));
}

#[test]
fn released_lease_is_taken_at_once() {
    let mut election = candidate();
    election.next(at(0));
    election.on_read(at(0), Some((held_by(None, 1, 3), ResourceVersion(9))));
    assert_eq!(wanted(election.next(at(0))).transitions, 4);
}

#[test]
fn deleted_lease_is_not_taken_before_its_holders_time_ends() {
    let mut election = candidate();
    election.next(at(0));
    election.on_read(at(0), Some((held_by(Some("other"), 1, 3), ResourceVersion(9))));
    assert_matches!(election.next(at(0)), Next::Wait(_));
    assert_eq!(election.next(at(14)), Next::Read);
    election.on_read(at(14), None);
    assert_eq!(election.next(at(14)), Next::Wait(at(15)));
    assert_eq!(election.next(at(15)), Next::Read);
    election.on_read(at(15), None);
    let update = wanted(election.next(at(15)));
    assert_eq!(update.expected, None);
    assert_eq!(update.transitions, 4);
}

#[test]
fn write_in_flight_at_stop_makes_no_leader() {
    let mut election = candidate();
    election.next(at(0));
    election.on_read(at(0), None);
    let update = wanted(election.next(at(0)));
    election.stop();
    election.on_written(at(1), &update, 1, ResourceVersion(1));
    assert_eq!(election.term(at(1)), None);
    assert_eq!(wanted(election.next(at(1))).holder, None, "it releases the Lease that it got after `stop`");
}

#[test]
fn leader_reads_at_once_after_a_conflict_and_stops_leading_in_time() {
    let mut election = leader(at(0));
    assert_matches!(election.next(at(2)), Next::Write(_));
    election.on_write_failed(at(2), Failure::Conflict);
    assert_eq!(election.term(at(2)).map(|e| e.valid_until), Some(at(10)), "the last renewal gives the end of the term");
    assert_eq!(election.next(at(2)), Next::Read);
    election.on_read(at(2), Some((held_by(Some("other"), 5, 1), ResourceVersion(3))));
    assert_eq!(election.term(at(2)), None);

    let mut election = leader(at(0));
    election.next(at(2));
    election.on_write_failed(at(2), Failure::Conflict);
    election.next(at(2));
    election.on_read(at(2), None);
    assert_eq!(election.term(at(2)), None, "another candidate may create the deleted Lease");
}

#[test]
fn leader_reads_the_lease_after_a_renewal_without_an_answer() {
    let mut election = leader(at(0));
    let update = wanted(election.next(at(2)));
    election.on_write_failed(at(6), Failure::Unknown);
    assert_eq!(election.next(at(8)), Next::Read);
    // The renewal had succeeded without an answer.
    election.on_read(at(8), Some((held_by(Some("me"), 2, 0), ResourceVersion(2))));
    assert_eq!(election.term(at(8)).map(|e| e.valid_until), Some(at(10)), "a renewal counts only after its answer");
    let again = wanted(election.next(at(8)));
    assert_eq!(again.expected, Some(ResourceVersion(2)));
    assert_eq!(again.transitions, update.transitions);
    assert!(!again.is_taken);
}

#[test]
fn leader_with_slow_answers_keeps_its_term() {
    let mut election = leader(at(0));
    for number in 1..20 {
        // Each answer takes 3 s of the allowed 4 s.
        let begins = 5 * number;
        let update = wanted(election.next(at(begins)));
        election.on_written(at(begins + 3), &update, i64::try_from(begins).unwrap(), ResourceVersion(number + 1));
        assert!(election.term(at(begins + 5)).is_some(), "{begins} s");
    }
}

#[test]
fn leader_without_answers_stops_leading_by_time() {
    let mut election = leader(at(0));
    election.next(at(2));
    assert!(election.term(at(9)).is_some());
    assert_eq!(election.term(at(10)), None);
    election.on_write_failed(at(10), Failure::Unknown);
    assert_eq!(election.term(at(10)), None);
}

#[test]
fn stop_releases_only_our_own_lease() {
    let mut election = leader(at(0));
    election.stop();
    assert_eq!(election.term(at(1)), None);
    let update = wanted(election.next(at(1)));
    assert_eq!(update.holder, None);
    assert_eq!(update.expected, Some(ResourceVersion(1)));
    election.on_written(at(1), &update, 2, ResourceVersion(2));
    assert_eq!(election.next(at(1)), Next::Done);

    let mut election = candidate();
    election.next(at(0));
    election.on_read(at(0), Some((held_by(Some("other"), 1, 0), ResourceVersion(1))));
    election.stop();
    assert_eq!(election.next(at(0)), Next::Done);
}
