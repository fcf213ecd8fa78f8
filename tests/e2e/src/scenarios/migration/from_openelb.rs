//! A cluster with OpenELB 0.5 and 0.6, and the installation of ironlb.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::time::Instant;

use anyhow::{Context, Result, bail, ensure};
use ironlb_api::Eip;
use ironlb_lab::arp::ArpQuery;
use ironlb_lab::wait_for;
use kube::ResourceExt;
use kube::api::{Api, ListParams};

use crate::cluster::{CLIENT, PATIENCE};
use crate::long_connection::BusyConnections;
use crate::namespace::{SCENARIO as LABEL, TestNamespace};
use crate::page::Page;
use crate::release::{self, IMAGE, NAMESPACE, RELEASE, checkout};
use crate::row::{self, Row, row};
use crate::runner::Scenario;
use crate::scenarios::connections;
use crate::service_history::ServiceHistory;
use crate::{owner, prometheus, web};

/// The cluster has no ironlb at first.
pub const SCENARIO: Scenario = Scenario {
    name: "take-over",
    shows: "while OpenELB runs, ironlb changes nothing, answers nothing, raises no critical alert, and lists the objects to remove; after the commands of the guide, ironlb serves all Services, no address has changed, and no open connection was reset; a tenant's Deployment with OpenELB's name does not count; OpenELB withdraws no address after the take-over, and the rollback works",
    first_address: 91,
    run: |ns| Box::pin(run(ns)),
};

/// The namespace of OpenELB's workloads.
const OPENELB: &str = "load-balancers";

/// The kinds that OpenELB sets finalizers on.
const KINDS: &str = "eips.network.kubesphere.io,bgpconfs.network.kubesphere.io,bgppeers.network.kubesphere.io";

/// Layer 2 vips of both versions for which nobody answers before the switch.
const VIPS: [u8; 3] = [91, 93, 104];

/// The other Layer 2 vips, each with the node on which the stand-in for OpenELB answers.
const ANSWERED: [(u8, &str); 4] = [(92, "n1"), (102, "n1"), (101, "n2"), (106, "n2")];

/// The chart values of the guide.
pub const VALUES: &str = "serviceSelection=annotated,monitoring.openelbMetrics=true";

async fn run(ns: &TestNamespace<'_>) -> Result<()> {
    let site = &ns.cluster().site;
    create_state(ns).await?;
    // A tenant's Deployment. It stays until the end.
    ns.kubectl(&["create", "deployment", "openelb-controller", "--image=none", "--replicas=0"]).await?;
    let history = ServiceHistory::open(ns).await?;
    let before = versions(ns).await?;
    let open = open_connections(ns).await?;

    release::install(ns.cluster()).await?;
    let event = openelb_event(ns, |text| text.contains("openelb-manager")).await?;
    for what in [
        "DaemonSet load-balancers/openelb-keepalive-vip",
        "DaemonSet load-balancers/openelb-speaker",
        "Deployment load-balancers/openelb-controller",
        "Deployment load-balancers/openelb-manager",
        "MutatingWebhookConfiguration openelb-admission",
        "ValidatingWebhookConfiguration openelb-admission",
    ] {
        ensure!(event.contains(what), "the Event lacks {what}: {event}");
    }
    observes(ns, &before).await?;

    let guide = Guide::open(ns)?;
    guide.check_before().await?;
    guide.check_both().await?;
    prometheus::wait_for_no_critical_alert(ns, "ironlb_addresses_unannounced{reason='OpenElbRunning'}").await?;

    // The speakers last. Each remaining object of OpenELB keeps ironlb passive.
    let removal: Vec<&str> = guide.page.shell_after("but keep the pods of the speakers:")?.lines().collect();
    let [webhooks, controller, speakers] = removal[..] else { bail!("not three commands: {removal:#?}") };
    guide.run(webhooks).await?;
    guide.run(controller).await?;
    guide.run("kubectl -n openelb-system delete deployment/openelb-manager daemonset/openelb-keepalive-vip").await?;
    openelb_event(ns, |text| text.contains("remove DaemonSet load-balancers/openelb-speaker (")).await?;
    observes(ns, &before).await?;
    for node in site.nodes() {
        connections::reports(ns, node.name(), |status| status.families.iter().flatten().next().is_some()).await?;
    }
    guide.run(speakers).await?;

    let removed = Instant::now();
    owner::first_answer(ns.cluster(), vip(91)).await?;
    println!("    first answer {:.1?} after the removal of OpenELB", removed.elapsed());
    guide.shows("delete the pods one at a time:", &["openelb-speaker"]).await?;
    change_stand_in(ns, "delete").await?;
    connections_have_survived(ns, open).await?;
    taken_over(ns, &history).await?;
    guide.check_after().await?;
    openelb_returns(&guide).await?;
    objects_can_be_deleted(ns, &history).await?;
    guide.remove_rest().await
}

