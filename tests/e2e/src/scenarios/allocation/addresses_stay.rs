//! Changes of Eips, labels and pools do not change the address of a Service.

use anyhow::{Result, bail, ensure};
use ironlb_api::Eip;
use ironlb_api::names::{annotation, label};
use ironlb_lab::wait_for;
use kube::ResourceExt;
use kube::api::{Api, Patch, PatchParams};
use serde_json::json;

use crate::cluster::PATIENCE;
use crate::namespace::TestNamespace;
use crate::row::{self, Row, row};
use crate::runner::Scenario;
use crate::service_history::ServiceHistory;

/// One change after another, while a watch records all states.
pub const SCENARIO: Scenario = Scenario {
    name: "addresses-stay",
    shows: "a full pool, a better Eip, a lost label, an Eip that is disabled, made smaller, emptied, deleted or created again, a range that moves to another Eip, a request that cannot be fulfilled: no address changes",
    first_address: 24,
    run: |ns| Box::pin(run(ns)),
};

const POOL: &str = "10.204.0.0-10.204.0.2";
/// Sorted by name. Services that are created in the same second get their addresses in this order.
const ADDRESSES: [(&str, &str); 3] = [("one", "10.204.0.0"), ("three", "10.204.0.1"), ("two", "10.204.0.2")];

async fn run(ns: &TestNamespace<'_>) -> Result<()> {
    let bound = json!([ns.name()]);
    let pool = |address: &str, disable: bool| json!({"address": address, "namespaces": bound, "disable": disable});
    row::eip(ns, "pool", pool(POOL, false)).await?;
    let holders: Vec<Row> = ADDRESSES.iter().map(|(name, address)| row(name).gets(address)).collect();
    row::apply_and_check(ns, &holders).await?;
    let history = ServiceHistory::open(ns).await?;

    // The pool is full, and one Service waits. A better Eip serves it.
    row::apply_and_check(ns, &[row("four").waits("NoFreeAddress", &["3 of 3", &ns.prefixed("pool")])]).await?;
    row::eip(ns, "better", json!({"address": "10.204.1.0/30", "namespaces": bound, "priority": -10})).await?;
    let four = row("four").gets("10.204.1.0");
    row::check(ns, &[holders.clone(), vec![four.clone()]].concat()).await?;

    // ironlb restores labels and annotations that a user has changed.
    labels_are_restored(ns, &history).await?;
    row::check(ns, &holders).await?;

    row::eip(ns, "pool", pool(POOL, true)).await?;
    let late = row("late").eip(&ns.prefixed("pool")).waits("EipUnavailable", &[&ns.prefixed("pool")]);
    row::apply_and_check(ns, &[holders.clone(), vec![late]].concat()).await?;

    // The pool shrinks to one address, then grows again.
    row::eip(ns, "pool", pool("10.204.0.0", true)).await?;
    row::check(ns, &with_reason_except(&holders[..1], "AddressNotInEip", true)).await?;
    outside(ns, true).await?;
    row::eip(ns, "pool", pool(POOL, false)).await?;
    row::check(ns, &holders).await?;
    outside(ns, false).await?;

    emptied_status_is_restored(ns).await?;
    row::check(ns, &holders).await?;

    ns.kubectl(&["delete", "eip", &ns.prefixed("pool")]).await?;
    row::check(ns, &with_reason_except(&[], "AddressNotInEip", false)).await?;
    row::eip(ns, "pool", pool(POOL, false)).await?;
    row::check(ns, &holders).await?;

    range_moves_to_another_eip(ns).await?;
    impossible_requests(ns, &holders).await?;
    history.no_address_changed().await?;
    only_the_user_changes_the_eip(ns).await?;
    possible_request(ns).await?;
    row::check(ns, &holders).await
}

/// The rows of all Services with an address. Those after `unaffected` keep their address, but have this reason.
fn with_reason_except(unaffected: &[Row], reason: &str, names_eip: bool) -> Vec<Row> {
    let texts = |address| if names_eip { vec![address, "addresses-stay-pool"] } else { vec![address] };
    let others = ADDRESSES.iter().skip(unaffected.len());
    let others = others.map(|(name, address)| row(name).has(address, reason, &texts(*address)));
    unaffected.iter().cloned().chain(others).collect()
}

