//! The texts for the enums of a decision.

use ironlb_api::names::annotation;
use ironlb_diagnose::VipReport;
use ironlb_ipam::{AddressSearch, EipFinding, EipReport, NotOffered, NotOurs, Offer, RefusalCause, Sought};
use ironlb_model::{FamilyPolicy, IpFamily, NodeName, OptIn, SelectionRule, Service, ServiceSelection, TrafficPolicy};

use crate::explain::Page;

/// Whether ironlb serves the Service, and by which rule.
pub(crate) fn served(page: &Page<'_>) -> String {
    let service = &page.explanation.service;
    let settings = &page.running.settings;
    if let Some(why) = page.why_not_ours() {
        return format!("no: {}", not_ours(why, page));
    }
    if page.running.missing.is_some() {
        let has_conditions = service.past.trusted.has_conditions;
        let text = if has_conditions { "yes: it has ironlb's conditions" } else { "unknown: it has no condition yet" };
        return text.to_owned();
    }
    if service.opt_in == OptIn::Mistaken && service.load_balancer_class.is_none() {
        return format!("yes: it has an address from ironlb, although annotation {} is misspelled", annotation::OPT_IN);
    }

    let (_, is_selected) = settings.judge(service);
    if !is_selected {
        return "yes: it has an address from ironlb, although the settings no longer select it".to_owned();
    }
    format!("yes: {}", ours(page.explanation.rule, service))
}

fn ours(rule: SelectionRule, service: &Service) -> String {
    match rule {
        SelectionRule::Class => {
            format!("its spec.loadBalancerClass is {}", service.load_balancer_class.as_deref().unwrap_or_default())
        }
        SelectionRule::Annotation if service.opt_in == OptIn::OpenElb => {
            format!("annotation {} is {}", annotation::OPT_IN, annotation::OPT_IN_VALUE)
        }
        SelectionRule::Annotation => format!("annotation {} is {}", annotation::OPT_IN, annotation::OPT_IN_IRONLB),
        SelectionRule::Selection | SelectionRule::Type => {
            "it specifies neither a class nor another load balancer, and --service-selection is all".to_owned()
        }
    }
}

pub(super) fn not_ours(why: NotOurs, page: &Page<'_>) -> String {
    let settings = &page.running.settings;
    let class = page.explanation.service.load_balancer_class.as_deref().unwrap_or_default();
    match why {
        NotOurs::Deleting => "it is being deleted".to_owned(),
        NotOurs::NotLoadBalancer => "its spec.type is not LoadBalancer".to_owned(),
        NotOurs::OtherClass => {
            format!("its spec.loadBalancerClass is {class}, and ironlb serves {}", settings.load_balancer_class)
        }
        NotOurs::OtherAnnotation => {
            format!("annotation {} has a value other than {}", annotation::OPT_IN, annotation::OPT_IN_IRONLB)
        }
        NotOurs::NotAnnotated => format!(
            "it has no class and no annotation {}, and --service-selection is {}",
            annotation::OPT_IN,
            selection(settings.service_selection)
        ),
    }
}

/// The value of `--service-selection`.
pub(crate) fn selection(selection: ServiceSelection) -> &'static str {
    match selection {
        ServiceSelection::Annotated => "annotated",
        ServiceSelection::All => "all",
    }
}

/// What the Service requests: a line for each request, with the field that contains the request.
pub(crate) fn requests(service: &Service) -> Vec<String> {
    let mut lines = vec![describe_requested_addresses(service)];
    if let Some(eip) = &service.wanted_eip {
        lines.push(format!("from Eip {eip} (annotation {})", service.eip_annotation()));
    }
    if let Some(details) = &service.details {
        if let Some((source, key)) = &details.sharing_key {
            lines.push(format!("to share with the key \"{key}\" ({source})"));
        }
        if let Some((source, addresses)) = &details.ignored {
            lines.push(format!("not {}: it had another address first ({source})", list(addresses)));
        }
        if let Some((winner, other)) = details.disagreement {
            lines.push(format!("{other} is ignored, because {winner} takes precedence"));
        }
    }
    if let Some(protocol) = service.wanted_protocol {
        lines.push(format!("with protocol {protocol} (annotation {})", annotation::PROTOCOL));
    }

    let families = if service.families.is_empty() { "IPv4".to_owned() } else { list(&service.families) };
    lines.push(format!("families {families} ({})", family_policy(service.family_policy)));
    let recorded: Vec<_> = service.past.record.allocated().collect();
    if !recorded.is_empty() {
        lines.push(format!("allocated: {} (annotation {})", list(&recorded), annotation::ALLOCATION));
    }
    lines
}

fn describe_requested_addresses(service: &Service) -> String {
    let source = service.request_source.map_or_default(|source| source.to_string());
    if let Some(text) = &service.requested_unreadable {
        format!("{text:?}, which is invalid ({source})")
    } else if !service.requested.is_empty() {
        format!("{} ({source})", list(&service.requested))
    } else if service.request_source.is_some() {
        format!("any address ({source} is empty)")
    } else {
        format!("any address (neither annotation {} nor spec.loadBalancerIP)", annotation::ADDRESSES)
    }
}

/// The value of `spec.externalTrafficPolicy`.
pub(crate) fn traffic_policy(policy: TrafficPolicy) -> &'static str {
    match policy {
        TrafficPolicy::Cluster => "Cluster",
        TrafficPolicy::Local => "Local",
    }
}

