//! Which vips this node advertises. A memo keeps the judgment of each vip, and this file adds what needs the time.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use ironlb_model::{Memo, SharedMap, Timestamp};

use super::advertised::{Judged, RouteJudge, VipRoute, VipState};
use super::sessions::SessionSpec;
use crate::WithholdCause;
use crate::candidates::Candidates;
use crate::common_inputs::Common;
use crate::decision_inputs::Inputs;
use crate::vips::Vip;

pub(crate) type RouteMemo = Memo<(Arc<Common>, BTreeMap<String, SessionSpec>), IpAddr, Vip, VipState, Judged>;

/// The vips that this node advertises, and why it does not advertise the others.
#[derive(Default)]
pub(super) struct Selection {
    pub(super) routes: SharedMap<IpAddr, VipRoute>,
    pub(super) withheld: BTreeMap<IpAddr, WithholdCause>,
    /// The vips whose cause this node reports.
    pub(super) reported: BTreeSet<IpAddr>,
    /// The Services that the routes of their vip do not serve, if this node reports them.
    pub(super) unserved: Vec<(IpAddr, WithholdCause)>,
}

pub(super) fn select_routes(
    routed: impl Iterator<Item = IpAddr>,
    inputs: &Inputs<'_>,
    sessions: &BTreeMap<String, SessionSpec>,
    memo: &mut RouteMemo,
) -> Selection {
    let candidates = Candidates::with_restarting(inputs.common);
    let mut judge = RouteJudge::new(&candidates, sessions);
    let common = (Arc::clone(inputs.common), sessions.clone());
    let states = routed.map(|vip| (vip, state_of(vip, inputs)));
    let all = memo.update_with_listed(&common, inputs.vips, states, |_, vip, state| Some(judge.judge(vip, state?)));

    let (mut selection, mut routes) = (Selection::default(), Vec::with_capacity(all.len()));
    for (vip, judged) in all.iter() {
        if judged.is_reported {
            selection.reported.insert(*vip);
        }
        selection.unserved.extend(judged.unserved.iter().map(|cause| (*vip, cause.clone())));
        match &judged.route {
            Ok((route, None)) => routes.push((*vip, Arc::clone(route))),
            Ok((route, Some(limit))) => routes.push((*vip, ending(*vip, route, inputs.now + *limit, inputs).into())),
            Err(cause) => _ = selection.withheld.insert(*vip, WithholdCause::clone(cause)),
        }
    }
    Selection { routes: routes.into_iter().collect(), ..selection }
}

fn state_of(vip: IpAddr, Inputs { view, memory, now, .. }: &Inputs<'_>) -> VipState {
    let is_advertised = memory.advertised.contains(&vip);
    VipState {
        owner: view.owners.get(&vip).cloned(),
        is_advertised,
        waits_for_kube_proxy: memory.waits_for_kube_proxy(vip),
        may_stay_for_pod: is_advertised && memory.kept_for_pods.get(&vip).is_none_or(|end| end > now),
        may_shut_down: memory.leaving.get(&vip).map_or(is_advertised, |end| end > now),
    }
}

/// The route with its end, which never moves to a later time.
fn ending(vip: IpAddr, route: &VipRoute, latest: Timestamp, Inputs { memory, .. }: &Inputs<'_>) -> VipRoute {
    let ends = if route.is_pod_replaced { &memory.kept_for_pods } else { &memory.leaving };
    VipRoute { withdraw_at: Some(ends.get(&vip).map_or(latest, |end| latest.min(*end))), ..route.clone() }
}