/// The label and the annotation that ironlb writes.
async fn labels_are_restored(ns: &TestNamespace<'_>, history: &ServiceHistory) -> Result<()> {
    let eip = ns.prefixed("pool");
    let before = history.states("one", 0).await?.len();
    ns.kubectl(&["label", "service", "one", &format!("{}-", label::EIP)]).await?;
    ns.kubectl(&["label", "service", "two", "--overwrite", &format!("{}=elsewhere", label::EIP)]).await?;
    ns.kubectl(&["annotate", "service", "three", &format!("{}-", annotation::ALLOCATION)]).await?;
    let wrong = format!("{}={}", annotation::ALLOCATION, row::record(&["10.204.1.3"]));
    ns.kubectl(&["annotate", "service", "one", "--overwrite", &wrong]).await?;
    wait_for(PATIENCE, "ironlb to restore label and annotation", || async {
        for (name, address) in ADDRESSES {
            let service = ns.get_service(name).await?;
            let (label, remembered) = (service.labels().get(label::EIP), row::recorded(&service));
            let is_back = label == Some(&eip) && remembered.as_deref() == Some(address);
            ensure!(is_back, "{name} has {label:?} and {remembered:?}");
        }
        Ok(Some(()))
    })
    .await?;
    // The label was missing for a moment, and ironlb wrote no more often than necessary.
    let states = history.states("one", before).await?;
    ensure!(states.iter().any(|state| !state.labels().contains_key(label::EIP)), "the label was never missing");
    // The condition about the announcement may change too, also before the first change.
    let marks = states.iter().map(|state| (state.labels().get(label::EIP), row::recorded(state)));
    let whole = (Some(&eip), Some(ADDRESSES[0].1.to_owned()));
    let mut marks: Vec<_> = marks.skip_while(|marks| *marks == whole).collect();
    marks.dedup();
    ensure!(marks.len() <= 4, "{} states instead of at most 4: {marks:?}", marks.len());
    Ok(())
}

/// Waits until the Eip reports Services with addresses outside its spec, or no longer reports them.
async fn outside(ns: &TestNamespace<'_>, wanted: bool) -> Result<()> {
    let eip = ns.prefixed("pool");
    wait_for(PATIENCE, &format!("AddressNotInEip of Eip {eip} to be {wanted}"), || async {
        let status = ns.eip_status(&eip).await?;
        let is_reported =
            status.conditions.unwrap_or_default().iter().any(|condition| condition.type_ == "AddressNotInEip");
        let shown = status.used.unwrap_or_default().len();
        ensure!(shown == ADDRESSES.len() && status.usage == Some(3), "it lists {shown} and counts {:?}", status.usage);
        Ok((is_reported == wanted).then_some(()))
    })
    .await
}

async fn emptied_status_is_restored(ns: &TestNamespace<'_>) -> Result<()> {
    let eip = ns.prefixed("pool");
    let before = ns.eip_status(&eip).await?;
    let api: Api<Eip> = Api::all(ns.cluster().site.client());
    api.patch_status(&eip, &PatchParams::default(), &Patch::Merge(&json!({"status": null}))).await?;
    wait_for(PATIENCE, "the controller to restore the status of the Eip", || async {
        let status = ns.eip_status(&eip).await?;
        Ok((status.used == before.used && status.usage == before.usage && status.pool_size == Some(3)).then_some(()))
    })
    .await
}

/// The range moves from Eip `from` to Eip `to`, then to Eip `last`. The Service always requests Eip `from`.
async fn range_moves_to_another_eip(ns: &TestNamespace<'_>) -> Result<()> {
    let range = json!({"address": "10.204.2.0/30"});
    row::eip(ns, "from", range.clone()).await?;
    let named = row("named").eip(&ns.prefixed("from"));
    row::apply_and_check(ns, &[named.clone().gets("10.204.2.0")]).await?;
    row::eip(ns, "from", json!({"address": "10.204.3.0/30"})).await?;
    row::eip(ns, "to", range.clone()).await?;
    let stays = |eip: &str| named.clone().has("10.204.2.0", "RequestIgnored", &["10.204.2.0", &ns.prefixed(eip)]);
    row::check(ns, &[stays("to")]).await?;
    row::eip(ns, "last", range).await?;
    row::eip(ns, "to", json!({"address": "10.204.4.0/30"})).await?;
    row::check(ns, &[stays("last")]).await
}

/// The Service keeps its address if the user requests the Eip that has it. It moves if the user requests another Eip.
async fn only_the_user_changes_the_eip(ns: &TestNamespace<'_>) -> Result<()> {
    let names = |eip: &str| row("named").eip(&ns.prefixed(eip));
    row::apply_and_check(ns, &[names("last").gets("10.204.2.0")]).await?;
    row::apply_and_check(ns, &[names("from").gets("10.204.3.0")]).await
}

/// Requests that cannot be fulfilled change no address. The conditions give the reasons.
async fn impossible_requests(ns: &TestNamespace<'_>, holders: &[Row]) -> Result<()> {
    let [one, three, two] = holders else { bail!("three holders") };
    let impossible = [
        one.clone().requests("192.0.2.77").has("10.204.0.0", "RequestedAddressNotInEip", &["10.204.0.0", "192.0.2.77"]),
        two.clone().eip("not-there").has("10.204.0.2", "EipNotFound", &["10.204.0.2", "not-there"]),
        three.clone().requests("10.204.0.0").has(
            "10.204.0.1",
            "AddressTaken",
            &["10.204.0.1", "addresses-stay/one", "80/TCP"],
        ),
    ];
    row::apply_and_check(ns, &impossible).await?;
    ns.event("three", "AddressTaken").await?;
    row::apply_and_check(ns, holders).await
}

/// A possible request moves the Service. Its old address is free for the next Service.
async fn possible_request(ns: &TestNamespace<'_>) -> Result<()> {
    let mover = row("four").requests("10.204.1.3");
    row::apply_and_check(ns, &[mover.gets("10.204.1.3")]).await?;
    ns.event("four", "Released").await?;
    row::apply_and_check(ns, &[row("next").gets("10.204.1.0")]).await
}
