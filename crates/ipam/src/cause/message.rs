//! The message of each cause for users: what is wrong, and what to do.

use std::fmt;
use std::net::IpAddr;

use ironlb_model::well_known::CLOUD_PROVIDER_FINALIZER;
use ironlb_model::well_known::annotation::{
    ADDRESSES, ALLOCATION, CALICO_ADDRESSES, EIP, OPT_IN, OPT_IN_IRONLB, SOURCE_RANGES,
};
use ironlb_model::{
    EipName, FamilyPolicy, IpFamily, OptIn, Port, Product, Record, Service, ServiceId, Sharing, TrafficPolicy,
};

use super::{NotShared, OtherService, OtherStep, RefusalCause};
use crate::requested::wanted_families;

impl fmt::Display for OtherService {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_named { write!(f, "Service {}", self.id) } else { f.write_str("a Service in another namespace") }
    }
}

impl fmt::Display for NotShared {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Refused(cause) => {
                // The other fixes of the cause are for a Service that requests the address.
                let text = cause.to_string();
                let parts = text.split("; ").enumerate().filter(|(at, part)| *at == 0 || part.starts_with("to share"));
                let parts: Vec<&str> = parts.map(|(_, part)| part).collect();
                write!(f, "sharing the address of this Service's key was refused: {}", parts.join("; "))
            }
            Self::Limited { eip, sharing: Sharing::Never } => {
                write!(f, "the sharing key has no effect, because spec.sharing of Eip {eip} is Never")
            }
            Self::Limited { eip, .. } => write!(
                f,
                "no address of this namespace has the sharing key; to share with another namespace, set spec.sharing \
                 of Eip {eip} to Cluster"
            ),
        }
    }
}

impl RefusalCause {
    /// The message for the owner of this Service, with the fixes that work for it.
    ///
    /// The text does not depend on the status, because ironlb's own write would then cause another write.
    #[must_use]
    pub fn message(&self, service: &Service) -> String {
        let text = self.to_string();
        let mut text = match if let Self::SecondFamilyMissing { because, .. } = self { because } else { self } {
            Self::RequestsDisagree { .. } => return text,
            // In a cluster that lists IPv6 first, a plain Service has only that family.
            Self::WrongFamily { family: IpFamily::V6, .. } if service.family_policy == FamilyPolicy::SingleStack => {
                text.replace(EIP_WITH_FAMILY, "accept IPv4 with spec.ipFamilyPolicy: PreferDualStack")
            }
            Self::InfrastructureAddress { address, .. } if !service.requested.contains(address) => {
                text.replace("request another address", "add other addresses to the Eip")
            }
            // The key would let it join an address whose node has none of its pods.
            Self::RequestTaken { port: Some(_), .. } | Self::SharingNotRequested { .. }
                if service.traffic_policy == TrafficPolicy::Local =>
            {
                format!("{text}, {SAME_NODES}")
            }
            _ if service.requested.is_empty() => text,
            _ => text.replace(OTHER_EIP, &format!("remove any request for an address of this Eip and {OTHER_EIP}")),
        };
        // With the new Eip alone, the address of the other family would move.
        if wanted_families(service).len() > 1 {
            let both = "(if the Service has an address of the other family, also list its Eip, after a comma)";
            text = text.replace(&format!("in annotation {EIP}"), &format!("in annotation {EIP} {both}"));
        }
        text.replace(EIP, service.eip_annotation())
    }
}

const OTHER_EIP: &str = "name another Eip in annotation ironlb.io/eip";
const EIP_WITH_FAMILY: &str = "name an Eip with this family in annotation ironlb.io/eip";
const SAME_KEY: &str = "give both Services the same annotation ironlb.io/sharing-key";
const SAME_NODES: &str = "and run their pods on the same nodes";
const ALLOW_SHARING: &str = "allow sharing in the Eip's spec.sharing";
const REPLACES: &str = "which replaces any other address of that family";
const ALLOW_NODE_ADDRESS: &str = "to use it anyway, list it as a single address in spec.address of the Eip and set \
    spec.allowNodeAddresses: true (see docs/eip.md for the risks)";

/// It comes before the advice on sharing, because many users want to take the address over instead.
const ONCE_FREE: &str = "this Service gets the address once it is free";

