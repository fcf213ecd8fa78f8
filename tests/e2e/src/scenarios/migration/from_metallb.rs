//! The commands of docs/migration-from-metallb.md. No program of MetalLB runs: the scenario writes the statuses as
//! MetalLB does.

use std::path::PathBuf;

use anyhow::{Context, Result, ensure};
use ironlb_lab::wait_for;
use serde_json::{Value, json};

use crate::cluster::{CLIENT, PATIENCE};
use crate::long_connection::LongConnection;
use crate::namespace::{SCENARIO as LABEL, TestNamespace};
use crate::page::Page;
use crate::release::{self, checkout};
use crate::row::{self, Row, row};
use crate::runner::Scenario;
use crate::scenarios::connections::connecting_gives;
use crate::scenarios::diagnosis::explain::{Plugin, contains};
use crate::service_history::ServiceHistory;
use crate::{fabric, owner, prometheus, web};

/// It installs ironlb again, with the values that `ironlb migrate` writes.
pub const SCENARIO: Scenario = Scenario {
    name: "from-metallb",
    shows: "beside MetalLB, ironlb serves only Services with its class, and raises no critical alert; the commands of the guide and of the way back change no address; open connections survive the hand-over and the gradual rollback; doctor says to keep the old speakers while a session fails; addresses come back if MetalLB clears the statuses during its removal",
    first_address: 40,
    run: |ns| Box::pin(run(ns)),
};

/// Name, port, an annotation and the addresses of MetalLB's Services. Only `plain` would get the same address by
/// chance.
const SERVICES: [(&str, u16, (&str, &str), &str); 6] = [
    ("plain", 80, ("example.org/team", "shop"), "192.168.0.40"),
    ("dual", 80, ("example.org/team", "shop"), "192.168.0.46,fd00::46"),
    ("fixed", 80, ("metallb.io/loadBalancerIPs", "192.168.0.47"), "192.168.0.47"),
    ("named", 80, ("metallb.universe.tf/address-pool", "reserve"), "192.168.0.49"),
    ("shared-a", 80, ("metallb.universe.tf/allow-shared-ip", "key"), "192.168.0.45"),
    ("shared-b", 443, ("metallb.io/allow-shared-ip", "key"), "192.168.0.45"),
];

const SCALE_CONTROLLER: &str = "kubectl -n metallb-system scale deployment metallb-controller --replicas=";

async fn run(ns: &TestNamespace<'_>) -> Result<()> {
    let cluster = ns.cluster();
    Plugin::unpack(ns).await?;
    release::uninstall(cluster).await?;
    let guide = Guide { page: Page::read("docs/migration-from-metallb.md")?, ns, directory: ns.directory()? };
    create_state(&guide).await?;
    let history = ServiceHistory::open(ns).await?;

    guide.step("## 1. Convert").await?;
    let first_check = guide.step("Check what would change:").await?;
    ensure!(!first_check.contains("MetalLB's controller"), "{first_check}");
    install(&guide).await?;
    guide.check("Check once more").await?;
    check_warns_of_controller(&guide).await?;
    beside_metallb(ns).await?;
    prometheus::wait_for_no_critical_alert(ns, "ironlb_eip_addresses{eip='lan'}").await?;
    hand_over(&guide).await?;
    ensure!(guide.speakers().await? == cluster.site.nodes().len(), "MetalLB's speakers ended before step 5");
    failed_session_keeps_old_speakers(&guide).await?;
    guide.step("## 5. Stop").await?;
    ensure!(guide.speakers().await? == 0, "MetalLB's speakers still run");
    guide.check("Confirm that each address").await?;
    web::answers_come_from_all(ns, ns.vip(0), 1).await?;
    check_finds_mistakes(&guide).await?;

    roll_back_gradually(&guide).await?;
    finish_rollback(&guide).await?;

    install(&guide).await?;
    guide.step("### Direct rollback").await?;
    guide.step("### Return the Services").await?;
    finish_rollback(&guide).await?;
    history.no_address_changed().await?;

    removal_clears_statuses(&guide).await?;
    release::uninstall(cluster).await?;
    release::install(cluster).await
}

