//! What to do about the addresses that a cordoned or drained node still announces.

use std::fmt::Display;

use ironlb_model::Node;
use ironlb_model::well_known::annotation::DRAIN;

/// How a cordoned node hands over its addresses in Layer 2. `name` stands for the node in the command.
pub(crate) fn layer2_advice(name: impl Display) -> String {
    format!("run kubectl annotate node {name} {DRAIN}=true, which can reset open connections")
}

/// `None` if the node is in service. A report does not show whether a route is about to leave, so the text fits both
/// cases. The 15 s are those of docs/maintain-a-node.md: the graceful shutdown and the next report, with a reserve.
pub(crate) fn bgp_advice(node: &Node, name: impl Display) -> Option<String> {
    const CHECK_ROUTER: &str = "check on the router that the traffic goes to other nodes";
    if node.drain.is_some() {
        return Some(format!(
            "a route that no other node can replace stays with a lower preference, so {CHECK_ROUTER}"
        ));
    }
    node.cordoned.then(|| {
        format!(
            "a route leaves within 15 s of the cordon if another node advertises it to the same router; \
             if it stays, run kubectl annotate node {name} {DRAIN}=true, which lowers its preference and can reset \
             open connections, and then {CHECK_ROUTER}"
        )
    })
}
