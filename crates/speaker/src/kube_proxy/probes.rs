//! Asks kube-proxy whether it serves Services, until the answer is yes. `announce/src/kube_proxy.rs` says why.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use futures::{StreamExt as _, stream};
use ironlb_announce::{ProxyAnswer, ProxyProbe};
use ironlb_k8s::send_if_changed;
use tokio::sync::watch;
use tokio::time::sleep;

use super::http::{REQUEST_TIMEOUT, get};

/// The number of requests at the same time. Chosen: kube-proxy is busy when many vips wait.
const AT_ONCE: usize = 16;

/// The time between two requests for the same Service. Chosen: a new pod waits at most this much longer than necessary.
const RETRY: Duration = Duration::from_millis(100);

pub(super) type Answers = BTreeMap<ProxyProbe, ProxyAnswer>;

/// Runs until the speaker drops its end of the channels.
pub(super) async fn ask(mut probes: watch::Receiver<BTreeSet<ProxyProbe>>, answers: watch::Sender<Answers>) {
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

/// Asks each probe once.
async fn ask_each(probes: Vec<ProxyProbe>) -> Answers {
    let requests = stream::iter(probes).map(|probe| async move { Some((probe, answer_of(&[probe.address]).await?)) });
    requests.buffer_unordered(AT_ONCE).filter_map(std::future::ready).collect().await
}

/// `None` if the port gives no answer of kube-proxy. Another proxy may not listen there.
pub(super) async fn answer_of(addresses: &[SocketAddr]) -> Option<ProxyAnswer> {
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

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use ironlb_model::Timestamp;
    use tokio::net::{TcpListener, TcpSocket};
    use tokio::task::JoinSet;
    use tokio::time::timeout;

    use super::*;
    use crate::kube_proxy::KubeProxy;
    use crate::kube_proxy::testing::{listener, serve};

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