/// Steps 2 and 3.
async fn install(guide: &Guide<'_>) -> Result<()> {
    guide.step("## 2. Install ironlb").await?;
    guide.step("## 3. Stop").await?;
    guide.step("**If you use BGP**").await?;
    guide.run(&format!("kubectl label --overwrite -f moved/ironlb.yaml {LABEL}={}", guide.ns.name())).await?;
    let left = SERVICES.map(|(name, _, _, addresses)| row(name).is_held_by_other(addresses));
    row::check(guide.ns, &left).await
}

/// Step 4.
async fn hand_over(guide: &Guide<'_>) -> Result<()> {
    let ns = guide.ns;
    guide.check("Wait until all nodes have loaded").await?;
    let mut open = connect_through_each_node(ns).await?;
    guide.doctor_names("(step 4)").await?;

    guide.step("## 4. Hand over").await?;
    row::check(ns, &taken_over()).await?;
    owner::first_answer(ns.cluster(), ns.vip(0)).await?;
    open.iter_mut().try_for_each(LongConnection::works)?;
    guide.doctor_names("(step 5").await
}

/// Step 5 begins, and the first node gets no session.
async fn failed_session_keeps_old_speakers(guide: &Guide<'_>) -> Result<()> {
    let peer = json!({"conf": {"peerAs": 65000, "neighborAddress": "192.168.0.253"}});
    for (kind, name, spec) in
        [("BgpConf", "default", json!({"as": 65001, "listenPort": -1})), ("BgpPeer", "absent", peer)]
    {
        guide.ns.apply(&fabric::object(guide.ns, kind, name, spec)).await?;
    }

    let first_pod = "$(kubectl -n metallb-system get pods -o name | grep speaker | sed -n 1p)";
    guide.run(&format!("kubectl -n metallb-system delete {first_pod}")).await?;

    let advice = wait_for(PATIENCE, "doctor to name the session", || async {
        let advice = guide.run("ironlb doctor --no-connect --output json || true").await?;
        contains(&advice, &["to BgpPeer absent has the error BgpSessionDown", "Do not delete these pods yet"])?;
        Ok(Some(advice))
    })
    .await?;
    ensure!(!advice.contains("ironlb has taken over"), "{advice}");

    guide.run("kubectl delete bgppeers.network.kubesphere.io/absent bgpconf/default").await?;
    guide.doctor_names("(step 5").await
}

/// MetalLB may choose any node, so the client opens a connection through each one.
async fn connect_through_each_node(ns: &TestNamespace<'_>) -> Result<Vec<LongConnection>> {
    let vip = ns.vip(0);
    let client = ns.cluster().site.netns(CLIENT);
    let mut open = Vec::new();
    for node in ns.cluster().site.nodes() {
        connecting_gives(&node.netns(), (vip, 80).into(), Ok(())).await?;
        client.exec(&["ip", "route", "add", &vip.to_string(), "via", &node.ipv4().to_string()]).await?;
        let connection = LongConnection::begin(ns.cluster(), vip);
        client.exec(&["ip", "route", "delete", &vip.to_string()]).await?;
        open.push(connection?);
    }
    Ok(open)
}

/// The steps for Layer 2. A route of the client stands for MetalLB's answers.
async fn roll_back_gradually(guide: &Guide<'_>) -> Result<()> {
    let (ns, vip) = (guide.ns, guide.ns.vip(0).to_string());
    let client = ns.cluster().site.netns(CLIENT);
    let mut open = connect_through_each_node(ns).await?;
    let chosen = ns.cluster().site.nodes()[0].ipv4().to_string();
    client.exec(&["ip", "route", "add", &vip, "via", &chosen]).await?;

    for step in ["**A. Switch", "**C. Let all nodes forward", "**D. Start", "### Return the Services"] {
        guide.step(step).await?;
    }

    owner::no_answer(ns.cluster(), ns.vip(0)).await?;
    open.iter_mut().try_for_each(LongConnection::works)?;

    drop(open);
    guide.step("**G. Wait").await?;
    client.exec(&["ip", "route", "delete", &vip]).await.map(drop)
}

