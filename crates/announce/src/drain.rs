//! What a drained node still announces.

use std::collections::BTreeSet;
use std::fmt;

use ironlb_model::{DrainCause, NodeName};

use crate::{Announcements, Snapshot};

/// Why a node is drained, and what it still announces.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Drain {
    pub cause: DrainCause,
    /// The number of vips that no other node can announce.
    pub kept: usize,
    /// The number of vips that are still advertised in BGP until routers have taken another path.
    pub leaving: usize,
}

/// `None` if `node` is not drained.
#[must_use]
pub fn drain(snapshot: &Snapshot, node: &NodeName, announcements: &Announcements) -> Option<Drain> {
    let cause = snapshot.nodes.get(node)?.drain?;
    let routes = &announcements.bgp.vips;

    // A set, because a vip with both protocols counts once.
    let in_layer2 = announcements.layer2.iter().filter(|(_, spec)| spec.is_kept_despite_drain).map(|(vip, _)| vip);
    let in_bgp = routes.iter().filter(|(_, route)| route.is_drained && route.withdraw_at.is_none()).map(|(vip, _)| vip);
    let kept: BTreeSet<_> = in_layer2.chain(in_bgp).collect();

    let leaving = routes.values().filter(|route| route.withdraw_at.is_some()).count();
    Some(Drain { cause, kept: kept.len(), leaving })
}

/// As `kubectl get speakers` shows it: `Annotation`, `Annotation, handing over 3`, `Annotation, keeping 2`.
impl fmt::Display for Drain {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.cause.category())?;
        if self.leaving > 0 {
            write!(f, ", handing over {}", self.leaving)?;
        }
        if self.kept > 0 {
            write!(f, ", keeping {}", self.kept)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use ironlb_model::Timestamp;

    use super::*;
    use crate::decide::decide;
    use crate::site::{edit_node, interfaces, node_name, site};
    use crate::{LocalView, Memory};

    #[test]
    fn a_drained_node_reports_the_cause_and_what_no_other_node_can_announce() {
        let mut site = site(2, 3);
        let shown = |site: &Snapshot, nodes| {
            let candidates = (0..nodes).map(node_name).collect();
            let view = LocalView { interfaces: interfaces(0), candidates, ..LocalView::new(node_name(0)) };
            let found = decide(site, &view, &Memory::default(), Timestamp::ZERO);
            drain(site, &node_name(0), &found).map(|drain| drain.to_string())
        };
        assert_eq!(shown(&site, 2), None);
        edit_node(&mut site, 0, |node| node.drain = Some(DrainCause::Shutdown));
        assert_eq!(shown(&site, 2).as_deref(), Some("Shutdown"));
        // There is no other node.
        assert_eq!(shown(&site, 1).as_deref(), Some("Shutdown, keeping 3"));
    }
}
