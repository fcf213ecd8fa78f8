//! Faults of the leading controller while Services are created and deleted. Another controller leads, the old leader
//! writes nothing more, and no address is lost, changed or doubled.
//!
//! If the API server of a busy machine does not answer in time, the next leader loses the Lease too. So each new holder
//! must follow the fault or a loss that a controller reports. `make bench` accepts only one new holder.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use ironlb_lab::{Node, wait_for};
use k8s_openapi::api::coordination::v1::Lease;
use kube::api::Api;

use crate::cluster::{PATIENCE, TestCluster};
use crate::load::Load;
use crate::namespace::{SCENARIO as LABEL, TestNamespace};
use crate::runner::Scenario;
use crate::{owner, release};

/// One scenario for each fault.
pub const SCENARIOS: [Scenario; 5] = [
    Scenario {
        name: "leader-stopped",
        shows: "when the pod of the leading controller is deleted, another controller gives addresses",
        first_address: 192,
        run: |ns| Box::pin(run(ns, Fault::Stopped)),
    },
    Scenario {
        name: "controller-leader-killed",
        shows: "when the leading controller is killed, addresses are given again; none changes, and no two Services get the same",
        first_address: 160,
        run: |ns| Box::pin(run(ns, Fault::Killed)),
    },
    Scenario {
        name: "leader-frozen",
        shows: "a leading controller that was stopped for longer than its Lease writes nothing when it continues; another one leads",
        first_address: 190,
        run: |ns| Box::pin(run(ns, Fault::Frozen)),
    },
    Scenario {
        name: "leader-cut-off",
        shows: "a leading controller that cannot reach the API server stops before another one leads, and none of its writes arrives later",
        first_address: 191,
        run: |ns| Box::pin(run(ns, Fault::CutOff)),
    },
    Scenario {
        name: "leader-refused",
        shows: "a leading controller whose renewals the API server refuses stops before another one leads; no address is lost or doubled",
        first_address: 198,
        run: |ns| Box::pin(run(ns, Fault::Refused)),
    },
];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fault {
    /// Its pod is deleted.
    Stopped,
    /// SIGKILL. The kubelet starts it again with a new identity. So it waits for the Lease like the other controller.
    Killed,
    /// SIGSTOP during writes. After SIGCONT, the controller does not know how much time has passed.
    Frozen,
    /// The node drops the pod's packets. The kernel must not send the last writes later.
    CutOff,
    /// A policy of the API server refuses its writes to Leases, but no other writes.
    Refused,
}

async fn run(ns: &TestNamespace<'_>, fault: Fault) -> Result<()> {
    let cluster = ns.cluster();
    ns.eip(1).await?;
    ns.deploy_web(1).await?;
    ns.service("before").await?;
    let vip = ns.address_of("before").await?;
    let owner_before = owner::of(cluster, vip).await?;
    let times = if fault == Fault::Frozen { cluster.scale.process_faults } else { 1 };
    for _ in 0..times {
        once(ns, fault).await?;
    }
    ensure!(ns.addresses("before").await? == [vip.to_string()], "the address of a Service changed with the leader");
    ensure!(owner::of(cluster, vip).await?.name() == owner_before.name(), "{vip} moved with the leader");
    Ok(())
}