/// Checks the state after a rollback, and deletes the Eips.
async fn finish_rollback(guide: &Guide<'_>) -> Result<()> {
    let (ns, cluster) = (guide.ns, guide.ns.cluster());
    owner::no_answer(cluster, ns.vip(0)).await?;
    ensure!(guide.speakers().await? == cluster.site.nodes().len(), "MetalLB's speakers are not back");
    let services = ns.kubectl(&["get", "services", "-o", "yaml"]).await?;
    ensure!(!services.contains("ironlb.io/"), "marks of ironlb are left: {services}");
    guide.run("kubectl delete -f moved/ironlb.yaml").await.map(drop)
}

/// ironlb answers only for a Service with its class, and gives no address to one without a class.
async fn beside_metallb(ns: &TestNamespace<'_>) -> Result<()> {
    let texts = ["spec.loadBalancerClass: ironlb.io/ironlb", "to replace MetalLB"];
    let by_class = row("by-class").opt_in("").with("loadBalancerClass", json!("ironlb.io/ironlb"));
    let rows = [by_class.gets("192.168.0.41"), row("late").opt_in("").waits("OtherLoadBalancer", &texts)];
    row::apply_and_check(ns, &rows).await?;
    owner::first_answer(ns.cluster(), ns.vip(1)).await?;
    owner::no_answer(ns.cluster(), ns.vip(0)).await?;
    ns.kubectl(&["delete", "services", "by-class", "late"]).await.map(drop)
}

/// Before the hand-over, a controller of MetalLB that runs again does not fail the check.
async fn check_warns_of_controller(guide: &Guide<'_>) -> Result<()> {
    guide.run(&format!("{SCALE_CONTROLLER}1")).await?;

    let output = guide.step("Check once more").await?;

    contains(&output, &["MetalLB's controller"])?;
    guide.run(&format!("{SCALE_CONTROLLER}0")).await.map(drop)
}

/// The last check names a controller of MetalLB that runs, and a BgpPeer with which no node has a session.
async fn check_finds_mistakes(guide: &Guide<'_>) -> Result<()> {
    let fails_with = async |text: &str| {
        let output = guide.run("ironlb migrate metallb --check --output-dir moved || echo \"code $?\"").await?;
        ensure!(output.contains(text) && output.contains("code 3"), "{output}");
        Ok(())
    };
    guide.run(&format!("{SCALE_CONTROLLER}1")).await?;
    fails_with("MetalLB's controller is still running").await?;
    guide.run(&format!("{SCALE_CONTROLLER}0")).await?;

    let peer = json!({
        "apiVersion": "network.kubesphere.io/v1alpha2", "kind": "BgpPeer",
        "metadata": {"name": "silent", "labels": {LABEL: guide.ns.name()}},
        "spec": {"conf": {"peerAs": 65000, "neighborAddress": "192.0.2.1"}},
    });
    guide.ns.apply(&peer.to_string()).await?;
    let also_bgp =
        |value| format!(r#"kubectl patch eip reserve --type=merge -p '{{"spec": {{"bgp": {{"enabled": {value}}}}}}}'"#);
    guide.run(&also_bgp("true")).await?;
    fails_with("no node has a session with BgpPeer silent").await?;
    guide.run(&format!("{}\nkubectl delete bgppeer silent", also_bgp("null"))).await.map(drop)
}

/// The user skips steps 4 and 5, and MetalLB's controller sees its pools go.
async fn removal_clears_statuses(guide: &Guide<'_>) -> Result<()> {
    install(guide).await?;
    for (name, ..) in SERVICES {
        write_status(guide.ns, name, &Value::Null).await?;
    }
    guide.step("## 6. Remove MetalLB").await?;
    row::check(guide.ns, &taken_over()).await?;
    owner::first_answer(guide.ns.cluster(), guide.ns.vip(0)).await.map(drop)
}

fn taken_over() -> [Row; 6] {
    SERVICES.map(|(name, _, _, addresses)| match name {
        "shared-b" => row(name).has(addresses, "Shared", &["shared-a"]),
        _ => row(name).gets(addresses),
    })
}

struct Guide<'a> {
    page: Page,
    ns: &'a TestNamespace<'a>,
    directory: PathBuf,
}

