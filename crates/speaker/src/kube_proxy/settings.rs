//! Reads what the nftables rules must know of kube-proxy: its settings, and when it last got a change.

use std::time::Duration;

use ironlb_host::essential_task;
use ironlb_k8s::send_if_changed;
use ironlb_nftables_rules::{ProxyMode, ProxySettings};
use tokio::sync::watch;

use super::health::BETWEEN_CHECKS;
use super::http::{METRICS, get, get_up_to};
use super::next_check;

/// The limit for `/metrics`, in bytes. Chosen: the page of kube-proxy has 100 kB, and on k3s also has the metrics of the kubelet.
const LONGEST_METRICS: usize = 4 << 20;

/// The time of day at which kube-proxy last got a change. It stands still at rest and without the API server.
const LAST_CHANGE: &str = "kubeproxy_sync_proxy_rules_last_queued_timestamp_seconds";

/// Reads the settings of kube-proxy now, and again after each `pause` until it answers. Known settings stay while
/// kube-proxy is down, because its rules stay.
pub(crate) async fn follow_settings(pause: Duration) -> watch::Receiver<ProxySettings> {
    let mut last = read_settings(pause).await;
    let (found, settings) = watch::channel(last.unwrap_or_default());
    tokio::spawn(essential_task("kube-proxy settings", async move {
        // The settings change only with a restart, and the two requests are the largest periodic cost of a speaker.
        while next_check(if last.is_some() { BETWEEN_CHECKS } else { pause }, &found).await {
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
        while next_check(pause, &found).await {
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

#[cfg(test)]
mod tests {
    use super::*;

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
}
