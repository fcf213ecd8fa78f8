//! The AS path of a route that a policy changed, and the settings `removePrivateAs` and `replacePeerAs` of a BgpPeer.
//!
//! Without a policy the path has only our own AS number, which these settings never change.

use ironlb_model::{Asn, PrivateAs};

use super::sessions::SessionSpec;

/// The path with our own AS number first, as an external peer receives it. Policies match a path in this form.
pub(super) fn complete(after_own: &[Asn], session: &SessionSpec) -> Vec<Asn> {
    if session.is_internal() {
        return after_own.to_vec();
    }
    [&[session.local_asn], after_own].concat()
}

/// The part of the path after our own AS number, with the settings of the BgpPeer.
///
/// Our own number always stays first, because a router rejects a path that does not begin with its neighbor's number.
pub(super) fn after_own(path: &[Asn], session: &SessionSpec) -> Vec<Asn> {
    let own = session.local_asn;
    if session.is_internal() {
        // An internal peer rejects a path with our own number as a loop.
        return path.iter().copied().skip_while(|asn| *asn == own).collect();
    }
    let path: Vec<Asn> = path.iter().filter_map(|asn| rewritten(*asn, session)).collect();
    path.strip_prefix(&[own]).map(<[Asn]>::to_vec).unwrap_or(path)
}

/// The number that replaces this one; `None` removes the number.
fn rewritten(asn: Asn, session: &SessionSpec) -> Option<Asn> {
    let own = session.local_asn;
    let peering = &session.peering;
    let peer_as = peering.asn.number().or(session.router.map(|router| router.asn));
    let is_private = asn != own && asn.is_private();
    match peering.as_path.private {
        PrivateAs::Remove if is_private => None,
        PrivateAs::Replace if is_private => Some(own),
        _ if peering.as_path.replace_peer && Some(asn) == peer_as => Some(own),
        PrivateAs::Keep | PrivateAs::Remove | PrivateAs::Replace => Some(asn),
    }
}