/// Adds or deletes the stand-in for OpenELB's ARP replies. Linux answers for a local route, and as with OpenELB, no
/// interface has the address.
async fn change_stand_in(ns: &TestNamespace<'_>, action: &str) -> Result<()> {
    for (last, node) in ANSWERED {
        let route = ["ip", "route", action, "local", &vip(last).to_string(), "dev", "lo"];
        ns.cluster().site.netns(node).exec(&route).await?;
    }
    Ok(())
}

async fn open_connections(ns: &TestNamespace<'_>) -> Result<BusyConnections> {
    change_stand_in(ns, "add").await?;
    let client = ns.cluster().site.netns(CLIENT);
    let mut open = BusyConnections::default();
    for (last, _) in ANSWERED {
        connections::connecting_gives(&client, (vip(last), 80).into(), Ok(())).await?;
        open.open(&client, &[vip(last).into()], 3)?;
    }
    Ok(open)
}

async fn connections_have_survived(ns: &TestNamespace<'_>, open: BusyConnections) -> Result<()> {
    let mut moved = 0;
    for (last, node) in ANSWERED {
        moved += usize::from(owner::of(ns.cluster(), vip(last)).await?.name() != node);
    }
    ensure!(moved > 0, "ironlb has chosen the stand-in's node for each vip, so no connection was at risk");
    // The last reply that the client has seen may be from the stand-in.
    ns.cluster().site.netns(CLIENT).exec(&["ip", "neighbor", "flush", "all"]).await?;
    let broken = open.broken(PATIENCE).await;
    ns.print(&format!("{moved} vips moved; {} of {} open connections failed", broken.len(), open.count()));
    ensure!(broken.is_empty(), "{broken:#?}");
    Ok(())
}

/// OpenELB is installed again. Controllers and speakers that start afterwards serve, and those of a new installation
/// wait.
async fn openelb_returns(guide: &Guide<'_>) -> Result<()> {
    let (ns, cluster) = (guide.ns, guide.ns.cluster());
    guide.run("helm install openelb openelb/openelb -n openelb-system --skip-crds --set speaker.layer2=true").await?;
    guide.shows("With Helm, save its version and values:", &[]).await?;
    cluster.site.kubectl(&["--namespace", NAMESPACE, "delete", "pods", "--all"]).await?;
    release::wait_until_ready(cluster).await?;
    let fits = |text: &str| text.contains("remove Deployment load-balancers/openelb-controller,");
    events(ns, "six-layer2", "OpenElbRunning", fits).await?;
    owner::of(cluster, vip(91)).await?;

    guide.shows("uninstall its release", &[]).await?;
    guide.run(&guide.page.shell_after("### Direct rollback")?.replace("VERSION", "0.6.1")).await?;
    owner::no_answer(cluster, vip(91)).await?;
    guide.shows("give the Services back to it", &["six-plain"]).await?;
    let service = ns.kubectl(&["get", "service", "six-plain", "-o", "yaml"]).await?;
    ensure!(service.contains("finalizer.lb.kubesphere.io") && !service.contains("ironlb.io/"), "{service}");
    let before = versions(ns).await?;
    release::install(cluster).await?;
    observes(ns, &before).await?;
    guide.shows("delete these objects, in this order:", &["openelb-controller"]).await?;
    owner::first_answer(cluster, vip(91)).await.map(drop)
}

