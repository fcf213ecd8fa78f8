//! Services with the annotations of MetalLB, Cilium and kube-vip.

use anyhow::Result;
use ironlb_api::names::annotation::{ADDRESSES, ALLOCATION, EIP, OPT_IN};
use serde_json::json;

use crate::namespace::TestNamespace;
use crate::row::{self, row};
use crate::runner::Scenario;

pub const SCENARIO: Scenario = Scenario {
    name: "foreign-annotations",
    shows: "other programs' annotations choose the address, the Eip and who shares; a user's change moves an address, and an annotation that ironlb did not know before moves none, nor does a change to the annotations of ironlb",
    first_address: 33,
    run: |ns| Box::pin(run(ns)),
};

const METALLB: &str = "metallb.universe.tf/loadBalancerIPs";
const POOL: &str = "metallb.universe.tf/address-pool";
const KEY: &str = "metallb.io/allow-shared-ip";

async fn run(ns: &TestNamespace<'_>) -> Result<()> {
    ns.add_namespace("other", &[]).await?;
    row::eip(ns, "a", json!({"address": "10.233.0.0/28"})).await?;
    row::eip(ns, "b", json!({"address": "10.233.1.0/28"})).await?;
    let (a, b) = (ns.prefixed("a"), ns.prefixed("b"));
    let dns = |name: &str, port| row(name).annotated(POOL, &b).annotated(KEY, "dns").port("UDP", port);
    let old = row("old").annotated(POOL, &a);
    let first = [
        row("metallb").annotated(METALLB, "10.233.0.5").gets("10.233.0.5"),
        row("cilium").annotated("lbipam.cilium.io/ips", "10.233.0.6").gets("10.233.0.6"),
        row("kube-vip").annotated("kube-vip.io/loadbalancerIPs", "10.233.0.7").gets("10.233.0.7"),
        row("both").requests("10.233.0.8").annotated(METALLB, "10.233.0.9").has(
            "10.233.0.8",
            "RequestIgnored",
            &[METALLB],
        ),
        row("missing").annotated(POOL, "missing").waits("EipNotFound", &[POOL]),
        dns("dns", 53).gets("10.233.1.0"),
        old.clone().gets("10.233.0.0"),
    ];
    row::apply_and_check(ns, &first).await?;

    // Without the record and the conditions, the Service looks like one that another load balancer has served.
    let annotations = json!({METALLB: "10.233.0.10", ALLOCATION: null});
    let patch = json!({"metadata": {"annotations": annotations}, "status": {"conditions": null}}).to_string();
    ns.kubectl(&["patch", "service/old", "--subresource=status", "--type=merge", "--patch", &patch]).await?;
    let ignored = old.clone().has("10.233.0.0", "RequestIgnored", &[METALLB, "10.233.0.10"]);
    row::check(ns, std::slice::from_ref(&ignored)).await?;
    let second = [
        dns("more-dns", 853).has("10.233.1.0", "Shared", &["foreign-annotations/dns"]),
        dns("tenant", 80).in_namespace("other").gets("10.233.1.1"),
        row("metallb").annotated(METALLB, "10.233.0.11").gets("10.233.0.11"),
    ];
    row::apply_and_check(ns, &second).await?;
    row::check(ns, &[ignored]).await?;

    // The same requests under ironlb's names.
    let (address, eip, opt_in) = (format!("{ADDRESSES}=10.233.0.10"), format!("{EIP}={a}"), format!("{OPT_IN}=ironlb"));
    ns.kubectl(&["annotate", "--overwrite", "service/old", &format!("{METALLB}-"), &address, &eip, &opt_in]).await?;
    row::check(ns, &[old.clone().has("10.233.0.0", "RequestIgnored", &[ADDRESSES, "10.233.0.10"])]).await?;

    // The request stays ignored without the record, as after `kubectl replace`.
    ns.kubectl(&["annotate", "service/old", &format!("{ALLOCATION}-")]).await?;
    row::check(ns, &[old.clone().has("10.233.0.0", "RequestIgnored", &[ADDRESSES])]).await?;

    // The steps of the message.
    ns.kubectl(&["annotate", "service/old", &format!("{ADDRESSES}-")]).await?;
    row::check(ns, &[old.clone().gets("10.233.0.0")]).await?;
    row::apply_and_check(ns, &[old.opt_in("ironlb").annotated(ADDRESSES, "10.233.0.10").gets("10.233.0.10")]).await
}
