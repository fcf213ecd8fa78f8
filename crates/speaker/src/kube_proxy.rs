//! Asks kube-proxy on this node whether it serves Services, until the answer is yes. `announce/src/kube_proxy.rs` says
//! why.
//!
//! Also asks now and then whether kube-proxy works at all, with which settings, and whether it has its table.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt as _, stream};
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use hyper::client::conn::http1;
use hyper::header::HOST;
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use ironlb_announce::{MissingProxyTables, ProxyAnswer, ProxyProbe, ProxyStatus, replaces_proxy_table};
use ironlb_host::{clock, essential_task};
use ironlb_k8s::send_if_changed;
use ironlb_model::{Interfaces, IpFamily, NodeFault, NodeFaults};
use ironlb_nftables_rules::{ProxyMode, ProxySettings};
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tracing::warn;

use crate::warning::Warning;

/// The number of requests at the same time. Chosen: kube-proxy is busy when many vips wait.
const AT_ONCE: usize = 16;

/// The longest time for a request. Chosen: kube-proxy runs on this node and answers from memory.
const REQUEST_TIMEOUT: Duration = Duration::from_millis(250);

/// The time between two requests for the same Service. Chosen: a new pod waits at most this much longer than necessary.
const RETRY: Duration = Duration::from_millis(100);

/// Where kube-proxy says whether it works, unless its configuration names another address.
const HEALTH: &[SocketAddr] = &on_loopback(10256);

/// Where kube-proxy reports its mode, unless its configuration names another address.
const METRICS: &[SocketAddr] = &on_loopback(10249);

/// In bytes. Chosen: on k3s, `/configz` also has the configuration of the kubelet, and needs about 6 KiB.
const LONGEST_RESPONSE: usize = 65_536;

/// The same for `/metrics`. Chosen: the page of kube-proxy has 100 kB, and on k3s also has the metrics of the kubelet.
const LONGEST_METRICS: usize = 4 << 20;

/// The time of day at which kube-proxy last got a change. It stands still at rest and without the API server.
const LAST_CHANGE: &str = "kubeproxy_sync_proxy_rules_last_queued_timestamp_seconds";

/// The time between two probes whether kube-proxy works, and the number of missing answers after which it does not.
/// Chosen: an upgrade of kube-proxy changes nothing.
const BETWEEN_CHECKS: Duration = Duration::from_secs(10);
const MISSING_ANSWERS: u32 = 3;

/// The name of kube-proxy's table in nftables mode, in both families.
const TABLE: &str = "kube-proxy";

/// The time between two lookups of that table, and the limit for the requests that confirm its loss. Chosen: the loss
/// is reported within 40 s, and a busy kube-proxy still answers.
const BETWEEN_LOOKUPS: Duration = Duration::from_secs(5);

/// kube-proxy listens on `::1` if its `bindAddress` is IPv6, as kubeadm sets it in a cluster with IPv6 first.
const fn on_loopback(port: u16) -> [SocketAddr; 2] {
    [SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), port), SocketAddr::new(IpAddr::V6(Ipv6Addr::LOCALHOST), port)]
}

type Answers = BTreeMap<ProxyProbe, ProxyAnswer>;

/// The families in which a healthy kube-proxy lacks its table, with the time of the discovery.
pub(crate) type LostRules = Warning<BTreeSet<IpFamily>>;

#[derive(Debug)]
pub(crate) struct KubeProxy {
    probes: watch::Sender<BTreeSet<ProxyProbe>>,
    answers: watch::Receiver<Answers>,
    works: watch::Receiver<Option<bool>>,
    families: watch::Sender<BTreeSet<IpFamily>>,
    lost_rules: watch::Receiver<LostRules>,
}

impl KubeProxy {
    pub(crate) fn start(interfaces: watch::Receiver<Arc<Interfaces>>, tasks: &mut JoinSet<&'static str>) -> Self {
        let (probes, asked) = watch::channel(BTreeSet::new());
        let (answered, answers) = watch::channel(Answers::new());
        tasks.spawn(async move {
            ask(asked, answered).await;
            "kube-proxy Service probes"
        });

        let (checked, works) = watch::channel(None);
        tasks.spawn(async move {
            check(HEALTH, BETWEEN_CHECKS, checked).await;
            "kube-proxy health checks"
        });

        let (families, needed) = watch::channel(BTreeSet::new());
        let (found, lost_rules) = watch::channel(LostRules::default());
        tasks.spawn(async move {
            check_tables(needed, interfaces, found).await;
            "kube-proxy table checks"
        });
        Self { probes, answers, works, families, lost_rules }
    }