/// Runs the commands of docs/migration-from-openelb.md. Only OpenELB's namespace and chart are replaced.
struct Guide<'a> {
    page: Page,
    ns: &'a TestNamespace<'a>,
    directory: PathBuf,
}

impl<'a> Guide<'a> {
    fn open(ns: &'a TestNamespace<'a>) -> Result<Self> {
        Ok(Self { page: Page::read("docs/migration-from-openelb.md")?, ns, directory: ns.directory()? })
    }

    async fn run(&self, commands: &str) -> Result<String> {
        let chart = format!("'{}'", checkout("tests/e2e/fixtures/openelb/chart").display());
        let commands = commands.replace("openelb-system", OPENELB).replace("openelb/openelb", &chart);
        self.ns.cluster().site.shell(&self.directory, &commands).await
    }

    /// Runs the first commands after a text of the page. Their output must contain all `facts`.
    async fn shows(&self, behind: &str, facts: &[&str]) -> Result<String> {
        let printed = self.run(self.page.shell_after(behind)?).await?;
        for fact in facts {
            ensure!(printed.contains(fact), "{fact:?} is missing after {behind:?}:\n{printed}");
        }
        Ok(printed)
    }

    /// Section 1: copies, protocols, and the requests of each Service.
    async fn check_before(&self) -> Result<()> {
        self.shows("Then back up your objects:", &[]).await?;
        for (file, holds) in [("pools.yaml", "192.168.0.91-192.168.0.97"), ("services.yaml", "ip: 192.168.0.91")] {
            let text = std::fs::read_to_string(self.directory.join(file)).context(file)?;
            ensure!(text.contains(holds), "{file} does not contain {holds}");
        }
        let columns = |line: &str| line.split_whitespace().map(str::to_owned).collect::<Vec<_>>();
        let pools = self.shows("List the protocols of your pools.", &[]).await?;
        let has = |table: &str, wanted: &[&str]| table.lines().any(|line| columns(line) == wanted);
        ensure!(has(&pools, &["six-layer2", "layer2", "192.168.0.91-192.168.0.97", "<none>"]), "{pools}");
        // ironlb's CRD is installed already, and fills in the default.
        ensure!(has(&pools, &["six-bgp", "bgp", "198.51.100.0/29", "<none>"]), "{pools}");
        let services = self.shows("List the Services that OpenELB serves", &[]).await?;
        let plain = [self.ns.name(), "six-plain", "192.168.0.91", "six-layer2", "openelb", "<none>", "<none>"];
        ensure!(has(&services, &plain), "{services}");
        let named = |name: &str| services.lines().find(|line| columns(line).get(1).is_some_and(|word| word == name));
        let unannotated = named("six-unannotated").map(columns).with_context(|| services.clone())?;
        ensure!(unannotated.get(4).is_some_and(|word| word != "openelb"), "{unannotated:?}");
        let node_proxy = named("six-node-proxy").map(columns).with_context(|| services.clone())?;
        ensure!(node_proxy.last().is_some_and(|word| word != "<none>"), "{node_proxy:?}");
        Ok(())
    }

    /// Section 2: the installation, the reports while both load balancers run, and a policy.
    async fn check_both(&self) -> Result<()> {
        let install = self.page.shell_after("## 2. Install ironlb")?;
        let wanted = format!(
            "helm install {RELEASE} charts/ironlb --namespace {NAMESPACE} --set {IMAGE} \\\n    --set {VALUES}"
        );
        ensure!(install.contains(&wanted), "the page installs with {install:?}, the scenarios with {wanted:?}");
        let behind = "ironlb is waiting for, run:";
        let output = self.shows(behind, &["OpenElbRunning", "WITHHELD"]).await?;
        let withheld = output.lines().skip_while(|line| !line.contains("WITHHELD")).skip(1);
        ensure!(withheld.clone().count() == self.ns.cluster().site.nodes().len(), "{output}");

        let behind = "If the BgpConf names a policy";
        let given = self.page.shell_after(behind)?.replace("NAME", "our-policy");
        self.run("kubectl -n openelb-system create configmap our-policy --from-literal=gobgp.conf='# none'").await?;
        self.run(&given).await?;
        let moved = self.run(&format!("kubectl -n {NAMESPACE} get configmap our-policy -o yaml")).await?;
        ensure!(moved.contains("# none"), "{moved}");
        self.run(&format!("kubectl -n {NAMESPACE} delete configmap our-policy")).await.map(drop)
    }

