//! The leader marks the report of a speaker that no longer renews its Lease as expired. `expiry.rs` has the rules.

use std::collections::BTreeSet;
use std::sync::Arc;

use ironlb_host::clock::now;
use ironlb_model::NodeName;
use kube::Client;
use tracing::{debug, info, warn};

use crate::leases::expiry::{LIST_INTERVAL, Silence};
use crate::leases::leadership::Leadership;
use crate::leases::speaker_leases::{Observer, ready_nodes};
use crate::stores::Stores;
use crate::write::Writer;
use crate::write::outcome::{Outcome, described};

/// Marks the reports of silent speakers as expired while this replica leads. A standby observes too, so a new leader
/// does not wait again.
pub async fn expire_reports(client: Client, namespace: String, stores: Arc<Stores>, leadership: Leadership) -> ! {
    let writer = Writer::new(client.clone());
    let mut observer = Observer::new(client, namespace);
    loop {
        observer.observe(|| nodes_with_ready_report(&stores)).await;
        // The writes must not delay the next list, because a gap between two lists looks like an outage.
        let next_list = now() + LIST_INTERVAL;
        let may_write = || leadership.leads(now()) && stores.out_of_date_since().is_none() && now() < next_list;

        for node in observer.silence.silent() {
            if !may_write() {
                break;
            }
            expire_report(&writer, &node, &mut observer.silence).await;
        }

        for node in orphaned_summaries(&stores) {
            if !may_write() {
                break;
            }
            let outcome = writer.delete_summary(&node).await;
            debug!(%node, outcome = outcome.category(), "deleting the summary of a deleted Speaker");
        }
    }
}

async fn expire_report(writer: &Writer, node: &NodeName, silence: &mut Silence) {
    match writer.expire_speaker(node).await {
        Outcome::Written { .. } => {
            warn!(%node, "the speaker on this node has stopped renewing its Lease; its report has expired");
            silence.forget(node);
        }
        outcome => {
            let error = described(&outcome);
            info!(%node, error, "cannot mark an unresponsive speaker's report as expired; trying again");
        }
    }
}

/// The nodes that are ready according to their Speaker or their summary.
fn nodes_with_ready_report(stores: &Stores) -> BTreeSet<NodeName> {
    let mut nodes = ready_nodes(&stores.speakers);
    nodes.extend(ready_nodes(&stores.summaries));
    nodes
}

/// The expired summaries whose Speaker was deleted, by the controller or by an administrator.
fn orphaned_summaries(stores: &Stores) -> Vec<NodeName> {
    let expired = stores.summaries.objects().into_iter().filter(|(_, summary)| !summary.ready);
    expired.map(|(node, _)| node).filter(|node| stores.speakers.get(node).is_none()).collect()
}