impl Guide<'_> {
    async fn run(&self, commands: &str) -> Result<String> {
        // A second installation finds the namespace, and the scenario's own waits replace the pauses.
        let commands = commands.replace("kubectl create namespace", ": ").replace("sleep ", ": ");
        let commands = commands.replace("charts/ironlb", &checkout("charts/ironlb").display().to_string());
        self.ns.cluster().site.shell(&self.directory, &format!("PATH=$PWD:$PATH\n{commands}")).await
    }

    /// Runs the first commands after a text of the page.
    async fn step(&self, behind: &str) -> Result<String> {
        self.run(self.page.shell_after(behind)?).await.with_context(|| behind.to_owned())
    }

    /// Repeats a check, because the check needs the reports of the speakers.
    async fn check(&self, behind: &str) -> Result<()> {
        wait_for(PATIENCE, "the check of the guide to pass", || async { self.step(behind).await.map(|_| Some(())) })
            .await
    }

    /// Waits until `doctor` finds no error, and names this step.
    async fn doctor_names(&self, step: &str) -> Result<()> {
        wait_for(PATIENCE, "doctor to name the next step", || async {
            contains(&self.run("ironlb doctor --no-connect --output json").await?, &[step]).map(Some)
        })
        .await
    }

    /// The number of MetalLB's speaker pods.
    async fn speakers(&self) -> Result<usize> {
        Ok(self.run("kubectl -n metallb-system get pods -o name").await?.matches("speaker").count())
    }
}

/// Creates MetalLB's release, its pools and its Services.
async fn create_state(guide: &Guide<'_>) -> Result<()> {
    let (ns, fixtures) = (guide.ns, checkout("tests/e2e/fixtures/metallb"));
    let chart = fixtures.join("chart").display().to_string();
    guide.run(&format!("helm install metallb {chart} -n metallb-system --create-namespace --wait")).await?;
    ns.cluster().site.apply(&std::fs::read_to_string(fixtures.join("pools.yaml"))?).await?;
    // A tenant's DaemonSet with MetalLB's name stays until the end, and never counts.
    let tenant =
        format!("helm template {chart} | kubectl -n {} create -l app.kubernetes.io/component=speaker -f -", ns.name());
    guide.run(&tenant).await?;
    ns.deploy_web(1).await?;
    for (name, port, (key, value), addresses) in SERVICES {
        let pool = if name == "named" { "reserve" } else { "lan" };
        let service = json!({
            "apiVersion": "v1", "kind": "Service",
            "metadata": {"name": name, "annotations": {key: value, "metallb.io/ip-allocated-from-pool": pool}},
            "spec": {
                "type": "LoadBalancer", "selector": {"app": "web"}, "ports": [{"port": port, "targetPort": 8080}],
                "ipFamilyPolicy": if addresses.contains(',') { "RequireDualStack" } else { "SingleStack" },
            },
        });
        ns.apply(&service.to_string()).await?;
        write_status(ns, name, &addresses.split(',').map(|ip| json!({"ip": ip})).collect()).await?;
    }
    Ok(())
}

pub(crate) async fn write_status(ns: &TestNamespace<'_>, name: &str, ingress: &Value) -> Result<()> {
    let patch = json!({"status": {"loadBalancer": {"ingress": ingress}}}).to_string();
    let options = ["--subresource=status", "--field-manager=controller", "--type=merge", "--patch", &patch];
    ns.kubectl(&[["patch", "service", name].as_slice(), &options].concat()).await.map(drop)
}