impl fmt::Display for RefusalCause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoEip { family } => write!(
                f,
                "no Eip serves this Service: there is no Eip, or each one is bound to other Services or has \
                 spec.autoAssign: false; create an Eip with {family} addresses, or name an Eip in annotation {EIP}"
            ),
            Self::NoEipForProtocol { protocol, family } => write!(
                f,
                "no Eip with protocol {protocol} has {family} addresses; create one, or name an Eip in annotation {EIP}"
            ),
            Self::EipNotFound { eip } => {
                write!(f, "Eip {eip} does not exist; create it, or correct annotation {EIP}")
            }
            Self::WaitingForEip { service, address } => write!(
                f,
                "this Service had {address} before its status was lost, and is waiting for an Eip with this address; \
                 create the Eip, or give the address up with `kubectl -n {} annotate service {} {ALLOCATION}-`",
                service.namespace, service.name
            ),
            Self::EipDeleting { eip } => write!(f, "Eip {eip} is being deleted; {OTHER_EIP}"),
            Self::EipDisabled { eip } => {
                write!(f, "Eip {eip} has spec.disable: true; set it to false, or {OTHER_EIP}")
            }
            Self::EipUnreadable { eip } => write!(
                f,
                "spec.address, spec.exclude or spec.reservations of Eip {eip} has an error, so the Eip allocates no \
                 addresses; correct the field that the Eip's conditions name"
            ),
            Self::EipNotForService { eip } => write!(
                f,
                "Eip {eip} has spec.enforceSelectors: true, and its namespaces or selectors do not match this Service; \
                 {OTHER_EIP}, or extend the Eip's spec.namespaces, spec.namespaceSelector or spec.serviceSelector"
            ),
            Self::EipForOtherNamespaces { eip } => write!(
                f,
                "Eip {eip} is for other namespaces; {OTHER_EIP}, or add this namespace to the Eip's spec.namespaces"
            ),
            Self::FamilyClosed { family } => write!(
                f,
                "spec.loadBalancerSourceRanges has no {family} range, so this Service gets no new {family} address, \
                 which would admit every client; {}",
                how_to_add_ranges(*family)
            ),
            Self::RangesOnlyInAnnotation => write!(
                f,
                "kube-proxy ignores annotation {SOURCE_RANGES}, so this Service gets no new address, which would admit \
                 every client; copy the ranges to spec.loadBalancerSourceRanges, with at least one for each IP family \
                 of the Service"
            ),
            Self::EipInOverlap { eip, first } => write!(
                f,
                "every address of Eip {eip} is also in the older Eip {first}; give Eip {eip} addresses of its own in \
                 spec.address"
            ),
            Self::EipFull { eips, used, total, reserved, in_conflict, floating, reporters, not_shared } => {
                let names: Vec<&str> = eips.iter().map(EipName::as_str).collect();
                write!(f, "no free address: {used} of {total} in use in Eip {}", names.join(", "))?;
                if *in_conflict {
                    f.write_str(" or used by a host outside the cluster (condition AddressConflict)")?;
                }
                if *floating {
                    f.write_str(" or on a node in the last five minutes")?;
                }
                if *reserved > 0 {
                    write!(f, ", {reserved} more reserved (spec.reservations)")?;
                }
                if !reporters.is_empty() {
                    let nodes: Vec<String> = reporters.iter().map(|node| format!("node {node}")).collect();
                    write!(
                        f,
                        "; some addresses are reported as in use by {} (kubectl get speakers)",
                        nodes.join(", ")
                    )?;
                }
                match not_shared {
                    _ if *floating => f.write_str("; wait up to five minutes, or expand spec.address"),
                    Some(why) => write!(f, "; expand spec.address; {why}"),
                    None if *total == 0 => f.write_str("; expand spec.address"),
                    None => f.write_str("; expand spec.address, or free an address by deleting its Services (the oldest pending Service of any namespace gets it)"),
                }
            }
            Self::QuotaExceeded { eip, namespace, used, limit } => write!(
                f,
                "namespace {namespace} has {used} {} from Eip {eip}, which allows {limit}; {}, or raise the Eip's \
                 spec.quota.addressesPerNamespace above {used}",
                if *used == 1 { "address" } else { "addresses" },
                if *limit == 0 {
                    OTHER_EIP
                } else {
                    "delete Services until the namespace is below the quota (reserved addresses do not count)"
                },
            ),
            Self::WrongFamily { eip, family } => {
                write!(f, "Eip {eip} has no {family} address; add a range to its spec.address, or {EIP_WITH_FAMILY}")
            }
            Self::SecondFamilyRuledOut { family, first, eip } => {
                let place = eip.as_ref().map_or("outside the ranges of all Eips".to_owned(), |(eip, why)| {
                    let why = match why {
                        OtherStep::SwitchedOff => "is disabled or being deleted",
                        OtherStep::OnRequestOnly => "has spec.autoAssign: false",
                        OtherStep::NotSelecting => "does not select this Service",
                        OtherStep::NotDefault => "is not a default Eip",
                        OtherStep::OtherProtocol => "has another protocol",
                    };
                    format!("in Eip {eip}, which {why}")
                });
                let other_fix = match eip {
                    Some((eip, OtherStep::NotDefault)) => format!(", or make Eip {eip} a default Eip too"),
                    _ => String::new(),
                };
                write!(
                    f,
                    "{first} is {place}, so no {family} address is taken automatically from a default Eip or one without \
                     selectors, which may be public; to get one anyway, request both addresses in annotation \
                     {ADDRESSES}{other_fix}"
                )
            }
            Self::RequestUnreadable { problem } => write!(
                f,
                "invalid address request: {problem}; request one address, or one of each family separated by a comma; \
                 for each further address, create another Service"
            ),
            Self::RequestWrongFamily { address } => write!(
                f,
                "the requested address {address} is {}, but this Service does not use that family; in a dual-stack \
                 cluster, set spec.ipFamilyPolicy: PreferDualStack, or else request only an address of the Service's \
                 family",
                IpFamily::of(*address)
            ),
            Self::RequestOutsideEip { address, eip } => write!(
                f,
                "the requested address {address} is not in Eip {eip}; request an address from this Eip, or name an Eip \
                 that has the address in annotation {EIP}"
            ),
            Self::RequestOutsideEveryEip { address } => write!(
                f,
                "the requested address {address} is not in any Eip; request another address, or add this one to an \
                 Eip's spec.address"
            ),
            Self::RequestExcluded { address, eip } => write!(
                f,
                "Eip {eip} excludes the requested address {address} (spec.exclude or spec.avoidBuggyIPs); request \
                 another address"
            ),
            Self::InfrastructureAddress { address, by } => write!(
                f,
                "no Service can have {address}, because it is {by}; request another address{}",
                if by.is_node() { format!(", or {ALLOW_NODE_ADDRESS}") } else { String::new() }
            ),
            Self::RequestInOverlap { address, eip, first } => write!(
                f,
                "the requested address {address} is in Eip {eip} and in the older Eip {first}; name Eip {first} in \
                 annotation {EIP}, or remove the address from spec.address of Eip {first}"
            ),
            Self::Reserved { address, eip, index } => write!(
                f,
                "the requested address {address} is reserved for other Services in Eip {eip} \
                 (spec.reservations[{index}]); request another address"
            ),
            Self::PausedAfterConflicts { family, last } => write!(
                f,
                "a host outside the cluster answered for each {family} address that this Service has tried{}, so the \
                 next try comes after 5 to 60 minutes; to end the pause, exclude the addresses of other hosts from the \
                 Eip and make sure that it has free ones, or name an Eip with free addresses in annotation {EIP}",
                last.map_or_else(String::new, |address| format!(", most recently {address}"))
            ),
            Self::InConflict { address, eip, mac, node } => write!(
                f,
                "a host outside the cluster with MAC address {mac} uses the requested address {address} of Eip {eip}, \
                 according to node {node}; request another address, or change that host's address and wait five \
                 minutes"
            ),
            Self::RequestTaken { address, by, port: Some(port) } => write!(
                f,
                "{by} has the requested address {address} and uses {} as well; {ONCE_FREE}; to share it, change a port \
                 and {SAME_KEY}",
                PortText(*port, by)
            ),
            Self::RequestTaken { address, by, port: None } => write!(
                f,
                "{by}, which ironlb does not serve, has the requested address {address}; {ONCE_FREE}; wait, or request \
                 another address"
            ),
            Self::RequestsSwapped { address, held, by } => write!(
                f,
                "{by} has the requested address {address} and requests {held}, so each Service waits for the other; to \
                 swap them, request a third, free address for this Service, wait until the other one has {held}, and \
                 then request {address} again"
            ),
            Self::SharingForbidden { address, by, sharing: Sharing::Namespace } => write!(
                f,
                "{by} has the requested address {address}; {ONCE_FREE}; to share it on other ports across namespaces, \
                 set the Eip's spec.sharing to Cluster (see docs/eip.md for the risks) and {SAME_KEY}"
            ),
            Self::SharingForbidden { address, by, .. } => write!(
                f,
                "{by} has the requested address {address}; {ONCE_FREE}; the Eip does not allow sharing, so wait, or \
                 request another address"
            ),
            Self::SharingNotRequested { address, by } => write!(
                f,
                "{by} has the requested address {address}; {ONCE_FREE}; to share it on other ports, {SAME_KEY}"
            ),
            Self::SharingWouldMoveOwner { address, by } => write!(
                f,
                "{by} has the requested address {address}, and sharing could change which node announces it, because \
                 one of the Services has externalTrafficPolicy Local; {ONCE_FREE}; {}",
                how_to_share_nodes(by)
            ),
            Self::HeldByOther { address, by: Some(other), .. } if other.product == Product::ServiceLb => write!(
                f,
                "the status lists {address}, and {other} serves this Service, so ironlb does not change or announce \
                 the address; to get a new address instead, follow docs/migration-from-others.md, in which you {}",
                other.product.limit()
            ),
            Self::HeldByOther { address, by: Some(other), uncovered, .. } => write!(
                f,
                "the status lists {address}, and {other} serves this Service, so ironlb does not change or announce \
                 the address; {}to take it over from {}, follow the migration guide",
                if uncovered.is_empty() {
                    String::new()
                } else {
                    format!("{} would stop in a migration, unless you add it to an Eip first; ", listed(uncovered))
                },
                other.product.name()
            ),
            Self::HeldByOther { service, address, by: None, .. } => write!(
                f,
                "the status lists {address}, which ironlb did not allocate and no Eip can allocate; to keep it, add it \
                 to an Eip (the address of a node also needs spec.allowNodeAddresses); to release all addresses in \
                 the status and get a new one, after the other load balancer is gone, run `{}`",
                cleanup_command(service)
            ),
            Self::OtherLoadBalancer { other, class } if other.product == Product::ServiceLb => write!(
                f,
                "{other} serves this Service as well, so ironlb does not assign it a new address; {}",
                other.product.fix(class)
            ),
            Self::OtherLoadBalancer { other, class } => write!(
                f,
                "{other} serves this Service as well, so ironlb does not assign it a new address; to run both, \
                 recreate this Service with spec.loadBalancerClass: {class}, which releases any address that it has; \
                 to replace {}, follow docs/other-load-balancers.md",
                other.product.name()
            ),
            Self::OpenElbRunning { what } => write!(
                f,
                "OpenELB is still in this cluster, so ironlb only observes; remove {} (see \
                 docs/migration-from-openelb.md), and ironlb will take over the addresses unchanged",
                what.join(", ")
            ),
            Self::OpenElbAfterTakeOver { what } => write!(
                f,
                "OpenELB was found after the migration, so ironlb still announces all addresses, but does not assign \
                 new ones to Services with annotation {OPT_IN}: openelb; remove {}, or uninstall ironlb to roll back \
                 (see docs/migration-from-openelb.md)",
                what.join(", ")
            ),
            Self::StatusContended { by: Some(by) } => write!(
                f,
                "{by} keeps reverting the status, so ironlb waits up to ten minutes before writing the address again; \
                 make sure that only one controller serves this Service"
            ),
            Self::StatusContended { by: None } => f.write_str(
                "another controller keeps clearing the status, so ironlb waits up to ten minutes before writing the \
                 address again; stop that controller (often left over from a previous load balancer; the API server's \
                 audit log shows its name), and restart ironlb's controller to reset the backoff",
            ),
            Self::NoLongerSelected { class: None, opt_in: OptIn::Mistaken } => write!(
                f,
                "annotation {OPT_IN} is not exactly {OPT_IN_IRONLB}, but the Service keeps its address; set the \
                 annotation to {OPT_IN_IRONLB}, or to none to release the address"
            ),
            Self::NoLongerSelected { class, .. } => write!(
                f,
                "ironlb's settings no longer select this Service, but it keeps its address; {}, or hand the Service to \
                 another load balancer (see docs/other-load-balancers.md)",
                class.as_ref().map_or_else(
                    || "set the chart value serviceSelection to all".to_owned(),
                    |class| format!("add {class} to the chart value loadBalancerClass")
                )
            ),
            Self::PoolMissing { address } => write!(
                f,
                "{address} is no longer in any Eip, but this Service keeps it; if clients need it, create an Eip with \
                 the address, because a speaker that restarts forgets the old Eip's settings, such as its gateways \
                 and node selector"
            ),
            Self::HeldOutsideEip { address, eip } => {
                write!(f, "{address} is no longer in spec.address of Eip {eip}, but this Service keeps it")
            }
            Self::HeldExcluded { address, eip } => {
                write!(f, "Eip {eip} excludes {address}, but this Service keeps it")
            }
            Self::HeldAgainstSelectors { address, eip } => write!(
                f,
                "the selectors of Eip {eip} do not admit this Service, but it keeps {address}; to admit it, correct \
                 the labels of the Service or its namespace, or namespaces, namespaceSelector or serviceSelector of \
                 the Eip"
            ),
            Self::HeldInConflict { address, mac } => write!(
                f,
                "a host outside the cluster with MAC address {mac} also uses {address}, but this Service keeps it"
            ),
            Self::HeldInUse { address, by } if by.is_node() => write!(
                f,
                "{address} is {by}, but the Service keeps the address; request another address, or \
                 {ALLOW_NODE_ADDRESS}"
            ),
            Self::HeldInUse { address, by } => write!(
                f,
                "{address} is {by}, so clients may not reach this Service, which keeps the address; request another \
                 address"
            ),
            Self::HeldInOtherEip { address, eip, named } => write!(
                f,
                "{address} is in {}, but this Service names Eip {named}; the Service keeps the address; to stay, \
                 remove annotation {EIP}; to move, request an address of Eip {named}",
                eip.as_ref().map_or_else(|| "no Eip".to_owned(), |eip| format!("Eip {eip}"))
            ),
            Self::HeldAgainstReservation { address, eip, index } => write!(
                f,
                "{address} is reserved for other Services in Eip {eip} (spec.reservations[{index}]), but this Service \
                 keeps it; request another address to release it"
            ),
            Self::HeldByOlderRule { address, requested } => write!(
                f,
                "this Service keeps {address}, which OpenELB 0.5 assigned from spec.loadBalancerIP, but the annotation \
                 requests {requested}; to keep the address, remove the annotation; to move, remove spec.loadBalancerIP"
            ),
            Self::RequestIgnored { by, requested } => write!(
                f,
                "{by} requests {}, but the Service keeps the address that it had before ironlb read this annotation; \
                 put the present address into the annotation, or move the Service by removing every annotation with \
                 this request and then adding it again (do not use kubectl replace)",
                listed(requested)
            ),
            Self::RequestsDisagree { counts, ignored } => {
                write!(
                    f,
                    "{counts} takes precedence over {ignored}, which requests something else; remove the ignored \
                     request to keep the address, or remove the other one to apply it"
                )
            }
            Self::SharedClash { address, with, port: Some(port) } => write!(
                f,
                "{with} also has {address} and uses {} as well, so clients reach only one of the two; change a port, \
                 or request another address",
                PortText(*port, with)
            ),
            Self::SharedClash { address, with, port: None } => {
                let share = how_to_share_nodes(with);
                write!(f, "{with} also has {address}, and the two cannot share it; request another address, or {share}")
            }
            Self::SharedByOlderRule { address, with } => write!(
                f,
                "{with} also has {address}, which the current rules would not allow, but both keep the address; \
                 request another address, or {SAME_KEY}, and {ALLOW_SHARING}"
            ),
            Self::VipInExternalIps { address, by } => write!(
                f,
                "{by} lists {address} in spec.externalIPs, so it may receive this Service's traffic; remove the entry \
                 (an administrator can find that Service with `ironlb explain`); to share the address on other ports, \
                 {SAME_KEY}, and {ALLOW_SHARING}"
            ),
            Self::ExternalIpTaken { address, by } => write!(
                f,
                "spec.externalIPs lists {address}, which is the address of {by}, so its clients may reach this \
                 Service; remove the entry, and request the address with annotation {ADDRESSES} if this Service should \
                 get it once it is free; to share it on other ports, {SAME_KEY}, and {ALLOW_SHARING}"
            ),
            Self::ExternalIpNotAnnounced { address, eip } => write!(
                f,
                "spec.externalIPs lists {address} of Eip {eip}, but ironlb does not announce it, because an entry \
                 counts only for the first address of a Service, and only if it can be allocated; to serve it as well, \
                 remove the entry and request the address for a second Service; to move to it, set annotation \
                 {ADDRESSES}: {address}, {REPLACES}"
            ),
            Self::ExternalIpWithSourceRanges { address } => write!(
                f,
                "spec.externalIPs lists {address}, and kube-proxy may not apply loadBalancerSourceRanges to such an \
                 entry, so it is not a request and any client may get through; remove the entry, and request the \
                 address with annotation {ADDRESSES}: {address}, {REPLACES}"
            ),
            Self::CalicoRequest { address } => write!(
                f,
                "annotation {CALICO_ADDRESSES} requests {address}, but ironlb does not apply this annotation; to get \
                 the address, set annotation {ADDRESSES}: {address}, {REPLACES}"
            ),
            Self::UnservedWithoutEip { addresses } => write!(
                f,
                "no Eip can allocate {} in the status, and ironlb announces no such address; add it to an Eip, or \
                 release it (see docs/services.md)",
                listed(addresses)
            ),
            Self::UnservedOverLimit { addresses } => write!(
                f,
                "ironlb serves at most {} addresses of a Service, so it does not announce {}; release some addresses, \
                 and request them for other Services (see docs/services.md)",
                Record::MAX_ADDRESSES,
                listed(addresses)
            ),
            Self::NoRoomForFamily { family } => write!(
                f,
                "ironlb serves at most {} addresses of a Service, so there is no room for an {family} address; release \
                 one of the others (see docs/services.md)",
                Record::MAX_ADDRESSES
            ),
            Self::SecondFamilyMissing { family, because } => write!(f, "no {family} address: {because}"),
        }
    }
}

