//! `make demo` starts a site, installs ironlb and shows its features. All numbers are from the running site.
//!
//! The demo removes the site at its end. With `KEEP=1` the site stays: `demo kubectl ...` and `demo exec HOST ...` run
//! commands in it, and `demo down` removes it. `demo small` needs no site and no root.

mod bgp;
mod small;

use std::collections::BTreeMap;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{IpAddr, Ipv4Addr, TcpStream};
use std::path::Path;
use std::process::ExitCode;
use std::sync::mpsc::{self, TryRecvError};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use ironlb_api::names::condition;
use ironlb_e2e::cluster::{CLIENT, PATIENCE, TestCluster};
use ironlb_e2e::console::Console;
use ironlb_e2e::namespace::TestNamespace;
use ironlb_e2e::release::{self, NAMESPACE, checkout};
use ironlb_e2e::{evidence, failover, handover, manifests, owner, web};
use ironlb_lab::arp::ArpQuery;
use ironlb_lab::router::StartError;
use ironlb_lab::sandbox::State;
use ironlb_lab::{Lifetime, Node, Sandbox, SiteSpec, Software, sandbox, visit, wait_for};

/// The Eip in `examples/layer2/eip.yaml`.
const EIP: &str = "layer2-pool";
/// The number of connections that are counted by pod.
const CONNECTIONS: usize = 100;
/// How long the download continues after the drain. Chosen: without the client's ACKs, the pod would stop sending much
/// earlier.
const AFTER_DRAIN: Duration = Duration::from_secs(5);

fn main() -> Result<ExitCode> {
    // First, because the nodes of the site start from this executable too.
    sandbox::run_role()?;
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let words: Vec<&str> = arguments.iter().map(String::as_str).collect();
    match words.as_slice() {
        [] => show(),
        ["small"] => tokio::runtime::Runtime::new()?.block_on(small::show()),
        ["down"] => down(),
        ["kubectl", ..] => within(|| visit::kubectl(&arguments[1..])),
        ["exec", host, _, ..] => within(|| visit::on_host(host, &arguments[2..])),
        _ => {
            anyhow::bail!(
                "usage: demo [small | down | kubectl ARGUMENTS... | exec HOST COMMAND...]; KEEP=1 leaves the site up"
            )
        }
    }
}

/// Runs `work` inside the kept site.
fn within(work: impl FnOnce() -> Result<ExitCode>) -> Result<ExitCode> {
    if sandbox::is_inside() {
        return work();
    }
    Ok(visit::exit_code(kept_site()?.context("no demo runs; `make demo KEEP=1` starts one")?.run_again_inside()?))
}

/// The site of an earlier `make demo KEEP=1`. Sites of the program `lab` do not count.
fn kept_site() -> Result<Option<State>> {
    let is_demo = |site: &State| site.command.first().is_some_and(|program| Path::new(program).ends_with("demo"));
    Ok(State::all()?.into_iter().find(|site| site.kept && is_demo(site)))
}

fn down() -> Result<ExitCode> {
    while let Some(site) = kept_site()? {
        site.end()?;
    }
    println!("no demo runs now");
    Ok(ExitCode::SUCCESS)
}

fn show() -> Result<ExitCode> {
    let keep = std::env::var_os("KEEP").is_some_and(|value| value == "1");
    ensure!(
        !keep || sandbox::is_inside() || kept_site()?.is_none(),
        "a demo runs already; `make demo-down` removes it"
    );
    let sandbox = sandbox::enter(if keep { Lifetime::UntilTakenDown } else { Lifetime::OfTheCommand })?;
    let runtime = tokio::runtime::Runtime::new().context("a runtime")?;
    runtime.block_on(async {
        let mut console = Console::stdout();
        let cluster = site(&mut console, &sandbox).await?;
        if let Err(error) = cluster.site.watch(on_site(&mut console, &cluster)).await {
            if !error.is::<StartError>() {
                evidence::print(&cluster, Some("default")).await;
            }
            console.fault(&format!("{error:#}"));
            return Ok(ExitCode::FAILURE);
        }
        if keep {
            kept(&mut console, &sandbox)?;
        } else {
            console.step("The site is removed");
            let (outcome, took) = console.waiting("removing the site", cluster.site.down()).await;
            outcome?;
            console.fact(&format!("the site was removed after {:.1} s", took.as_secs_f64()));
        }
        Ok(ExitCode::SUCCESS)
    })
}