    /// Checks the tables of these families from now on.
    pub(crate) fn expect_tables(&self, families: BTreeSet<IpFamily>) {
        self.families.send_replace(families);
    }

    pub(crate) fn lost_rules(&self) -> LostRules {
        self.lost_rules.borrow().clone()
    }

    /// What the health checks and the lookups of the table have found.
    pub(crate) fn faults(&mut self) -> NodeFaults {
        let mut faults = NodeFaults::with_kube_proxy(*self.works.borrow_and_update());
        faults
            .extend(self.lost_rules.borrow().cause().into_iter().flatten().copied().map(NodeFault::MissingProxyRules));
        faults
    }

    /// Asks these probes from now on, and no others.
    pub(crate) fn ask(&self, probes: BTreeSet<ProxyProbe>) {
        send_if_changed(&self.probes, probes);
    }

    /// The last answer to each probe. It stays if a later request fails, because a busy kube-proxy answers late.
    pub(crate) fn answers(&mut self) -> Answers {
        self.answers.borrow_and_update().clone()
    }

    /// Waits for a change of an answer. Cancel safe.
    pub(crate) async fn changed(&mut self) {
        let changed = tokio::select! {
            changed = self.answers.changed() => changed,
            changed = self.works.changed() => changed,
            changed = self.lost_rules.changed() => changed,
        };
        if changed.is_err() {
            // The task has ended, and `run.rs` ends the process.
            std::future::pending().await
        }
    }
}

/// Runs until the speaker drops its end of the channels.
async fn ask(mut probes: watch::Receiver<BTreeSet<ProxyProbe>>, answers: watch::Sender<Answers>) {
    loop {
        let asked = probes.borrow_and_update().clone();
        // Forgets the answers that are no longer needed, without waking the speaker.
        answers.send_if_modified(|known| {
            known.retain(|probe, _| asked.contains(probe));
            false
        });

        let mut known = answers.borrow().clone();
        let open: Vec<_> = asked.into_iter().filter(|probe| known.get(probe) != Some(&ProxyAnswer::Serves)).collect();
        if open.is_empty() {
            if probes.changed().await.is_err() {
                return;
            }
            continue;
        }

        known.extend(ask_each(open).await);
        send_if_changed(&answers, known);

        tokio::select! {
            changed = probes.changed() => if changed.is_err() { return },
            () = sleep(RETRY) => (),
        }
    }
}

/// Runs until the speaker drops its end of the channel.
async fn check(addresses: &[SocketAddr], pause: Duration, works: watch::Sender<Option<bool>>) {
    let mut missing = 0;
    loop {
        missing = if is_healthy(addresses).await { 0 } else { missing + 1 };
        if missing == 0 {
            send_if_changed(&works, Some(true));
        } else if missing >= MISSING_ANSWERS {
            send_if_changed(&works, Some(false));
        }

        tokio::select! {
            () = works.closed() => return,
            () = sleep(pause) => (),
        }
    }
}

/// True if the proxy passes its health check. `/livez` comes first, because kube-proxy fails `/healthz` while its node
/// is being deleted. Cilium serves only `/healthz`.
async fn is_healthy(addresses: &[SocketAddr]) -> bool {
    match get(addresses, "/livez", REQUEST_TIMEOUT).await {
        Some((404, _)) => answer_of(addresses).await == Some(ProxyAnswer::Serves),
        response => matches!(response, Some((200, _))),
    }
}