/// The value of `spec.ipFamilyPolicy`.
pub(crate) fn family_policy(policy: FamilyPolicy) -> &'static str {
    match policy {
        FamilyPolicy::SingleStack => "SingleStack",
        FamilyPolicy::PreferDualStack => "PreferDualStack",
        FamilyPolicy::RequireDualStack => "RequireDualStack",
    }
}

/// Which address of one family was searched for, and the result.
pub(crate) fn search(search: &AddressSearch, page: &Page<'_>) -> String {
    let family = search.family;
    let result = match (&search.sought, &search.outcome) {
        (Sought::Nothing, _) => why_nothing_is_sought(family, page),
        (Sought::Requested(address), Some(Err(cause))) => {
            format!("its request for {address} is refused: {}", cause.reason())
        }
        (Sought::Requested(address), _) => format!("its request for {address} is granted"),
        (Sought::Remembered(address), Some(Err(cause))) => {
            format!("it waits for {address}, which it held before its status was lost: {}", cause.reason())
        }
        (Sought::Remembered(address), _) => {
            format!("it gets {address} again, which it held before its status was lost")
        }
        (Sought::Reserved(address), _) => format!("it gets {address}, which is reserved for it"),
        (Sought::Shared(address), _) => {
            format!("it gets {address}, shared with a Service that has the same sharing key")
        }
        (Sought::Any, Some(Ok(address))) => format!("it gets {address}"),
        (Sought::Any, Some(Err(cause))) => format!("it gets no address: {}", cause.reason()),
        (Sought::Any, None) => "it gets no address".to_owned(),
    };
    format!("{family}: {result}")
}

fn why_nothing_is_sought(family: IpFamily, page: &Page<'_>) -> String {
    let verdict = &page.explanation.verdict;
    let held: Vec<_> = verdict.addresses().filter(|address| IpFamily::of(*address) == family).collect();
    if !held.is_empty() {
        return format!("it has {}, so it needs no other address", list(&held));
    }

    match verdict.unmet.first() {
        Some(cause) => format!("no Eip is tried: {}", cause.reason()),
        None => "no Eip is tried".to_owned(),
    }
}

pub(crate) fn offer(offer: Option<Offer>) -> &'static str {
    match offer {
        Some(Offer::Named) => "named",
        Some(Offer::Bound) => "bound",
        Some(Offer::Default) => "default",
        Some(Offer::Protocol) => "protocol",
        Some(Offer::Open) => "any",
        None => "",
    }
}

pub(crate) fn usage(report: &EipReport) -> String {
    let mut text = format!("{}/{}", report.used, report.total);
    if report.reserved > 0 {
        text.push_str(&format!(" and {} reserved", report.reserved));
    }
    text
}

pub(crate) fn finding(report: &EipReport, search: &AddressSearch, service: &Service) -> String {
    match &report.finding {
        EipFinding::Holds(addresses) => format!("the Service has {} from it", list(addresses)),
        EipFinding::Gives(address) if search.sought == Sought::Any => {
            format!("allocates {address}, its lowest free address")
        }
        EipFinding::Gives(address) => format!("allocates {address}"),
        EipFinding::Refused(reason) => with_names(reason, service),
        EipFinding::AfterGiver => "not tried: an earlier Eip provides an address".to_owned(),
        EipFinding::WithoutRequest => "not tried: the requested address is not in it".to_owned(),
        EipFinding::RequestIsIn(other) => {
            format!("not tried: the requested address is in it too, and Eip {} is tried", other.name)
        }
        EipFinding::NotOffered(why) => format!("not tried: {}", not_offered(*why, report)),
        EipFinding::NotAsked => "not tried".to_owned(),
    }
}

fn not_offered(why: NotOffered, report: &EipReport) -> String {
    match why {
        NotOffered::OthersNamed => "the Service requests other Eips".to_owned(),
        NotOffered::OnRequestOnly => {
            "its spec.autoAssign is false, so it serves only Services that request it".to_owned()
        }
        NotOffered::OtherNamespaces => "it is bound to other namespaces".to_owned(),
        NotOffered::OtherServices => "its spec.serviceSelector does not match the Service's labels".to_owned(),
        NotOffered::OthersBound => "other Eips are bound to the Service".to_owned(),
        NotOffered::OthersDefault => "other Eips are the default".to_owned(),
        NotOffered::OtherProtocol => {
            format!("its protocol is {}, and the Service requests another", report.eip.protocols())
        }
    }
}

/// The nodes that do not announce the vip, in order, each with its reason and a message.
pub(crate) fn not_announcing(report: &VipReport) -> Vec<(&NodeName, String, String)> {
    let withheld = report.withheld.iter().map(|(node, why)| (node, why.reason.clone(), why.message.clone()));
    let silent = report.silent.iter().map(|(node, why)| (node, why.reason().to_string(), why.to_string()));
    let mut nodes: Vec<_> = withheld.chain(silent).collect();
    nodes.sort();
    nodes
}

/// The values with commas between them.
pub(crate) fn list<T: ToString>(things: &[T]) -> String {
    things.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}

/// A reason with the Service that its message does not name. The user has read that Service, or it would not be in the
/// snapshot.
pub(super) fn with_names(reason: &RefusalCause, service: &Service) -> String {
    let unnamed = match reason.unnamed() {
        Some((other, Some(port))) => format!(" (the other Service is {other}, and both use port {port})"),
        Some((other, None)) => format!(" (the other Service is {other})"),
        None => String::new(),
    };
    format!("{}: {}{unnamed}", reason.reason(), reason.message(service))
}