/// Starts the site without ironlb.
async fn site(console: &mut Console, sandbox: &Sandbox) -> Result<TestCluster> {
    console.step("A site on this machine");
    console.print("Three nodes, two clients and two routers on one LAN, in network namespaces.");
    console.print("Kubernetes is real. Each node runs a kubelet, containerd and kube-proxy.");
    // In the site's directory, which is removed with the site.
    let records = Path::new(sandbox::SITE_DIRECTORY).join("demo");
    let routers = |spec: SiteSpec| spec.router_with_client(Software::Frr).router_with_client(Software::Frr);
    let spec = routers(SiteSpec::new(3).clients(2));
    let begin = Instant::now();
    let mut cluster = TestCluster::without_ironlb(sandbox, spec, &[], &records).await?;
    // The default of a BgpPeer. With the interval of tests, a power cut costs clients 7 s.
    cluster.bfd_ms = 300;
    console.print(&format!("the site runs after {:.1} s", begin.elapsed().as_secs_f64()));
    kubectl(console, &cluster, &["get", "nodes", "-o", "wide"]).await?;
    Ok(cluster)
}

async fn on_site(console: &mut Console, cluster: &TestCluster) -> Result<()> {
    let ns = TestNamespace::existing(cluster, "default", 91);
    installed(console, cluster).await?;
    let vip = served(console, &ns).await?;
    answered(console, cluster, vip).await?;
    spread(console, &ns, vip).await?;
    requested(console, &ns).await?;
    refused(console, &ns).await?;
    drained(console, &ns, vip).await?;
    fail_over(console, &ns, vip, false).await?;
    fail_over(console, &ns, vip, true).await?;
    both_families(console, &ns).await?;
    freed(console, &ns, vip).await?;
    bgp::show(console, &ns).await
}

async fn installed(console: &mut Console, cluster: &TestCluster) -> Result<()> {
    console.step("ironlb, by Helm");
    console.print("One image with one binary: two controllers, of which one leads, and a speaker on every node.");
    let (done, took) = console.waiting("helm install ironlb charts/ironlb", release::install(cluster)).await;
    done?;
    console.fact(&format!("all pods are ready after {:.1} s", took.as_secs_f64()));
    kubectl(console, cluster, &["--namespace", NAMESPACE, "get", "pods", "-o", "wide"]).await
}

async fn served(console: &mut Console, ns: &TestNamespace<'_>) -> Result<Ipv4Addr> {
    console.step("An Eip, and a Service with an address from it");
    console.print("A Layer 2 quick start from examples/: an Eip with ten addresses of the LAN, two pods, a Service.");
    for file in ["layer2/eip.yaml", "web.yaml", "layer2/service.yaml"] {
        let output = ns.apply_example(&checkout("examples").join(file)).await?;
        console.command(&format!("kubectl apply -f examples/{file}"), &output);
    }
    let (vip, took) = console.waiting("the Service's address", ns.address_of("web")).await;
    let vip = vip?;
    console.fact(&format!("web has {vip}, after {} ms", took.as_millis()));
    ns.eip_shows(EIP, &[(vip, "web")]).await?;
    kubectl(console, ns.cluster(), &["get", "service", "web"]).await?;
    kubectl(console, ns.cluster(), &["get", "eip"]).await?;
    Ok(vip)
}

async fn answered(console: &mut Console, cluster: &TestCluster, vip: Ipv4Addr) -> Result<()> {
    console.step("One node answers for the address");
    console.print("A client sends 20 ARP requests and counts all replies.");
    let (node, _) = console.waiting("the first answer", owner::of(cluster, vip)).await;
    let node = node?;
    let answers = owner::ask(cluster, vip, ArpQuery::default()).await?;
    let latency: Vec<Duration> = answers.by_request.iter().flatten().map(|answer| answer.after).collect();
    for (mac, count) in answers.by_mac() {
        console.fact(&format!("{mac} ({1}) answered {count} of {0} requests", answers.requests(), node.name()));
    }
    if let (Some(least), Some(most)) = (latency.iter().min(), latency.iter().max()) {
        console.fact(&format!("in {} to {} \u{b5}s", least.as_micros(), most.as_micros()));
    }
    console.print("The Speaker objects show the owners:");
    owner::wait_until_reported(cluster, vip, node).await?;
    kubectl(console, cluster, &["get", "speakers"]).await
}

