//! The reasons of the controller's Events.

/// Normal, on a BgpPeer: nodes have established a session.
pub(crate) const SESSION_UP: &str = "SessionUp";
/// Warning, on a BgpPeer: nodes have lost their session.
pub(crate) const SESSION_DOWN: &str = "SessionDown";
pub(crate) const ASSIGN_IP: &str = "AssignIP";
pub(crate) const ASSIGN_IP_FAILED: &str = "AssignIPFailed";
pub(crate) const RELEASE_IP: &str = "ReleaseIP";
pub(crate) const CONSTRUCT_REQUEST: &str = "ConstructRequest";
/// Warning: the API server refuses the status of the Service.
pub(crate) const UPDATE_SERVICE_STATUS: &str = "UpdateServiceStatus";
/// Normal, on an Eip: ironlb now manages the addresses that OpenELB allocated.
pub(crate) const TAKEN_OVER: &str = "TakenOver";
/// Warning, on an Eip: a host outside the cluster uses one of its addresses.
pub(crate) const CONFLICT: &str = "Conflict";
/// Warning, on an Eip: nodes that advertise one of its aggregates have no discard route for the aggregate.
pub(crate) const DISCARD_ROUTE_MISSING: &str = "DiscardRouteMissing";
pub(crate) const SET_BALANCER: &str = "SetBalancer";
/// Warning, on a Service: another program keeps undoing what ironlb writes.
pub(crate) const WRITES_UNDONE: &str = "WritesUndone";
/// Warning, on a Service: it is meant for ironlb, but did not opt in.
pub(crate) const NOT_SERVED: &str = "NotServed";