    /// Section 4: the result.
    async fn check_after(&self) -> Result<()> {
        let facts = ["TakenOver", "six-layer2", "six-plain", "WITHHELD"];
        self.shows("## 4. Verify the migration", &facts).await.map(drop)
    }

    /// Removes the rest of OpenELB.
    async fn remove_rest(&self) -> Result<()> {
        self.shows("Finally, delete the rest of OpenELB:", &[]).await?;
        let left = self.ns.cluster().site.kubectl(&["get", "namespaces", "-o=name"]).await?;
        ensure!(!left.contains(OPENELB), "{left}");
        Ok(())
    }
}

/// Creates the objects that OpenELB leaves.
async fn create_state(ns: &TestNamespace<'_>) -> Result<()> {
    let site = &ns.cluster().site;
    site.apply(&fixture("chart/crds/crds.yaml")?).await?;
    site.kubectl(&["wait", "--for=condition=Established", "crd", "--all", "--timeout=10m"]).await?;
    wait_for(PATIENCE, "the older version of the Eip to be served", || async {
        site.apply(&fixture("eip-v1alpha1.yaml")?).await.map(Some)
    })
    .await?;
    for version in ["0.5", "0.6"] {
        let mut state = fixture(&format!("state-{version}.yaml"))?;
        // An older API server does not have this field.
        if site.minor_version()? < 30 {
            state = state.replace(", ipMode: VIP", "");
        }
        site.apply(&state).await?;
        site.kubectl_with(&["replace", "--subresource=status", "-f", "-"], &with_status(&state)).await?;
    }
    site.kubectl(&["label", KINDS, "--all", &format!("{LABEL}={}", ns.name())]).await?;
    ns.kubectl(&["delete", "service", "six-deleted", "--wait=false"]).await?;
    site.kubectl(&["delete", "eip", "six-leaving", "--wait=false"]).await?;
    ns.deploy_web(1).await?;
    // Last: without a running server, OpenELB's webhooks refuse every Service and Eip.
    site.apply(&fixture("workloads.yaml")?).await?;
    let speakers = ["--namespace", OPENELB, "rollout", "status", "daemonset/openelb-speaker"];
    site.kubectl(&speakers).await.map(drop)
}

fn fixture(name: &str) -> Result<String> {
    let file = checkout("tests/e2e/fixtures/openelb").join(name);
    std::fs::read_to_string(&file).with_context(|| file.display().to_string())
}

/// The documents with a status.
fn with_status(manifests: &str) -> String {
    manifests.split("\n---\n").filter(|document| document.contains("\nstatus:")).collect::<Vec<_>>().join("\n---\n")
}

/// Checks that ironlb changed no object, answers for no vip, and reports the reason.
async fn observes(ns: &TestNamespace<'_>, before: &BTreeMap<String, String>) -> Result<()> {
    for last in VIPS {
        let query = ArpQuery { requests: 5, ..ArpQuery::default() };
        let answers = owner::ask(ns.cluster(), vip(last), query).await?.by_mac();
        ensure!(answers.is_empty(), "{} is answered while OpenELB runs, by {answers:?}", vip(last));
    }
    wait_for(PATIENCE, "a speaker to report why it does not answer", || async {
        let speakers = owner::speakers(ns.cluster()).await?;
        let withheld = speakers.values().filter_map(|status| status.withheld.as_ref()).flatten();
        let reasons: Vec<_> = withheld.filter_map(|withheld| withheld.reason.as_deref()).collect();
        Ok(reasons.contains(&"OpenElbRunning").then_some(()))
    })
    .await?;
    let now = versions(ns).await?;
    ensure!(now == *before, "ironlb changed objects while OpenELB runs: {before:?} became {now:?}");
    Ok(())
}