/// Runs until the speaker drops its end of the channel.
async fn check_tables(
    families: watch::Receiver<BTreeSet<IpFamily>>,
    interfaces: watch::Receiver<Arc<Interfaces>>,
    lost_rules: watch::Sender<LostRules>,
) {
    let mut tables = MissingProxyTables::default();
    while timeout(BETWEEN_LOOKUPS, lost_rules.closed()).await.is_err() {
        let wanted = tables.to_look_up(&families.borrow());
        for family in wanted {
            // Closing a netfilter socket can wait for a transaction of kube-proxy, and BGP sessions run in this thread.
            let lookup = tokio::task::spawn_blocking(move || ironlb_nftables::has_table(TABLE, family));
            if let Ok(Ok(has_table)) = lookup.await {
                tables.record_lookup(family, has_table, clock::now());
            }
        }
        let now = clock::now();
        if !tables.overdue(now).is_empty() {
            let interfaces = Arc::clone(&interfaces.borrow());
            tables.record_status(read_status(&interfaces, METRICS, HEALTH, BETWEEN_LOOKUPS).await, now);
        }

        if tables.confirmed.is_empty() {
            lost_rules.send_if_modified(|warning| warning.set(None));
        } else if lost_rules.send_if_modified(|warning| warning.set(Some(tables.confirmed.clone()))) {
            warn!("kube-proxy's nftables table is missing, so clients reach no pod here; preferring other nodes");
        }
    }
}

/// Asks kube-proxy now. Its last known settings would also apply to a proxy that has replaced it.
async fn read_status(
    interfaces: &Interfaces,
    metrics: &[SocketAddr],
    health: &[SocketAddr],
    within: Duration,
) -> ProxyStatus {
    if replaces_proxy_table(interfaces) {
        return ProxyStatus::OtherMode;
    }
    let Some((200, mode)) = get(metrics, "/proxyMode", within).await else { return ProxyStatus::Unknown };
    if mode.trim() != "nftables" {
        return ProxyStatus::OtherMode;
    }
    let is_healthy = matches!(get(health, "/livez", within).await, Some((200, _)));
    if is_healthy { ProxyStatus::HealthyWithNftables } else { ProxyStatus::Unknown }
}

/// Asks each probe once.
async fn ask_each(probes: Vec<ProxyProbe>) -> Answers {
    let requests = stream::iter(probes).map(|probe| async move { Some((probe, answer_of(&[probe.address]).await?)) });
    requests.buffer_unordered(AT_ONCE).filter_map(std::future::ready).collect().await
}

/// `None` if the port gives no answer of kube-proxy. Another proxy may not listen there.
async fn answer_of(addresses: &[SocketAddr]) -> Option<ProxyAnswer> {
    match get(addresses, "/healthz", REQUEST_TIMEOUT).await? {
        (200, _) => Some(ProxyAnswer::Serves),
        (503, body) if has_local_endpoints(&body) => Some(ProxyAnswer::Unhealthy),
        (503, _) => Some(ProxyAnswer::NotYet),
        _ => None,
    }
}

/// True if the response on a `healthCheckNodePort` counts an endpoint. kube-proxy updates the count after it has loaded
/// the rules.
fn has_local_endpoints(body: &str) -> bool {
    serde_json::from_str::<serde_json::Value>(body).is_ok_and(|body| body["localEndpoints"].as_u64() > Some(0))
}

/// Reads the settings of kube-proxy now, and again after each `pause` until it answers. Known settings stay while
/// kube-proxy is down, because its rules stay.
pub(crate) async fn follow_settings(pause: Duration) -> watch::Receiver<ProxySettings> {
    let mut last = read_settings(pause).await;
    let (found, settings) = watch::channel(last.unwrap_or_default());
    tokio::spawn(essential_task("kube-proxy settings", async move {
        // The settings change only with a restart, and the two requests are the largest periodic cost of a speaker.
        while timeout(if last.is_some() { BETWEEN_CHECKS } else { pause }, found.closed()).await.is_err() {
            last = read_settings(pause).await;
            if let Some(settings) = last {
                send_if_changed(&found, settings);
            }
        }
    }));
    settings
}

async fn read_settings(within: Duration) -> Option<ProxySettings> {
    let (200, name) = get(METRICS, "/proxyMode", within).await? else { return None };
    let (mode, masquerade_mark) = match name.trim() {
        name @ ("iptables" | "nftables") => {
            let (_, configuration) = get(METRICS, "/configz", within).await?;
            (ProxyMode::Netfilter, masquerade_mark(&configuration, name))
        }
        "ipvs" => (ProxyMode::Ipvs, None),
        _ => (ProxyMode::Unknown, None),
    };
    Some(ProxySettings { mode, masquerade_mark })
}

