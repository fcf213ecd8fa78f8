//! Leader election with a real Lease.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::{Context, Result};
use ironlb_host::clock;
use ironlb_k8s::{Candidacy, Clients, Leadership, Term, Timing};
use k8s_openapi::api::coordination::v1::Lease;
use kube::Api;
use kube::api::{DeleteParams, Patch, PatchParams};
use serde_json::json;
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use crate::{Server, alone, clients};

/// Short, so that the tests are short. The rules are the same as for the real timing.
const TIMING: Timing = Timing {
    lease_duration: Duration::from_secs(12),
    renew_deadline: Duration::from_secs(5),
    retry_period: Duration::from_millis(500),
    request_timeout: Duration::from_secs(4),
};

/// No other candidate gets this Lease for a long time, unless the leader releases it.
const LONG: Timing =
    Timing { lease_duration: Duration::from_secs(40), renew_deadline: Duration::from_secs(30), ..TIMING };

/// This candidate reads the Lease by itself only after half a minute.
const SLOW: Timing = Timing {
    lease_duration: Duration::from_secs(80),
    renew_deadline: Duration::from_secs(70),
    retry_period: Duration::from_secs(30),
    ..TIMING
};

/// Longer than any wait in these tests.
const NEVER: Duration = Duration::from_secs(120);

struct Replica {
    leadership: Leadership,
    is_current: Arc<AtomicBool>,
    resign: CancellationToken,
    tasks: JoinSet<&'static str>,
}

fn replica(clients: &Clients, lease: &str, identity: &str) -> Replica {
    timed(clients, lease, identity, TIMING)
}

fn timed(clients: &Clients, lease: &str, identity: &str, timing: Timing) -> Replica {
    let mut tasks = JoinSet::new();
    let resign = CancellationToken::new();
    let candidacy =
        Candidacy { namespace: "default".to_owned(), lease: lease.to_owned(), identity: identity.to_owned(), timing };
    let is_current = Arc::new(AtomicBool::new(true));
    let shared = Arc::clone(&is_current);
    let read = move || shared.load(Ordering::Relaxed);
    let leadership = Leadership::start(clients.lease.clone(), candidacy, read, resign.clone(), &mut tasks);
    Replica { leadership, is_current, resign, tasks }
}

impl Replica {
    async fn term(&mut self) -> Result<Term> {
        timeout(NEVER, self.leadership.gained()).await?.context("the candidacy has ended")
    }
}

#[tokio::test]
async fn next_leader_takes_a_released_lease_at_once_and_others_after_expiry() -> Result<()> {
    let clients = clients().await?;
    let leases: Api<Lease> = Api::namespaced(clients.ordinary.clone(), "default");
    let mut first = timed(&clients, "lead", "first", LONG);
    let term = first.term().await?;
    assert!(term.was_free, "there was no Lease before");
    let mut second = timed(&clients, "lead", "second", SLOW);
    // The leader renews the Lease beyond its first end. The term stays the same.
    let later = clock::now() + LONG.renew_deadline + Duration::from_secs(1);
    let renewed = async {
        while !term.is_valid(later) {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    timeout(NEVER, renewed).await?;
    assert!(timeout(Duration::ZERO, second.leadership.gained()).await.is_err());

    first.resign.cancel();
    assert_eq!(first.tasks.join_next().await.context("a task")??, "leadership");
    assert!(!term.is_valid(clock::now()));
    let after = second.term().await?;
    assert!(after.was_free, "no request of the first leader is in flight");
    second.resign.cancel();
    let mut third = replica(&clients, "lead", "third");
    third.term().await?;

    // The leader is killed, so it does not release the Lease.
    let mut fourth = replica(&clients, "lead", "fourth");
    third.tasks.abort_all();
    let term = fourth.term().await?;
    assert!(!term.was_free, "a request of the third leader may be in flight");
    let spec = leases.get("lead").await?.spec.context("a spec")?;
    assert_eq!(spec.holder_identity.as_deref(), Some("fourth"));
    assert_eq!(spec.lease_transitions, Some(3));
    assert!(spec.acquire_time.is_some() && spec.renew_time.is_some());
    Ok(())
}

#[tokio::test]
async fn leader_that_loses_its_lease_stops_leading() -> Result<()> {
    let clients = clients().await?;
    let leases: Api<Lease> = Api::namespaced(clients.ordinary.clone(), "default");
    let mut leader = replica(&clients, "taken", "leader");
    let mut term = leader.term().await?;
    let theirs = json!({"spec": {"holderIdentity": "another", "leaseDurationSeconds": 5}});
    leases.patch("taken", &PatchParams::default(), &Patch::Merge(theirs)).await?;
    timeout(NEVER, term.ended()).await?;
    leases.delete("taken", &DeleteParams::default()).await?;
    let again = leader.term().await?;
    assert!(again.is_valid(clock::now()) && !term.is_valid(clock::now()), "the new term does not renew the old one");
    Ok(())
}

#[tokio::test]
async fn replica_takes_a_released_lease_only_with_current_objects() -> Result<()> {
    let clients = clients().await?;
    let mut first = timed(&clients, "outdated", "first", LONG);
    first.term().await?;
    let mut second = replica(&clients, "outdated", "second");
    second.is_current.store(false, Ordering::Relaxed);

    first.resign.cancel();
    first.tasks.join_next().await;

    assert!(timeout(TIMING.retry_period * 4, second.leadership.gained()).await.is_err());
    second.is_current.store(true, Ordering::Relaxed);
    second.term().await.map(drop)
}

/// Lets the API server continue, even if the test fails: other tests use it afterwards.
struct Continue<'a>(&'a Server);

impl Drop for Continue<'_> {
    fn drop(&mut self) {
        if let Err(error) = self.0.signal("CONT") {
            eprintln!("{error:#}");
        }
    }
}

