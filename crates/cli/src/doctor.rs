//! `ironlb doctor`: prints the findings of crate `diagnose`, and tests the addresses as a client.

mod comparisons;
mod connect;
mod findings;
mod spread;
mod tcp;

use std::process::ExitCode;
use std::time::Duration;

use ironlb_diagnose::{Installation, ObjectFinding, ServiceState, service_states};
use ironlb_ipam::{EIP_WAIT, LONGEST_EIP_WAIT};
use ironlb_k8s::Clients;
use ironlb_k8s::client::WatchError;
use ironlb_k8s::read_once::EndpointsOf;
use ironlb_model::{Leader, ObjectRef, Reason, ServiceId};
use jiff::Timestamp;

use self::findings::Test;
use crate::cluster::{Connection, Unreachable, heading};
use crate::facts::ClusterFacts;
use crate::output::Output;

pub(crate) use self::findings::Findings;

/// Chosen: twice the timeout of a request. A silent API server costs minutes, and users would give up before.
const NOTICE_AFTER: Duration = Duration::from_secs(8);

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Do not open TCP connections to the announced addresses.
    #[arg(long)]
    no_connect: bool,

    /// Connect only to this Service, and compare its node port on up to four nodes even if its address works.
    #[arg(long, value_name = "NAMESPACE/NAME", value_parser = parse_service, conflicts_with = "no_connect")]
    compare_nodes: Option<ServiceId>,

    /// The output format.
    #[arg(long, short, value_enum, default_value = "text")]
    output: Output,

    #[command(flatten)]
    connection: Connection,
}

fn parse_service(text: &str) -> Result<ServiceId, &'static str> {
    ServiceId::parse(text).ok_or("expected a Service as NAMESPACE/NAME, such as default/web")
}

pub(crate) async fn run(args: Args) -> anyhow::Result<ExitCode> {
    let clients = args.connection.clients().await?;
    let notify = || {
        let (server, seconds) = (&clients.server, NOTICE_AFTER.as_secs());
        eprintln!(
            "The API server {server} has not answered all requests after {seconds} s; trying for as long as it accepts connections."
        );
    };
    let findings = match notify_if_slow(read(&args.connection, &clients), notify).await {
        Ok(facts) => {
            let read_again = async |pause: Duration| {
                eprintln!(
                    "A new address is not written yet, perhaps because an Eip has just changed; checking again in {} s.",
                    pause.as_secs()
                );
                tokio::time::sleep(pause).await;
                ClusterFacts::read(&args.connection, &clients, EndpointsOf::All).await
            };
            check_and_test(&args, &after_eip_wait(facts, read_again).await).await
        }
        Err(Unreachable { server, error }) => {
            let finding = ObjectFinding::new(Reason::RequestFailed.name(), format!("API server {server}"), error);
            Findings::with_test(vec![finding], Test::WithoutApiServer)
        }
    };
    args.output.print(|| heading(&clients, Timestamp::now()).followed_by(findings.text()), || findings.json())?;
    Ok(findings.exit_code().into())
}

async fn read(connection: &Connection, clients: &Clients) -> Result<ClusterFacts, Unreachable> {
    // `doctor` waits for a slow API server, because its result may explain why the server is slow.
    Unreachable::check(clients, |error| !matches!(error, WatchError::Timeout(_))).await?;
    Ok(ClusterFacts::read(connection, clients, EndpointsOf::All).await)
}

/// Reads again while an address is missing only because the controller may be waiting after an edit of an Eip. No object
/// shows that wait. `read` gets the time to sleep first.
async fn after_eip_wait(mut facts: ClusterFacts, read: impl AsyncFn(Duration) -> ClusterFacts) -> ClusterFacts {
    for pause in [EIP_WAIT + Duration::from_secs(1), LONGEST_EIP_WAIT - EIP_WAIT] {
        let Installation { leader, refusals, missing, .. } = &facts.installation;
        let is_due = |state: &ServiceState| {
            state.has_unwritten && !refusals.contains_key(&ObjectRef::Service(state.service.id.clone()))
        };
        if leader.as_ref().is_none_or(Leader::is_expired)
            || !service_states(&facts.snapshot, missing).iter().any(is_due)
        {
            break;
        }
        facts = read(pause).await;
    }
    facts
}

/// The time counts for all requests together, because an API server without etcd still answers the first one.
async fn notify_if_slow<T>(reading: impl Future<Output = T>, notify: impl FnOnce()) -> T {
    let mut reading = Box::pin(reading);
    if let Ok(result) = tokio::time::timeout(NOTICE_AFTER, &mut reading).await {
        return result;
    }
    notify();
    reading.await
}

async fn check_and_test(args: &Args, facts: &ClusterFacts) -> Findings {
    if args.no_connect {
        return examine(facts);
    }

    let mut found = check_objects(facts);
    let test = connect::test(facts, args.compare_nodes.as_ref(), &mut found).await;
    if let Some(service) = &args.compare_nodes
        && test.comparisons().is_empty()
    {
        found.push(not_compared(service, facts, &test));
    }
    Findings::with_test(found, test)
}

/// Why the comparison that the user has requested did not run.
fn not_compared(service: &ServiceId, facts: &ClusterFacts, test: &Test) -> ObjectFinding {
    let fix = if !facts.snapshot.services.contains_key(service) {
        "This Service was not found. Check its namespace and name."
    } else if matches!(test, Test::Inside { .. }) {
        "Run the command on a machine outside the cluster."
    } else {
        "Choose a Service that ironlb announces, that admits this machine, and that has a TCP port with a node port."
    };
    let object = ObjectRef::Service(service.clone());
    let finding = ObjectFinding::new(Reason::ConnectionNotVerified.name(), object, "its nodes were not compared");
    ObjectFinding { fix: fix.to_owned(), ..finding }
}

/// Runs all checks that open no connection.
pub(crate) fn examine(facts: &ClusterFacts) -> Findings {
    Findings::new(check_objects(facts))
}

pub(crate) fn check_objects(facts: &ClusterFacts) -> Vec<ObjectFinding> {
    let mut found = ironlb_diagnose::findings(&facts.snapshot, &facts.installation);
    found.extend(spread::findings(facts));
    found
}

#[cfg(test)]
mod tests;