/// The advice for a Service whose source ranges lack this family.
#[must_use]
pub fn how_to_add_ranges(family: IpFamily) -> String {
    let all = family.choose("0.0.0.0/0", "::/0");
    // The ipset of that mode cannot hold a /0, so kube-proxy drops every client. The halves turn off pod failover.
    let halves = family.choose("0.0.0.0/1 and 128.0.0.0/1", "::/1 and 8000::/1");
    format!(
        "add the ranges of your clients (with OVN-Kubernetes, Antrea or kube-router, read docs/services.md first), \
         or {all} to admit all (kube-proxy in IPVS mode before Kubernetes 1.34 needs {halves} instead)"
    )
}

/// The advice for two Services that need different nodes.
fn how_to_share_nodes(other: &OtherService) -> String {
    if other.is_named {
        return format!("to share it, {SAME_KEY}, {SAME_NODES}");
    }
    "to share it, use externalTrafficPolicy Cluster for both, which hides the addresses of clients".to_owned()
}

fn listed(addresses: &[IpAddr]) -> String {
    addresses.iter().map(ToString::to_string).collect::<Vec<_>>().join(" and ")
}

/// The command that removes what a former load balancer has left on a Service, and ironlb's record of the old address.
fn cleanup_command(service: &ServiceId) -> String {
    let record = r#""annotations":{"ironlb.io/allocation":null}"#;
    let finalizer = format!(r#""$deleteFromPrimitiveList/finalizers":["{CLOUD_PROVIDER_FINALIZER}"]"#);
    let status = r#""status":{"loadBalancer":{"ingress":null}}"#;
    let patch = format!(r#"{{"metadata":{{{record},{finalizer}}},{status}}}"#);
    format!("kubectl -n {} patch service {} --subresource=status --patch '{patch}'", service.namespace, service.name)
}

/// A port that two Services use, like `port 80/TCP`. The ports of Services in other namespaces are not shown.
struct PortText<'a>(Port, &'a OtherService);

impl fmt::Display for PortText<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self(port, other) = self;
        if !other.is_named {
            return f.write_str("one of this Service's ports");
        }
        write!(f, "port {port}")
    }
}