async fn spread(console: &mut Console, ns: &TestNamespace<'_>, vip: Ipv4Addr) -> Result<()> {
    console.step("kube-proxy forwards to all ready pods");
    ns.wait_for_rollout().await?;
    for pods in [2, 3] {
        if pods == 3 {
            let output = ns.kubectl(&["scale", "deployment", "web", "--replicas=3"]).await?;
            console.command("kubectl scale deployment web --replicas=3", &output);
        }
        let (come, _) = console.waiting("answers from every pod", web::answers_come_from_all(ns, vip, pods)).await;
        come?;
        let report = web::attempts(ns.cluster().probe("demo-pods", vip)?, CONNECTIONS).await?;
        console.print(&format!(
            "{} connections from {CLIENT} to http://{vip}/, {} answered:",
            report.attempts.len(),
            report.ok()
        ));
        let nodes = web::ready_pods(ns).await?;
        for (pod, count) in report.by_pod() {
            console.fact(&format!("{count:4} by {pod} on {}", nodes.get(&pod).map_or("?", String::as_str)));
        }
    }
    Ok(())
}

async fn requested(console: &mut Console, ns: &TestNamespace<'_>) -> Result<()> {
    console.step("A Service that requests an address");
    console.print("The annotation ironlb.io/addresses requests 192.168.0.100. spec.loadBalancerIP works too.");
    let file = "layer2/service-fixed-address.yaml";
    let output = ns.apply_example(&checkout("examples").join(file)).await?;
    console.command(&format!("kubectl apply -f examples/{file}"), &output);
    let vip = ns.address_of("web-fixed").await?;
    let node = owner::of(ns.cluster(), vip).await?;
    console.fact(&format!("web-fixed has {vip}, answered by {}", node.name()));
    kubectl(console, ns.cluster(), &["get", "eip"]).await
}

async fn refused(console: &mut Console, ns: &TestNamespace<'_>) -> Result<()> {
    console.step("A Service without an address shows the reason");
    console.print("It requests an Eip that does not exist.");
    ns.apply(&manifests::service("web-nowhere", "nowhere", "")).await?;
    let condition = ns.condition("web-nowhere", condition::ADDRESS_ASSIGNED, "False").await?;
    kubectl(console, ns.cluster(), &["get", "service", "web-nowhere"]).await?;
    console.fact(&format!("{} is {}: {}", condition.type_, condition.status, condition.reason));
    console.fact(&condition.message);
    ns.kubectl(&["delete", "service", "web-nowhere"]).await.map(drop)
}

async fn drained(console: &mut Console, ns: &TestNamespace<'_>, vip: Ipv4Addr) -> Result<()> {
    console.step("A download survives the drain of the owner");
    let cluster = ns.cluster();
    let old_owner = owner::of(cluster, vip).await?;
    let old = old_owner.name();
    let other = cluster.site.nodes().iter().map(Node::name).find(|name| *name != old).context("one node only")?;
    console.print(&format!("The pods are moved to {other}, because a download ends with its pod."));
    let moved = async {
        ns.move_web_to(other).await?;
        web::none_is_terminating(ns).await
    };
    console.waiting("moving the pods", moved).await.0?;

    console.print(&format!("{CLIENT} downloads http://{vip}/stream through {old}. The pod sends a line every 100 ms."));
    let stream = cluster.site.netns(CLIENT).run(|| TcpStream::connect((vip, 80)))??;
    let (stop, stopped) = mpsc::channel();
    let download = tokio::task::spawn_blocking(move || download(stream, &stopped));
    let drain = ["drain", old, "--ignore-daemonsets", "--delete-emptydir-data"];
    let output = console.waiting("draining", cluster.site.kubectl(&drain)).await.0?;
    console.command(&format!("kubectl {}", drain.join(" ")), &output);
    let new = owner::moved_from(cluster, vip, old_owner).await?.name();
    let moved_at = Instant::now();
    console.fact(&format!("{new} now answers for {vip}, and its kernel forwards the packets of the download to {old}"));
    let reported = wait_for(PATIENCE, "the Speaker to report forwarded packets", || async {
        let status = owner::speakers(cluster).await?.remove(old);
        let is_receiving = status.and_then(|status| status.forwarding?.receiving) == Some(true);
        Ok((download.is_finished() || is_receiving && moved_at.elapsed() > AFTER_DRAIN).then_some(()))
    });
    console.waiting("downloading", reported).await.0?;
    drop(stop);
    let lines = download.await??;
    let later = lines.iter().filter(|at| **at > moved_at).count();
    let pause = lines.array_windows().map(|[earlier, later]| *later - *earlier).max().unwrap_or_default().as_millis();
    console.fact(&format!(
        "the same connection got {later} more lines; the longest time between two lines was {pause} ms"
    ));
    console.print(&format!("The Speaker objects show that a reboot of {old} would still end connections (FORWARDED):"));
    kubectl(console, cluster, &["get", "speakers"]).await?;
    kubectl(console, cluster, &["uncordon", old]).await
}