async fn once(ns: &TestNamespace<'_>, fault: Fault) -> Result<()> {
    let cluster = ns.cluster();
    let load = Load::begin(ns).await?;
    let old = leader(cluster).await?;
    let changes_before = changes(cluster).await?;
    let lost_before = lost_terms(cluster).await?;
    let (node, container) = release::container(cluster, &old).await?;
    let address = release::pods(cluster, "controller").await?.remove(&old).and_then(|pod| pod.status?.pod_ip);

    match fault {
        Fault::Stopped => {
            cluster.site.kubectl(&["-n", release::NAMESPACE, "delete", "pod", &old, "--wait=false"]).await.map(drop)?;
        }
        Fault::Killed => node.kill(container.lab_pid)?,
        Fault::Frozen => {
            // The kubelet restarts a container that does not answer for half a minute.
            node.kubelet().freeze()?;
            node.freeze(container.lab_pid)?;
        }
        Fault::CutOff => cut(node, &address.context("a pod without an address")?).await?,
        Fault::Refused => ns.apply(&policy(ns.name(), &old)).await.map(drop)?,
    }
    let begun = Instant::now();
    let given_again = async {
        wait_for(PATIENCE, "the Lease to have a new holder", || async {
            Ok((changes(cluster).await? > changes_before).then_some(()))
        })
        .await?;
        let leads = Instant::now();
        Ok::<_, anyhow::Error>(leads.duration_since(begun) + load.given_after(leads).await?)
    };
    let given_again = given_again.await;
    // The fault ends in any case.
    match fault {
        Fault::Stopped | Fault::Killed => {}
        Fault::Frozen => {
            node.thaw(container.lab_pid)?;
            node.kubelet().thaw()?;
        }
        Fault::CutOff => node.netns().exec(&["nft", "delete table ip cut"]).await.map(drop)?,
        Fault::Refused => {
            let label = format!("{LABEL}={}", ns.name());
            let kinds = "validatingadmissionpolicybindings,validatingadmissionpolicies";
            cluster.site.kubectl(&["delete", kinds, "-l", &label]).await.map(drop)?;
        }
    }
    ns.record_time("until the next address", given_again?);

    let continues = !matches!(fault, Fault::Stopped | Fault::Killed);
    if continues {
        let before = lost_before.get(&old).copied().unwrap_or_default();
        wait_for(PATIENCE, &format!("{old} to report that it lost the Lease"), || async {
            Ok((lost_terms(cluster).await?.get(&old) > Some(&before)).then_some(()))
        })
        .await?;
        let (_, now) = release::container(cluster, &old).await?;
        ensure!(now.lab_pid == container.lab_pid, "{old} was started again");
    }
    // After this time, late writes of the old leader would be visible.
    load.given_after(Instant::now() + Duration::from_secs(1)).await?;
    load.end(ns).await?;
    release::wait_until_ready(cluster).await?;
    let new_holders = changes(cluster).await? - changes_before;
    // A controller reports a loss after the next one has the Lease, if its process had to wait.
    wait_for(PATIENCE, "a reported loss before each new holder of the Lease", || async {
        let now = lost_terms(cluster).await?;
        // A killed process reports no loss, and the next process of its pod counts from 0.
        let known = |pod: &String| if continues || *pod != old { lost_before.get(pod).copied() } else { None };
        let reported: i32 = now.iter().map(|(pod, lost)| lost - known(pod).unwrap_or_default()).sum();
        let losses = reported + i32::from(!continues);
        ensure!(new_holders <= losses, "{new_holders} new holders after {losses} losses; {now:?}");
        Ok(Some(()))
    })
    .await
}

/// Drops the forwarded packets from and to a pod. The kubelet still reaches the pod, so it does not restart it.
async fn cut(node: &Node, pod: &str) -> Result<()> {
    let rules = format!(
        "add table ip cut; add chain ip cut forward {{ type filter hook forward priority -10; }}; \
         add rule ip cut forward ip saddr {pod} drop; add rule ip cut forward ip daddr {pod} drop"
    );
    node.netns().exec(&["nft", &rules]).await.map(drop)
}

/// Refuses a pod's writes to Leases. The API server knows the pod from its token.
fn policy(scenario: &str, pod: &str) -> String {
    let name = "leader-refused.e2e.ironlb.io";
    format!(
        "apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {{name: {name}, labels: {{{LABEL}: {scenario}}}}}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - {{apiGroups: [coordination.k8s.io], apiVersions: [v1], resources: [leases], operations: [CREATE, UPDATE]}}
  validations:
    - expression: \"!('{pod}' in request.userInfo.?extra['authentication.kubernetes.io/pod-name'].orValue([]))\"
      message: not this pod
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {{name: {name}, labels: {{{LABEL}: {scenario}}}}}
spec: {{policyName: {name}, validationActions: [Deny]}}
"
    )
}

/// The pod of the leading controller.
pub(crate) async fn leader(cluster: &TestCluster) -> Result<String> {
    release::leader(cluster).await?.context("no controller leads")
}

/// How often the leader's Lease had a new holder.
pub async fn changes(cluster: &TestCluster) -> Result<i32> {
    let api: Api<Lease> = Api::namespaced(cluster.site.client(), release::NAMESPACE);
    let spec = api.get(release::LEADER).await?.spec.context("a Lease without a spec")?;
    Ok(spec.lease_transitions.unwrap_or_default())
}

/// How often each controller lost the Lease, from its metrics.
async fn lost_terms(cluster: &TestCluster) -> Result<BTreeMap<String, i32>> {
    let mut lost = BTreeMap::new();
    for pod in release::pods(cluster, "controller").await?.into_keys() {
        let terms = release::metrics(cluster, &pod).await?.sum("ironlb_controller_terms_lost_total", &[]);
        #[expect(clippy::cast_possible_truncation, reason = "a small counter")]
        lost.insert(pod, terms as i32);
    }
    Ok(lost)
}