/// The resourceVersion of every object that OpenELB writes.
async fn versions(ns: &TestNamespace<'_>) -> Result<BTreeMap<String, String>> {
    let kinds = format!("services,{KINDS}");
    let path = "jsonpath={range .items[*]}{.kind}/{.metadata.name} {.metadata.resourceVersion}{\"\\n\"}{end}";
    let shown = ns.kubectl(&["get", &kinds, "-o", path]).await?;
    let lines = shown.lines().filter_map(|line| line.split_once(' '));
    Ok(lines.map(|(object, version)| (object.to_owned(), version.to_owned())).collect())
}

/// Waits for an Event on an Eip that reports OpenELB and for which `fits` is true. Returns its message.
async fn openelb_event(ns: &TestNamespace<'_>, fits: impl Fn(&str) -> bool) -> Result<String> {
    events(ns, "six-layer2", "OpenElbRunning", fits).await
}

async fn events(ns: &TestNamespace<'_>, eip: &str, reason: &str, fits: impl Fn(&str) -> bool) -> Result<String> {
    let fields = format!("--field-selector=involvedObject.kind=Eip,involvedObject.name={eip},reason={reason}");
    let path = "jsonpath={range .items[*]}{.message}{\"\\n\"}{end}";
    wait_for(PATIENCE, &format!("an Event {reason} on Eip {eip}"), || async {
        let notes = ns.cluster().site.kubectl(&["get", "events", "--namespace=default", &fields, "-o", path]).await?;
        let fitting = notes.lines().find(|note| fits(note)).map(str::to_owned);
        fitting.map(Some).with_context(|| format!("the Events are:\n{notes}"))
    })
    .await
}

/// The expected result for each Service.
fn rows() -> Vec<Row> {
    vec![
        row("six-plain").gets("192.168.0.91"),
        row("six-first").gets("192.168.0.92"),
        row("six-second").has("192.168.0.92", "Shared", &["take-over/six-first"]),
        row("six-lost").gets("192.168.0.93"),
        row("six-clash-a").has("192.168.0.95", "PortConflict", &["take-over/six-clash-b", "80/TCP"]),
        row("six-clash-b").has("192.168.0.95", "PortConflict", &["take-over/six-clash-a", "80/TCP"]),
        row("six-bgp").gets("198.51.100.0"),
        row("six-full").gets("198.51.100.77"),
        row("six-disabled").gets("198.51.100.80"),
        row("six-v6").gets("2001:db8:6::"),
        row("six-leaving").has("198.51.100.90", "AddressNotInEip", &[]),
        row("six-poolless").has("198.51.100.200", "AddressNotInEip", &[]),
        row("six-orphan").waits("EipNotFound", &["six-no-more"]),
        row("six-node-proxy").waits("EipNotFound", &["six-no-more"]),
        row("six-internal").is_released(),
        row("five-plain").gets("192.168.0.101"),
        row("five-two-requests").has("192.168.0.102", "ConflictingRequests", &["192.168.0.103"]),
        row("five-named").gets("192.168.0.104"),
        row("five-old").gets("192.168.0.106"),
    ]
}

/// The expected field `used` of each Eip.
const USED: [(&str, &[(&str, &str)]); 7] = [
    (
        "six-layer2",
        &[
            ("192.168.0.91", "take-over/six-plain"),
            ("192.168.0.92", "take-over/six-first;take-over/six-second"),
            ("192.168.0.93", "take-over/six-lost"),
            ("192.168.0.95", "take-over/six-clash-a;take-over/six-clash-b"),
        ],
    ),
    ("six-bgp", &[("198.51.100.0", "take-over/six-bgp"), ("198.51.100.1", "take-over/six-unannotated")]),
    ("six-full", &[("198.51.100.77", "take-over/six-full")]),
    ("six-disabled", &[("198.51.100.80", "take-over/six-disabled")]),
    ("six-v6", &[("2001:db8:6::", "take-over/six-v6")]),
    (
        "five-layer2",
        &[
            ("192.168.0.101", "take-over/five-plain"),
            ("192.168.0.102", "take-over/five-two-requests"),
            ("192.168.0.104", "take-over/five-named"),
        ],
    ),
    ("five-old", &[("192.168.0.106", "take-over/five-old")]),
];