/// Reads after each `pause` when kube-proxy last got a change, as the time since 1970. The value is `None` if that is
/// unknown, and unless `is_needed` is true, because the page is large.
pub(crate) fn follow_last_change(
    pause: Duration,
    is_needed: impl Fn() -> bool + Send + 'static,
) -> watch::Receiver<Option<Duration>> {
    let (found, last) = watch::channel(None);
    tokio::spawn(essential_task("kube-proxy metrics", async move {
        while timeout(pause, found.closed()).await.is_err() {
            let page = if is_needed() { get_up_to(LONGEST_METRICS, METRICS, "/metrics", pause).await } else { None };
            send_if_changed(&found, page.and_then(|(_, metrics)| last_change(&metrics)));
        }
    }));
    last
}

/// Reads the response of `/metrics`. Newer versions of kube-proxy have a series for each family.
fn last_change(metrics: &str) -> Option<Duration> {
    let series = metrics.lines().filter(|line| line.split(['{', ' ']).next() == Some(LAST_CHANGE));
    let times = series.filter_map(|line| Duration::try_from_secs_f64(line.rsplit(' ').next()?.parse().ok()?).ok());
    // A kube-proxy that has started without the API server shows 0, and keeps the rules of its predecessor.
    times.max().filter(|time| !time.is_zero())
}

/// Reads the response of `/configz`. Each mode has its own setting.
fn masquerade_mark(configuration: &str, mode: &str) -> Option<u32> {
    // The case of the names depends on the version of kube-proxy.
    let configuration: serde_json::Value = serde_json::from_str(&configuration.to_ascii_lowercase()).ok()?;
    let bit = configuration.get("kubeproxy.config.k8s.io")?.get(mode)?.get("masqueradebit")?.as_u64()?;
    1_u32.checked_shl(bit.try_into().ok()?)
}

/// The status and the start of the body. `None` without a response.
async fn get(addresses: &[SocketAddr], path: &str, within: Duration) -> Option<(u16, String)> {
    get_up_to(LONGEST_RESPONSE, addresses, path, within).await
}

/// Asks the first address that accepts. A plain connection uses no proxy, and follows no redirect.
async fn get_up_to(bytes: usize, addresses: &[SocketAddr], path: &str, within: Duration) -> Option<(u16, String)> {
    let response = async {
        let stream = TcpStream::connect(addresses).await.ok()?;
        let address = stream.peer_addr().ok()?;
        let (mut sender, connection) =
            http1::Builder::new().max_buf_size(LONGEST_RESPONSE).handshake(TokioIo::new(stream)).await.ok()?;
        let request = Request::get(path).header(HOST, address.to_string()).body(String::new()).ok()?;
        // The connection ends with `sender`.
        let exchange = async move { start_of(sender.send_request(request).await.ok()?, bytes).await };
        tokio::join!(exchange, connection).0
    };
    timeout(within, response).await.ok()?
}

async fn start_of(mut response: Response<Incoming>, bytes: usize) -> Option<(u16, String)> {
    let mut body = Vec::new();
    while body.len() < bytes
        && let Some(frame) = response.frame().await
    {
        body.extend(frame.ok()?.into_data().unwrap_or_default());
    }
    body.truncate(bytes);
    Some((response.status().as_u16(), String::from_utf8(body).ok()?))
}

#[cfg(test)]
mod tests {
    use ironlb_model::Timestamp;
    use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
    use tokio::net::{TcpListener, TcpSocket};

    use super::*;

    /// The next connection, and the head of its request.
    async fn accept(listener: &TcpListener) -> (BufReader<TcpStream>, String) {
        let (stream, _) = listener.accept().await.unwrap();
        let mut stream = BufReader::new(stream);
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") && stream.read_line(&mut head).await.unwrap() > 0 {}
        (stream, head)
    }

    /// Answers with these statuses in turn, as kube-proxy does.
    async fn serve(listener: &TcpListener, statuses: &[&str]) {
        for status in statuses {
            let (mut stream, head) = accept(listener).await;
            assert!(
                head.starts_with("GET /healthz HTTP/1.1\r\n") || head.starts_with("GET /livez HTTP/1.1\r\n"),
                "{head}"
            );
            let endpoints = u8::from(*status != "503 Service Unavailable");
            let body = serde_json::json!({"service": {"name": "web"}, "localEndpoints": endpoints}).to_string();
            let head = format!("HTTP/1.1 {status}\r\nContent-Length: {}\r\nConnection: close\r\n\r\n", body.len());
            // The client may close the connection after the status.
            let _ = stream.write_all(format!("{head}{body}").as_bytes()).await;
        }
    }

