//! Which Services are ours.

use ironlb_model::well_known::annotation::{
    ADDRESSES, EIP, OPT_IN, OPT_IN_IRONLB, PROTOCOL, WANTED_ADDRESS, WANTED_EIP,
};
use ironlb_model::{OptIn, RequestSource, SelectionRule, Service, ServiceId, Settings, Snapshot};

/// Why ironlb does not serve a Service: the error of [`check_ours()`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum NotOurs {
    Deleting,
    NotLoadBalancer,
    OtherClass,
    /// The annotation that opts in names another load balancer.
    OtherAnnotation,
    /// The Service does not opt in, and `--service-selection` is `annotated`.
    NotAnnotated,
}

/// Checks whether the Service is ours.
///
/// # Errors
/// The rule by which the Service is not ours.
pub fn check_ours(service: &Service, settings: &Settings) -> Result<(), NotOurs> {
    if service.deleting {
        return Err(NotOurs::Deleting);
    }
    if settings.serves(service) {
        return Ok(());
    }

    let (rule, _) = settings.judge(service);
    Err(match rule {
        SelectionRule::Type => NotOurs::NotLoadBalancer,
        SelectionRule::Class => NotOurs::OtherClass,
        SelectionRule::Annotation => NotOurs::OtherAnnotation,
        SelectionRule::Selection => NotOurs::NotAnnotated,
    })
}

/// The pending Services that OpenELB ignores, and that ironlb serves as soon as it takes over.
pub fn exposed_by_take_over(snapshot: &Snapshot) -> impl Iterator<Item = &ServiceId> {
    let exposed = snapshot.services.values().filter(|service| {
        snapshot.settings.judge(service) == (SelectionRule::Selection, true)
            && !service.deleting
            && !service.has_address()
    });
    exposed.map(|service| &service.id)
}

/// What to change on a Service that is not ours for this reason, but is plainly meant for ironlb. `None` for any other
/// Service, and if another load balancer serves it.
#[must_use]
pub fn how_to_opt_in(service: &Service, why: NotOurs, snapshot: &Snapshot) -> Option<String> {
    // With the label, the address is from OpenELB or ironlb.
    let has_foreign_address = !service.ingress.is_empty() && service.eip_label.is_none();
    if has_foreign_address || snapshot.also_served_by(service).is_some() {
        return None;
    }

    match why {
        NotOurs::OtherAnnotation if service.opt_in == OptIn::Mistaken => Some(format!(
            "annotation {OPT_IN} is not exactly {OPT_IN_IRONLB}; set it to {OPT_IN_IRONLB}, and if the Service has \
             Porter annotations, rename them to {EIP} and {PROTOCOL}"
        )),
        NotOurs::NotAnnotated if asks_for_an_eip(service, snapshot) => Some(format!(
            "it has no annotation {OPT_IN}; set the annotation to {OPT_IN_IRONLB}, or serve all Services with the \
             chart value serviceSelection: all"
        )),
        NotOurs::OtherClass => {
            let class = service.load_balancer_class.as_deref()?.to_ascii_lowercase();
            let own = snapshot.settings.first_class();
            (class.contains("ironlb") || class.contains("openelb"))
                .then(|| format!("its spec.loadBalancerClass is not {own}; recreate the Service with this class"))
        }
        NotOurs::Deleting | NotOurs::NotLoadBalancer | NotOurs::OtherAnnotation | NotOurs::NotAnnotated => None,
    }
}

/// True if the Service has an annotation of ironlb or OpenELB, requests an address of an Eip, or a default Eip exists.
/// In OpenELB 0.5, a default Eip served Services without any annotation.
fn asks_for_an_eip(service: &Service, snapshot: &Snapshot) -> bool {
    let key = service.details.as_ref().and_then(|details| details.sharing_key.as_ref());
    let names_eip = service.wanted_eip.is_some() && matches!(service.eip_annotation(), EIP | WANTED_EIP);
    names_eip
        || service.wanted_protocol.is_some()
        || matches!(service.request_source.and_then(RequestSource::annotation), Some(ADDRESSES | WANTED_ADDRESS))
        || key.is_some_and(|(source, _)| source.is_own())
        || snapshot.eips.values().any(|eip| eip.is_default || service.requested.iter().any(|a| eip.spans(*a)))
}

/// True if ironlb or OpenELB wrote on this Service, and its owner has taken it away since. It then releases its
/// addresses.
///
/// If only the settings do not select the Service, they may be a mistake. So its addresses and its record stay. The
/// label proves nothing, because manifests in Git may have it.
pub(crate) fn has_left(service: &Service, why: NotOurs) -> bool {
    match why {
        NotOurs::OtherClass | NotOurs::NotAnnotated => service.has_opted_out(),
        // The owner meant ironlb.
        NotOurs::OtherAnnotation if service.opt_in == OptIn::Mistaken => false,
        NotOurs::Deleting | NotOurs::NotLoadBalancer | NotOurs::OtherAnnotation => {
            service.has_openelb_finalizer
                || service.past.trusted.has_conditions
                || !service.past.record.addresses.is_empty()
        }
    }
}