/// Checks that ironlb serves everything and that no address has changed.
async fn taken_over(ns: &TestNamespace<'_>, history: &ServiceHistory) -> Result<()> {
    row::check(ns, &rows()).await?;
    ns.event("six-unannotated", "NotServed").await?;
    wait_for(PATIENCE, "every finalizer of OpenELB to be removed", || async {
        let left = finalizers(ns).await?;
        ensure!(left.is_empty(), "finalizers are left: {left:?}");
        Ok(Some(()))
    })
    .await?;
    let eips = Api::<Eip>::all(ns.cluster().site.client()).list(&ListParams::default()).await?;
    let eips: Vec<String> = eips.iter().map(ResourceExt::name_any).collect();
    ensure!(eips.len() == USED.len() && !eips.contains(&"six-leaving".to_owned()), "the Eips are {eips:?}");
    for (eip, used) in USED {
        let wanted: BTreeMap<String, String> =
            used.iter().map(|(address, holders)| ((*address).to_owned(), (*holders).to_owned())).collect();
        wait_for(PATIENCE, &format!("Eip {eip} to list its Services"), || async {
            let status = ns.eip_status(eip).await?;
            let shown = status.used.clone().unwrap_or_default();
            ensure!(shown == wanted, "the status lists {shown:?}");
            ensure!(status.usage == Some(i64::try_from(wanted.len())?), "usage is {:?}", status.usage);
            Ok(Some(()))
        })
        .await?;
    }
    events(ns, "six-layer2", "TakenOver", |text| text.starts_with("taken over from OpenELB: ")).await?;
    // Objects that were written in the older version exist in both versions.
    let old =
        ["get", "eips.v1alpha1.network.kubesphere.io", "five-old", "-o", "jsonpath={.spec.address} {.status.usage}"];
    let shown = ns.cluster().site.kubectl(&old).await?;
    ensure!(shown == "192.168.0.105-192.168.0.106 1", "v1alpha1 shows {shown}");

    for last in VIPS {
        owner::first_answer(ns.cluster(), vip(last)).await?;
    }
    owner::of(ns.cluster(), vip(91)).await?;
    owner::of(ns.cluster(), vip(101)).await?;
    web::answers_come_from_all(ns, vip(91), 1).await?;

    // This Service has no annotation. ironlb has removed OpenELB's data from it.
    ns.kubectl(&["delete", "service", "six-unannotated"]).await?;
    history.no_address_changed().await
}

/// All objects with a finalizer.
async fn finalizers(ns: &TestNamespace<'_>) -> Result<Vec<String>> {
    let kinds = format!("services,{KINDS}");
    let path = "jsonpath={range .items[*]}{.kind}/{.metadata.name} {.metadata.finalizers}{\"\\n\"}{end}";
    let shown = ns.kubectl(&["get", &kinds, "-o", path]).await?;
    Ok(shown.lines().map(str::trim_end).filter(|line| line.contains(' ')).map(str::to_owned).collect())
}

/// Checks that the objects can be deleted, and that their addresses are free then. A request that was ignored takes
/// effect when it is the only one.
async fn objects_can_be_deleted(ns: &TestNamespace<'_>, history: &ServiceHistory) -> Result<()> {
    let gone = history.states("six-plain", 0).await?;
    ensure!(!gone.is_empty(), "the history is empty");
    let patch =
        ["patch", "service", "five-two-requests", "--type=merge", "--patch", r#"{"spec":{"loadBalancerIP":null}}"#];
    ns.kubectl(&patch).await?;
    row::check(ns, &[row("five-two-requests").gets("192.168.0.103")]).await?;
    ns.kubectl(&["delete", "services", "--all"]).await?;
    for (eip, _) in USED {
        ns.eip_shows(eip, &[]).await?;
    }
    let site = &ns.cluster().site;
    site.kubectl(&["delete", KINDS, "--all"]).await.map(drop)
}

/// The addresses in the fixtures belong to the site's LAN.
fn vip(last: u8) -> Ipv4Addr {
    Ipv4Addr::new(192, 168, 0, last)
}
