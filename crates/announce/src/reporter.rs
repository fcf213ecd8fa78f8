//! Which node reports why no node announces a vip.
//!
//! Only one node reports it. Otherwise all reports would change at once whenever a Service loses its last endpoint.

use std::net::IpAddr;

use ironlb_model::NodeSet;

use crate::WithholdCause;
use crate::candidates::Candidates;
use crate::elect::highest_scoring;

/// True if this node reports the vip for these nodes.
pub(crate) fn reports_for(nodes: &NodeSet, vip: IpAddr, candidates: &Candidates<'_>) -> bool {
    let view = &candidates.common.view;
    match candidates.own {
        Some(own) => nodes.contains(own) && highest_scoring(vip, nodes.iter(), candidates, |_| true) == Some(own),
        // The label excludes every node.
        None => {
            candidates.nodes.is_empty()
                && candidates.why_not_candidate == WithholdCause::ExcludedByLabel
                && view.candidates.first() == Some(&view.node)
        }
    }
}
