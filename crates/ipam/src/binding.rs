//! The namespaces and Services to which an Eip is bound, and the order of Eips.

use std::cmp::Ordering;

use ironlb_model::{Eip, NamespaceName, OptIn, Service, Snapshot};

/// Orders Eips by priority, then by name.
pub(crate) fn by_priority(a: &Eip, b: &Eip) -> Ordering {
    (a.priority, &a.name).cmp(&(b.priority, &b.name))
}

/// True if the Eip is only for certain namespaces or Services.
pub(crate) fn is_bound(eip: &Eip) -> bool {
    has_namespaces(eip) || eip.service_selector.is_some()
}

fn has_namespaces(eip: &Eip) -> bool {
    !eip.namespaces.is_empty() || !eip.namespace_selector.is_empty()
}

/// True if the Eip serves this namespace: the Eip lists it, selects its labels, or has no limit.
pub(crate) fn matches_namespace(eip: &Eip, namespace: &NamespaceName, snapshot: &Snapshot) -> bool {
    if !has_namespaces(eip) || eip.namespaces.contains(namespace) {
        return true;
    }
    if eip.namespace_selector.is_empty() {
        return false;
    }
    let Some(namespace) = snapshot.namespaces.get(namespace) else { return false };
    eip.namespace_selector.iter().all(|(key, value)| namespace.labels.get(key) == Some(value.as_str()))
}

pub(crate) fn matches_service(eip: &Eip, service: &Service) -> bool {
    eip.service_selector.as_ref().is_none_or(|selector| selector.matches(&service.labels))
}

/// True if the Eip enforces selectors that this Service does not match.
pub(crate) fn refuses(eip: &Eip, service: &Service, snapshot: &Snapshot) -> bool {
    eip.enforce_selectors == Some(true)
        && !(matches_namespace(eip, &service.id.namespace, snapshot) && matches_service(eip, service))
}

/// True if the Eip is for other namespaces, and does not say whether to enforce that. OpenELB grants such requests, so
/// its manifests still get them. This stops accidents only, because a tenant can add OpenELB's annotations.
pub(crate) fn refuses_new_request(eip: &Eip, service: &Service, snapshot: &Snapshot) -> bool {
    let is_for_openelb = service.opt_in == OptIn::OpenElb || service.has_openelb_request;
    eip.enforce_selectors.is_none()
        && !eip.is_default
        && !is_for_openelb
        && !matches_namespace(eip, &service.id.namespace, snapshot)
}