/// Reads `/stream` until the sender of `stopped` is dropped. Returns the time of each line. Fails if the connection
/// ends earlier.
fn download(mut stream: TcpStream, stopped: &mpsc::Receiver<()>) -> Result<Vec<Instant>> {
    stream.set_read_timeout(Some(PATIENCE))?;
    stream.write_all(b"GET /stream HTTP/1.0\r\n\r\n")?;
    let (mut lines, mut times) = (BufReader::new(stream).lines(), Vec::new());
    while stopped.try_recv() == Err(TryRecvError::Empty) {
        lines.next().context("the download has ended")?.context("the download has failed")?;
        times.push(Instant::now());
    }
    Ok(times)
}

async fn fail_over(console: &mut Console, ns: &TestNamespace<'_>, vip: Ipv4Addr, is_api_down: bool) -> Result<()> {
    let also = if is_api_down { " while the API server is down" } else { "" };
    console.step(&format!("The power of the owner is cut{also}"));
    let cluster = ns.cluster();
    console.print(&format!(
        "Each node has a pod, so one dies too. {CLIENT} makes 100 TCP connections and 100 UDP queries per second."
    ));
    console.waiting("starting a pod on each node", web::spread(ns)).await.0?;
    let old_owner = owner::of(cluster, vip).await?;
    if is_api_down {
        cluster.site.api_server().kill()?;
    }
    let measured = failover::cut_power_of_owner(cluster, vip, "demo-failover");
    let (cut, _) = console.waiting(&format!("power cut on {}", old_owner.name()), measured).await;
    if is_api_down {
        cluster.site.api_server().start()?;
        cluster.site.api_ready().await?;
    }
    let cut = cut?;
    let (old, new) = (owner::mac_of(cut.from)?, owner::mac_of(cut.to)?);
    console.fact(&format!("the owner of {vip} was {}, and is now {}", cut.from.name(), cut.to.name()));
    console.fact(&format!(
        "{} ms after the power cut, {} announced it",
        cut.taken_over_after.as_millis(),
        cut.to.name()
    ));
    console.fact(&format!("outage for the client: {} ms", cut.outage().as_millis()));
    for (what, report) in [("TCP connections were late", &cut.report), ("UDP queries were lost", &cut.queries)] {
        let (all, failed, last) = (report.attempts.len(), report.failed(), cut.last_failure(report).as_millis());
        console.fact(&format!("{failed} of {all} {what}, the last one {last} ms after the power cut"));
    }
    console.print("kube-proxy still lists the dead pod, so the new owner chooses among the living pods itself.");
    console.print("Each speaker sends 11 hellos a second. If three are missing and the node's kernel is silent, the node is dead.");
    handover::check_owners(&cut.recording, vip, &[old, new])?;
    console.fact(&format!("the capture shows first {old}, then {new}, never both"));
    console.print(&format!("The Speaker objects. {} wrote its object before the power cut:", cut.from.name()));
    kubectl(console, cluster, &["get", "speakers", "-o", "wide"]).await?;
    // After an outage of the API server, Kubernetes may declare all pods unready for a moment. Then the vip gets a new
    // owner.
    power_back(console, cluster, vip, cut.from, (!is_api_down).then_some(cut.to)).await
}

