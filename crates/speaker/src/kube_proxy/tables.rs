//! Looks up the nftables tables of kube-proxy. `announce/src/proxy_table.rs` decides when one counts as missing.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use ironlb_announce::{MissingProxyTables, ProxyStatus, replaces_proxy_table};
use ironlb_host::clock;
use ironlb_model::{Interfaces, IpFamily};
use ironlb_nftables::TableLookup;
use tokio::sync::watch;
use tracing::warn;

use super::http::{HEALTH, METRICS, get};
use super::next_check;
use crate::warning::Warning;

/// The name of kube-proxy's table in nftables mode, in both families.
const TABLE: &str = "kube-proxy";

/// The time between two lookups of that table, and the limit for the requests that confirm its loss. Chosen: the loss
/// is reported within 40 s, and a busy kube-proxy still answers.
const BETWEEN_LOOKUPS: Duration = Duration::from_secs(5);

/// The families in which a healthy kube-proxy lacks its table, with the time of the discovery.
pub(crate) type LostRules = Warning<BTreeSet<IpFamily>>;

/// Runs until the speaker drops its end of the channel.
pub(super) async fn check_tables(
    families: watch::Receiver<BTreeSet<IpFamily>>,
    interfaces: watch::Receiver<Arc<Interfaces>>,
    lost_rules: watch::Sender<LostRules>,
) {
    let mut tables = MissingProxyTables::default();
    let mut lookup = None;
    while next_check(BETWEEN_LOOKUPS, &lost_rules).await {
        let wanted = tables.to_look_up(&families.borrow());
        for family in wanted {
            lookup = lookup.or_else(|| TableLookup::open().ok());
            if let Some(Ok(has_table)) = lookup.as_ref().map(|lookup| lookup.has_table(TABLE, family)) {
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

#[cfg(test)]
mod tests {
    use tokio::io::AsyncWriteExt as _;

    use super::*;
    use crate::kube_proxy::testing::{accept, listener};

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
}
