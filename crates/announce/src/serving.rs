//! Which Services of a shared vip the announcing nodes cannot serve. [`Holders`](ironlb_model::Holders) has the rule.

use ironlb_model::{NodeSet, Service};

use crate::WithholdCause;
use crate::candidates::Candidates;
use crate::report::MAX_WITHHELD;
use crate::vips::Vip;

/// A message names at most this many other Services.
const MAX_NAMED: usize = 3;

/// A cause for each Service that has a usable endpoint, and that one of the `announcing` nodes cannot serve.
pub(crate) fn unserved(candidates: &Candidates<'_>, vip: &Vip<'_>, announcing: &NodeSet) -> Vec<WithholdCause> {
    let all = vip.holders.nodes_by_service(&candidates.index);
    let (served, unserved): (Vec<_>, Vec<_>) =
        all.partition(|(_, nodes)| announcing.iter().all(|node| nodes.contains(node)));

    let cause = |service: &Service| {
        // A tenant must not learn about the Services of others.
        let others = served.iter().map(|(other, _)| &other.id).filter(|id| id.namespace == service.id.namespace);
        WithholdCause::SharedElsewhere {
            service: service.id.clone(),
            others: others.take(MAX_NAMED).cloned().collect(),
        }
    };
    unserved.iter().take(MAX_WITHHELD).map(|(service, _)| cause(service)).collect()
}

#[cfg(test)]
pub(crate) mod tests;