#[tokio::test]
async fn leader_without_api_server_stops_leading_by_the_clock() -> Result<()> {
    let server = alone().await?;
    let clients = server.clients().await?;
    let mut leader = replica(&clients, "cut-off", "leader");
    let mut term = leader.term().await?;
    assert!(term.was_free, "there was no Lease before");
    // The stopped server answers nothing and keeps every connection open.
    server.signal("STOP")?;
    let (stopped, resume) = (clock::now(), Continue(&server));
    // Checked before the end of the term, so only the clock can end it.
    assert!(!term.is_valid(stopped + TIMING.renew_deadline), "no leader leads longer than that after the last renewal");
    timeout(NEVER, term.ended()).await?;
    assert!(!term.is_valid(clock::now()));
    drop(resume);
    let again = leader.term().await?;
    assert!(!again.was_free, "a request from before may still be carried out");
    Ok(())
}

#[tokio::test]
async fn failed_writes_are_retried_and_a_read_between_them_is_no_recovery() -> Result<()> {
    let clients = clients().await?;
    let log = Log::default();
    let writer = log.clone();
    let subscriber = tracing_subscriber::fmt().with_env_filter("ironlb_k8s=debug").with_writer(move || writer.clone());
    let _guard = tracing::subscriber::set_default(subscriber.finish());
    let mut tasks = JoinSet::new();
    let resign = CancellationToken::new();
    let candidacy = Candidacy {
        namespace: "no-such-namespace".to_owned(),
        lease: "lead".to_owned(),
        identity: "me".to_owned(),
        timing: TIMING,
    };
    let mut leadership = Leadership::start(clients.lease.clone(), candidacy, || true, resign.clone(), &mut tasks);
    let third_failure = async {
        while log.count("cannot read or write") < 3 {
            assert!(timeout(TIMING.retry_period, leadership.gained()).await.is_err());
        }
    };
    timeout(NEVER, third_failure).await?;
    assert_eq!(log.count("accessible again"), 0);
    resign.cancel();
    assert_eq!(timeout(NEVER, tasks.join_next()).await?.context("a task")??, "leadership");
    Ok(())
}

#[derive(Clone, Default)]
struct Log(Arc<Mutex<Vec<u8>>>);

impl Log {
    fn count(&self, text: &str) -> usize {
        String::from_utf8_lossy(&self.0.lock().unwrap()).matches(text).count()
    }
}

impl io::Write for Log {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.lock().unwrap().write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
