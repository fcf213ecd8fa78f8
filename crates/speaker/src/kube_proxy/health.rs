//! Asks now and then whether kube-proxy works at all.

use std::net::SocketAddr;
use std::time::Duration;

use ironlb_announce::ProxyAnswer;
use ironlb_k8s::send_if_changed;
use tokio::sync::watch;

use super::http::{REQUEST_TIMEOUT, get};
use super::next_check;
use super::probes::answer_of;

/// The time between two probes whether kube-proxy works, and the number of missing answers after which it does not.
/// Chosen: an upgrade of kube-proxy changes nothing.
pub(super) const BETWEEN_CHECKS: Duration = Duration::from_secs(10);
const MISSING_ANSWERS: u32 = 3;

/// Runs until the speaker drops its end of the channel.
pub(super) async fn check(addresses: &[SocketAddr], pause: Duration, works: watch::Sender<Option<bool>>) {
    let mut missing = 0;
    loop {
        missing = if is_healthy(addresses).await { 0 } else { missing + 1 };
        if missing == 0 {
            send_if_changed(&works, Some(true));
        } else if missing >= MISSING_ANSWERS {
            send_if_changed(&works, Some(false));
        }

        if !next_check(pause, &works).await {
            return;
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

#[cfg(test)]
mod tests {
    use tokio::io::AsyncWriteExt as _;
    use tokio::time::timeout;

    use super::*;
    use crate::kube_proxy::testing::{accept, listener, serve};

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
}