    /// Answers with this status until the speaker has exactly this answer.
    async fn answer_until(
        proxy: &mut KubeProxy,
        listener: &TcpListener,
        status: &str,
        want: (ProxyProbe, ProxyAnswer),
    ) {
        let server = async {
            loop {
                serve(listener, &[status]).await;
            }
        };
        let speaker = async {
            while proxy.answers() != [want].into() {
                proxy.changed().await;
            }
        };
        tokio::select! {
            () = server => {}
            ended = timeout(Duration::from_mins(1), speaker) => ended.unwrap(),
        }
    }

    async fn listener() -> (TcpListener, SocketAddr) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        (listener, address)
    }

    #[tokio::test]
    async fn kube_proxy_is_asked_until_it_serves_the_service() {
        let probe = |address| ProxyProbe { address, since: Timestamp::from_millis(7) };
        let (listener, address) = listener().await;
        // The port is in use, and no process listens.
        let unused = TcpSocket::new_v4().unwrap();
        unused.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let mut tasks = JoinSet::new();
        let mut kube_proxy = KubeProxy::start(watch::channel(Arc::default()).1, &mut tasks);
        kube_proxy.ask([probe(address), probe(unused.local_addr().unwrap())].into());
        answer_until(&mut kube_proxy, &listener, "503 Service Unavailable", (probe(address), ProxyAnswer::NotYet))
            .await;
        answer_until(&mut kube_proxy, &listener, "503 Unhealthy", (probe(address), ProxyAnswer::Unhealthy)).await;
        answer_until(&mut kube_proxy, &listener, "200 OK", (probe(address), ProxyAnswer::Serves)).await;
        assert!(timeout(3 * RETRY, listener.accept()).await.is_err(), "asked again after the yes");

        // A later probe about the same Service has no answer yet.
        let later = ProxyProbe { address, since: Timestamp::from_millis(8) };
        kube_proxy.ask([later].into());
        answer_until(&mut kube_proxy, &listener, "200 OK", (later, ProxyAnswer::Serves)).await;

        drop(kube_proxy);
        assert!(tasks.join_all().await.contains(&"kube-proxy Service probes"));
    }

    #[tokio::test]
    async fn kube_proxy_works_while_it_answers_with_200() {
        let (listener, address) = listener().await;
        let (checked, mut works) = watch::channel(None);
        let checks = tokio::spawn(async move { check(&[address], Duration::from_millis(1), checked).await });
        for (status, is_working) in [("200 OK", true), ("503 Service Unavailable", false), ("200 OK", true)] {
            let server = async {
                loop {
                    serve(&listener, &[status]).await;
                }
            };
            tokio::select! {
                () = server => {}
                found = works.wait_for(|works| *works == Some(is_working)) => drop(found.unwrap()),
            }
        }
        drop(works);
        checks.await.unwrap();
    }

    #[tokio::test]
    async fn healthz_counts_only_if_the_server_has_no_livez() {
        struct Row {
            livez: u16,
            healthz: u16,
            works: bool,
        }

        for Row { livez, healthz, works: expected } in [
            Row { livez: 404, healthz: 200, works: true },
            Row { livez: 404, healthz: 503, works: false },
            Row { livez: 503, healthz: 200, works: false },
            Row { livez: 200, healthz: 503, works: true },
        ] {
            let (listener, address) = listener().await;
            let server = async {
                loop {
                    let (mut stream, head) = accept(&listener).await;
                    let status = if head.starts_with("GET /livez ") { livez } else { healthz };
                    let _ = stream.write_all(format!("HTTP/1.1 {status} \r\n\r\n").as_bytes()).await;
                }
            };

            let (checked, mut works) = watch::channel(None);
            tokio::select! {
                () = server => {}
                () = check(std::slice::from_ref(&address), Duration::from_millis(1), checked) => {}
                // On a busy machine, checks can time out before one passes.
                found = timeout(Duration::from_mins(1), works.wait_for(|works| works.is_some_and(|works| works || !expected))) => {
                    assert_eq!(found.ok().map(|works| *works.unwrap()), Some(Some(expected)), "{livez} {healthz}");
                }
            }
        }
    }

    #[tokio::test]
    async fn only_a_healthy_kube_proxy_in_nftables_mode_must_have_its_table() {
        struct Row {
            mode: &'static str,
            livez: u16,
            interface: &'static str,
            expected: ProxyStatus,
        }
        let usual = Row { mode: "nftables", livez: 200, interface: "eth0", expected: ProxyStatus::HealthyWithNftables };

        for Row { mode, livez, interface, expected } in [
            Row { livez: 503, expected: ProxyStatus::Unknown, ..usual },
            Row { mode: "iptables", expected: ProxyStatus::OtherMode, ..usual },
            Row { interface: "bpfin.cali", expected: ProxyStatus::OtherMode, ..usual },
            Row { interface: "bpfin.cali", livez: 503, expected: ProxyStatus::OtherMode, ..usual },
            Row { interface: "cilium_host", ..usual },
            usual,
        ] {
            let mut interfaces = Interfaces::default();
            interfaces.by_name.insert(interface.into(), ironlb_testkit::site::interface(interface, &[]));
            let (listener, address) = listener().await;
            tokio::spawn(async move {
                loop {
                    let (mut stream, head) = accept(&listener).await;
                    let status = if head.starts_with("GET /livez ") { livez } else { 200 };
                    let _ = stream.write_all(format!("HTTP/1.1 {status} \r\n\r\n{mode}").as_bytes()).await;
                }
            });

            let found = read_status(&interfaces, &[address], &[address], Duration::from_mins(1)).await;

            assert_eq!(found, expected, "{mode}, {livez}, {interface}");
        }
    }

    #[test]
    fn the_masquerade_mark_is_that_of_the_mode() {
        let both = r#"{"IPTables": {"MasqueradeBit": 14}, "NFTables": {"MasqueradeBit": 3}}"#;
        for (settings, mode, mark) in [
            (both, "iptables", Some(0x4000)),
            (both, "nftables", Some(8)),
            (r#"{"iptables": {"masqueradeBit": 0}}"#, "iptables", Some(1)),
            (r#"{"iptables": {"masqueradeBit": 32}}"#, "iptables", None),
            (r#"{"iptables": {"masqueradeBit": null}}"#, "iptables", None),
            ("404 page not found", "iptables", None),
        ] {
            assert_eq!(
                masquerade_mark(&format!(r#"{{"kubeproxy.config.k8s.io": {settings}}}"#), mode),
                mark,
                "{settings}"
            );
        }
    }

    #[test]
    fn the_last_change_is_that_of_any_family() {
        for (series, seconds) in [
            ("NAME{ip_family=\"IPv4\"} 1.798e+09\nNAME{ip_family=\"IPv6\"} 1.799e+09", Some(1_799_000_000)),
            ("NAME 1.798e+09\nNAME_total 2e+09", Some(1_798_000_000)),
            ("NAME 0", None),
            ("NAME NaN\nNAME -1\nNAME 1e+300\nNAME", None),
            ("", None),
        ] {
            let page = format!("# TYPE NAME gauge 7\n{series}\nup 1\n").replace("NAME", LAST_CHANGE);
            assert_eq!(last_change(&page), seconds.map(Duration::from_secs), "{series}");
        }
    }

    #[tokio::test]
    async fn one_round_returns_the_answers_of_all_probes() {
        let (listener, address) = listener().await;
        tokio::spawn(async move {
            loop {
                serve(&listener, &["200 OK"]).await;
            }
        });
        let probes =
            Vec::from_iter((0..40).map(|millis| ProxyProbe { address, since: Timestamp::from_millis(millis) }));

        // On a busy machine, requests can time out. So one complete round is enough.
        let complete_round = async { while !ask_each(probes.clone()).await.keys().eq(&probes) {} };

        timeout(Duration::from_mins(1), complete_round).await.expect("no round has returned all answers");
    }

    #[tokio::test]
    async fn number_of_requests_is_limited() {
        // The listener never answers, so each request times out. On a busy machine, the requests only take longer.
        let (_listener, address) = listener().await;
        let probes = (0..).map(|millis| ProxyProbe { address, since: Timestamp::from_millis(millis) });
        let begun = std::time::Instant::now();

        ask_each(probes.take(2 * AT_ONCE + 1).collect()).await;

        assert!(begun.elapsed() >= 3 * REQUEST_TIMEOUT, "more than {AT_ONCE} requests ran at once");
    }
}