async fn power_back(
    console: &mut Console,
    cluster: &TestCluster,
    vip: Ipv4Addr,
    back: &Node,
    holder: Option<&Node>,
) -> Result<()> {
    console.step(&format!("{} gets its power back", back.name()));
    let before = incarnations(cluster).await?;
    back.power_on().await?;
    let returned = async {
        wait_for(PATIENCE, &format!("a new speaker on {}", back.name()), || async {
            Ok((incarnations(cluster).await?.get(back.name()) != before.get(back.name())).then_some(()))
        })
        .await?;
        release::wait_until_ready(cluster).await
    };
    let (done, took) = console.waiting(&format!("{} starts", back.name()), returned).await;
    done?;
    let now = owner::of(cluster, vip).await?;
    ensure!(holder.is_none_or(|holder| now.name() == holder.name()), "{vip} moved to {}", now.name());
    console.fact(&format!("its speaker is ready after {:.1} s; {} answers for {vip}", took.as_secs_f64(), now.name()));
    Ok(())
}

async fn both_families(console: &mut Console, ns: &TestNamespace<'_>) -> Result<()> {
    console.step("A Service with an IPv4 and an IPv6 address");
    let addresses = "192.168.0.121-192.168.0.130, fd00::121-fd00::130";
    console
        .print(&format!("An Eip with spec.address: {addresses}, and a Service with ipFamilyPolicy: RequireDualStack."));
    ns.apply(&manifests::eip("both", "default", &format!("'{addresses}'"))).await?;
    ns.apply(&manifests::service("web-both", "both", "ipFamilyPolicy: RequireDualStack")).await?;
    let vips = wait_for(PATIENCE, "two addresses", || async {
        Ok(Some(ns.addresses("web-both").await?).filter(|vips| vips.len() == 2))
    })
    .await?;
    kubectl(console, ns.cluster(), &["get", "service", "web-both"]).await?;
    for vip in vips {
        let vip: IpAddr = vip.parse()?;
        let what = "kube-proxy learns the address; after a restart of the API server this can take a minute";
        let probe = console.waiting(what, web::probe(ns, "both", (vip, 80))).await.0?;
        let report = web::attempts(probe, CONNECTIONS).await?;
        console.fact(&format!("{vip} answered {} connections", report.ok()));
    }
    Ok(())
}

async fn incarnations(cluster: &TestCluster) -> Result<BTreeMap<String, Option<String>>> {
    Ok(owner::speakers(cluster).await?.into_iter().map(|(node, status)| (node, status.incarnation)).collect())
}

async fn freed(console: &mut Console, ns: &TestNamespace<'_>, vip: Ipv4Addr) -> Result<()> {
    console.step("An address is free after its Service is deleted");
    let output = ns.kubectl(&["delete", "service", "web"]).await?;
    console.command("kubectl delete service web", &output);
    owner::no_answer(ns.cluster(), vip).await?;
    console.fact(&format!("no node answers for {vip}"));
    wait_for(PATIENCE, "the Eip's status to lack the address", || async {
        Ok(ns.eip_status(EIP).await?.used.is_none_or(|used| !used.contains_key(&vip.to_string())).then_some(()))
    })
    .await?;
    kubectl(console, ns.cluster(), &["get", "eip"]).await
}

fn kept(console: &mut Console, sandbox: &Sandbox) -> Result<()> {
    console.step("The site stays up");
    sandbox.keep()?;
    let program = std::env::current_exe()?;
    let program = program.display();
    console.print("Try these commands, as root:");
    console.print(&format!("  {program} kubectl get services,eips,speakers -A"));
    console.print(&format!("  {program} exec {CLIENT} curl http://192.168.0.100/"));
    console.print("`make demo-down` removes the site.");
    Ok(())
}

/// Runs kubectl and prints its output.
async fn kubectl(console: &Console, cluster: &TestCluster, arguments: &[&str]) -> Result<()> {
    let output = cluster.site.kubectl(arguments).await?;
    console.command(&format!("kubectl {}", arguments.join(" ")), &output);
    Ok(())
}
