//! A Service whose status the API server refuses to write. Other Services still get addresses.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use ironlb_lab::wait_for;

use crate::cluster::PATIENCE;
use crate::manifests;
use crate::namespace::{SCENARIO as LABEL, TestNamespace};
use crate::release;
use crate::runner::Scenario;

/// A ValidatingAdmissionPolicy refuses the writes.
pub const SCENARIO: Scenario = Scenario {
    name: "refused-status-write",
    shows: "refused writes of one Service's status do not delay other Services; ironlb repeats them with back-off and counts them",
    first_address: 146,
    run: |ns| Box::pin(run(ns)),
};

/// The number of refusals to wait for. The last two must be at least 1.6 s apart. A writer with a fixed interval of 1 s
/// or less fails this test.
const REFUSALS: usize = 5;

/// The minimum time between the first two refusals. Each further time must be at least twice the one before: that is
/// the controller's back-off (`crates/controller-core/src/memory/retries.rs`).
const FIRST_WAIT: Duration = Duration::from_millis(200);

/// The time between two reads of the counter. Chosen: much shorter than the back-off.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The name of the policy in the refusal.
const POLICY: &str = "refused-status-write.e2e.ironlb.io";

fn policy(scenario: &str) -> String {
    format!(
        "apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {{name: {POLICY}, labels: {{{LABEL}: {scenario}}}}}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - {{apiGroups: [''], apiVersions: [v1], resources: [services/status], operations: [UPDATE]}}
  validations:
    - {{expression: \"object.metadata.namespace != '{scenario}' || object.metadata.name != 'refused'\", message: refused by the test}}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {{name: {POLICY}, labels: {{{LABEL}: {scenario}}}}}
spec: {{policyName: {POLICY}, validationActions: [Deny]}}
"
    )
}

async fn run(ns: &TestNamespace<'_>) -> Result<()> {
    ns.eip(5).await?;
    ns.apply(&policy(ns.name())).await?;
    // Not served by ironlb at first. So the policy is in effect before the first write.
    let theirs = manifests::service("refused", ns.name(), "").replace(": openelb,", ": another,");
    ns.apply(&theirs).await?;
    wait_for_policy(ns).await?;
    let before = refusals(ns).await?;
    let begun = Instant::now();
    ns.kubectl(&["annotate", "--overwrite", "service", "refused", "lb.kubesphere.io/v1alpha1=openelb"]).await?;
    let ((), times) = tokio::try_join!(others_are_served(ns), refusal_times(ns, before, begun))?;
    for (number, [(earliest, _), (_, latest)]) in times.array_windows().enumerate() {
        let (apart, least) = (latest.duration_since(*earliest), FIRST_WAIT * 2_u32.pow(u32::try_from(number)?));
        ensure!(
            apart >= least,
            "refusals {} and {} are {apart:.2?} apart at most: no back-off",
            number + 1,
            number + 2
        );
    }
    ns.event("refused", "StatusNotWritten").await?;
    let found = crate::scenarios::diagnosis::commands::exec(ns, "doctor", 1).await?;
    ensure!(found.contains("ERROR StatusNotWritten") && found.contains("refused by the test"), "{found}");

    let label = format!("{LABEL}={}", ns.name());
    let kinds = "validatingadmissionpolicybindings,validatingadmissionpolicies";
    ns.cluster().site.kubectl(&["delete", kinds, "-l", &label]).await?;
    ns.address_of("refused").await.context("after the deletion of the policy").map(drop)
}

/// Waits until the API server refuses the test's own write.
async fn wait_for_policy(ns: &TestNamespace<'_>) -> Result<()> {
    wait_for(PATIENCE, "the policy to be in force", || async {
        let patch = [
            "--subresource=status",
            "--type=merge",
            "--dry-run=server",
            "--patch",
            r#"{"status":{"loadBalancer":{}}}"#,
        ];
        let tried = ns.kubectl(&[["patch", "service", "refused"].as_slice(), &patch].concat()).await;
        match tried {
            Err(error) if format!("{error:#}").contains("refused by the test") => Ok(Some(())),
            Err(error) => Err(error),
            Ok(_) => Ok(None),
        }
    })
    .await
}

/// Checks that other Services get addresses while the refused one gets none.
async fn others_are_served(ns: &TestNamespace<'_>) -> Result<()> {
    for name in ["one", "two", "three"] {
        ns.service(name).await?;
    }
    for name in ["one", "two", "three"] {
        ns.address_of(name).await.context("while another Service is refused")?;
    }
    let addresses = ns.addresses("refused").await?;
    ensure!(addresses.is_empty(), "the refused one has {addresses:?}");
    Ok(())
}

/// Waits for the refusals. Returns for each refusal the times of the last read before it and of the first read after
/// it.
async fn refusal_times(ns: &TestNamespace<'_>, before: f64, begun: Instant) -> Result<Vec<(Instant, Instant)>> {
    let deadline = begun + PATIENCE;
    let (mut times, mut last) = (Vec::new(), begun);
    while times.len() < REFUSALS {
        ensure!(Instant::now() < deadline, "only {} of {REFUSALS} writes were refused", times.len());
        let asked = Instant::now();
        let now = refusals(ns).await? - before;
        let answered = Instant::now();
        while times.len() < REFUSALS && now > times.len() as f64 {
            times.push((last, answered));
        }
        last = asked;
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Ok(times)
}

/// How many writes of Service statuses the API server has refused to the leader.
async fn refusals(ns: &TestNamespace<'_>) -> Result<f64> {
    let leader = release::leader(ns.cluster()).await?.context("no controller leads")?;
    let metrics = release::metrics(ns.cluster(), &leader).await?;
    Ok(metrics.sum("ironlb_controller_writes_total", &["action=\"PatchService\"", "outcome=\"Refused\""]))
}
