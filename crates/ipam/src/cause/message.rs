//! The message of each cause for users: what is wrong, and what to do.

use std::fmt;
use std::net::IpAddr;

use ironlb_model::well_known::CLOUD_PROVIDER_FINALIZER;
use ironlb_model::well_known::annotation::{
    ADDRESSES, ALLOCATION, CALICO_ADDRESSES, OPT_IN, OPT_IN_IRONLB, SOURCE_RANGES,
};
use ironlb_model::{
    EipName, FamilyPolicy, IpFamily, OptIn, Port, Product, Record, Service, ServiceId, Sharing, TrafficPolicy,
};

use super::{NotShared, OtherService, OtherStep, RefusalCause};
use crate::requested::wanted_families;

const MAX_ADDRESSES: usize = Record::MAX_ADDRESSES;
const SAME_KEY: &str = "give both Services the same annotation ironlb.io/sharing-key";
const SAME_NODES: &str = "and run their pods on the same nodes";
const ALLOW_SHARING: &str = "allow sharing in the Eip's spec.sharing";
const REPLACES: &str = "which replaces any other address of that family";
const ALLOW_NODE_ADDRESS: &str = "to use it anyway, list it as a single address in spec.address of the Eip and set \
    spec.allowNodeAddresses: true (see docs/eip.md for the risks)";

/// It comes before the advice on sharing, because many users want to take the address over instead.
const ONCE_FREE: &str = "this Service gets the address once it is free";
const WAIT_OR_REQUEST: &str = "wait, or request another address";

/// The parts of a message, in their order. A part may be empty.
#[derive(Default)]
struct Text {
    problem: String,
    fix: String,
    /// How to share a requested address that another Service has.
    to_share: String,
}

impl Text {
    fn new(problem: impl Into<String>) -> Self {
        Self { problem: problem.into(), ..Self::default() }
    }

    fn fix(self, fix: impl Into<String>) -> Self {
        Self { fix: fix.into(), ..self }
    }

    fn or_share(self, to_share: String) -> Self {
        Self { to_share, ..self }
    }

    fn joined(self) -> String {
        let advice = [self.fix, self.to_share].into_iter().filter(|part| !part.is_empty());
        advice.fold(self.problem, |text, part| text + "; " + &part)
    }
}

impl fmt::Display for OtherService {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_named { write!(f, "Service {}", self.id) } else { f.write_str("a Service in another namespace") }
    }
}

impl NotShared {
    fn message(&self, service: &Service) -> String {
        match self {
            Self::Refused(cause) => {
                // The fix of the cause is for a Service that requests the address.
                let without_fix = Text { fix: String::new(), ..cause.text(service) };
                format!("sharing the address of this Service's key was refused: {}", without_fix.joined())
            }
            Self::Limited { eip, sharing: Sharing::Never } => {
                format!("the sharing key has no effect, because spec.sharing of Eip {eip} is Never")
            }
            Self::Limited { eip, .. } => format!(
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
        self.text(service).joined()
    }

    fn text(&self, service: &Service) -> Text {
        let ServiceId { namespace, name } = &service.id;
        let annotation = service.eip_annotation();
        let in_annotation = where_to_name_an_eip(service, KEEP_BY_EIP);
        let in_annotation_for_request = where_to_name_an_eip(service, KEEP_BY_REQUEST);
        let other_eip = how_to_name_another_eip(service);
        // The key would let the Service join an address whose node has none of its pods.
        let is_local = service.traffic_policy == TrafficPolicy::Local;
        let same_nodes = fmt::from_fn(|f| if is_local { write!(f, ", {SAME_NODES}") } else { Ok(()) });

        match self {
            Self::NoEip { family } => Text::new(
                "no Eip serves this Service: there is no Eip, or each one is bound to other Services or has \
                 spec.autoAssign: false",
            )
            .fix(format!("create an Eip with {family} addresses, or name an Eip {in_annotation}")),
            Self::NoEipForProtocol { protocol, family } => {
                Text::new(format!("no Eip with protocol {protocol} has {family} addresses"))
                    .fix(format!("create one, or name an Eip {in_annotation}"))
            }
            Self::EipNotFound { eip } => Text::new(format!("Eip {eip} does not exist"))
                .fix(format!("create it, or correct annotation {annotation}")),
            Self::WaitingForEip { address } => Text::new(format!(
                "this Service had {address} before its status was lost, and is waiting for an Eip with this \
                 address"
            ))
            .fix(format!(
                "create the Eip, or give the address up with `kubectl -n {namespace} annotate service {name} \
                 {ALLOCATION}-`"
            )),
            Self::EipDeleting { eip } => Text::new(format!("Eip {eip} is being deleted")).fix(other_eip.to_string()),
            Self::EipDisabled { eip } => {
                Text::new(format!("Eip {eip} has spec.disable: true")).fix(format!("set it to false, or {other_eip}"))
            }
            Self::EipUnreadable { eip } => Text::new(format!(
                "spec.address, spec.exclude or spec.reservations of Eip {eip} has an error, so the Eip allocates \
                 no addresses"
            ))
            .fix("correct the field that the Eip's conditions name"),
            Self::EipNotForService { eip } => Text::new(format!(
                "Eip {eip} has spec.enforceSelectors: true, and its namespaces or selectors do not match this \
                 Service"
            ))
            .fix(format!(
                "{other_eip}, or extend the Eip's spec.namespaces, spec.namespaceSelector or spec.serviceSelector"
            )),
            Self::EipForOtherNamespaces { eip } => Text::new(format!("Eip {eip} is for other namespaces"))
                .fix(format!("{other_eip}, or add this namespace to the Eip's spec.namespaces")),
            Self::FamilyClosed { family } => Text::new(format!(
                "spec.loadBalancerSourceRanges has no {family} range, so this Service gets no new {family} \
                 address, which would admit every client"
            ))
            .fix(how_to_add_ranges(*family)),
            Self::RangesOnlyInAnnotation => Text::new(format!(
                "kube-proxy ignores annotation {SOURCE_RANGES}, so this Service gets no new address, which would \
                 admit every client"
            ))
            .fix(
                "copy the ranges to spec.loadBalancerSourceRanges, with at least one for each IP family of the \
                 Service",
            ),
            Self::EipInOverlap { eip, first } => {
                Text::new(format!("every address of Eip {eip} is also in the older Eip {first}"))
                    .fix(format!("give Eip {eip} addresses of its own in spec.address"))
            }
            Self::EipFull { eips, used, total, reserved, in_conflict, floating, reporters, not_shared } => {
                let names: Vec<&str> = eips.iter().map(EipName::as_str).collect();
                let mut problem = format!("no free address: {used} of {total} in use in Eip {}", names.join(", "));
                if *in_conflict {
                    problem += " or used by a host outside the cluster (condition AddressConflict)";
                }
                if *floating {
                    problem += " or on a node in the last five minutes";
                }
                if *reserved > 0 {
                    problem += &format!(", {reserved} more reserved (spec.reservations)");
                }
                if !reporters.is_empty() {
                    let nodes = reporters.iter().map(|node| format!("node {node}")).collect::<Vec<_>>().join(", ");
                    problem += &format!("; some addresses are reported as in use by {nodes} (kubectl get speakers)");
                }
                let text = Text::new(problem);
                match not_shared {
                    _ if *floating => text.fix("wait up to five minutes, or expand spec.address"),
                    Some(why) => text.fix(format!("expand spec.address; {}", why.message(service))),
                    None if *total == 0 => text.fix("expand spec.address"),
                    None => text.fix(
                        "expand spec.address, or free an address by deleting its Services (the oldest pending Service \
                         of any namespace gets it)",
                    ),
                }
            }
            Self::QuotaExceeded { eip, namespace, used, limit } => {
                let addresses = if *used == 1 { "address" } else { "addresses" };
                let delete = "delete Services until the namespace is below the quota (reserved addresses do not count)";
                let own_fix: &dyn fmt::Display = if *limit == 0 { &other_eip } else { &delete };
                Text::new(format!("namespace {namespace} has {used} {addresses} from Eip {eip}, which allows {limit}"))
                    .fix(format!("{own_fix}, or raise the Eip's spec.quota.addressesPerNamespace above {used}"))
            }
            Self::WrongFamily { eip, family } => {
                let other_fix = if wanted_families(service).len() > 1 {
                    // A second Eip with both families could give both addresses, and it may be public.
                    let other = family.choose(IpFamily::V6, IpFamily::V4);
                    format!(
                        "name two Eips in annotation {annotation}: the Service's Eip for {other} and, after a comma, \
                         one that has only {family} addresses"
                    )
                } else if *family == IpFamily::V6 && service.family_policy == FamilyPolicy::SingleStack {
                    // In a cluster that lists IPv6 first, a plain Service has only that family.
                    "accept IPv4 with spec.ipFamilyPolicy: PreferDualStack".to_owned()
                } else {
                    format!("name an Eip with this family in annotation {annotation}")
                };
                Text::new(format!("Eip {eip} has no {family} address"))
                    .fix(format!("add a range to its spec.address, or {other_fix}"))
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
                Text::new(format!(
                    "{first} is {place}, so no {family} address is taken automatically from a default Eip or one \
                     without selectors, which may be public"
                ))
                .fix(format!("to get one anyway, request both addresses in annotation {ADDRESSES}"))
            }
            Self::RequestUnreadable { problem } => Text::new(format!("invalid address request: {problem}")).fix(
                "request one address, or one of each family separated by a comma; for each further address, \
                 create another Service",
            ),
            Self::RequestWrongFamily { address } => {
                let family = IpFamily::of(*address);
                Text::new(format!(
                    "the requested address {address} is {family}, but this Service does not use that family"
                ))
                .fix(
                    "in a dual-stack cluster, set spec.ipFamilyPolicy: PreferDualStack, or else request only an \
                     address of the Service's family",
                )
            }
            Self::RequestOutsideEip { address, eip } => {
                Text::new(format!("the requested address {address} is not in Eip {eip}")).fix(format!(
                    "request an address from this Eip, or name an Eip that has the address {in_annotation_for_request}"
                ))
            }
            Self::RequestOutsideEveryEip { address } => {
                Text::new(format!("the requested address {address} is not in any Eip"))
                    .fix("request another address, or add this one to an Eip's spec.address")
            }
            Self::RequestExcluded { address, eip } => Text::new(format!(
                "Eip {eip} excludes the requested address {address} (spec.exclude or spec.avoidBuggyIPs)"
            ))
            .fix("request another address"),
            Self::InfrastructureAddress { address, by } => {
                let is_requested = service.requested.contains(address);
                let avoid = if is_requested { "request another address" } else { "add other addresses to the Eip" };
                let allow = if by.is_node() { format!(", or {ALLOW_NODE_ADDRESS}") } else { String::new() };
                Text::new(format!("no Service can have {address}, because it is {by}")).fix(format!("{avoid}{allow}"))
            }
            Self::RequestInOverlap { address, eip, first } => Text::new(format!(
                "the requested address {address} is in Eip {eip} and in the older Eip {first}"
            ))
            .fix(format!(
                "name Eip {first} {in_annotation_for_request}, or remove the address from spec.address of Eip {first}"
            )),
            Self::Reserved { address, eip, index } => Text::new(format!(
                "the requested address {address} is reserved for other Services in Eip {eip} \
                 (spec.reservations[{index}])"
            ))
            .fix("request another address"),
            Self::PausedAfterConflicts { family, last } => {
                let last = last.map_or_default(|address| format!(", most recently {address}"));
                Text::new(format!(
                    "a host outside the cluster answered for each {family} address that this Service has tried{last}, \
                     so the next try comes after 5 to 60 minutes"
                ))
                .fix(format!(
                    "to end the pause, exclude the addresses of other hosts from the Eip and make sure that it has \
                     free ones, or name an Eip with free addresses {in_annotation}"
                ))
            }
            Self::InConflict { address, eip, mac, node } => Text::new(format!(
                "a host outside the cluster with MAC address {mac} uses the requested address {address} of Eip \
                 {eip}, according to node {node}"
            ))
            .fix("request another address, or change that host's address and wait five minutes"),
            Self::RequestTaken { address, by, port: Some(port) } => {
                let port = port_text(*port, by);
                Text::new(format!("{by} has the requested address {address} and uses {port} as well"))
                    .fix(format!("{ONCE_FREE}; {WAIT_OR_REQUEST}"))
                    .or_share(format!("to share it, change a port and {SAME_KEY}{same_nodes}"))
            }
            Self::RequestTaken { address, by, port: None } => {
                Text::new(format!("{by}, which ironlb does not serve, has the requested address {address}"))
                    .fix(format!("{ONCE_FREE}; {WAIT_OR_REQUEST}"))
            }
            Self::RequestsSwapped { address, held, by } => Text::new(format!(
                "{by} has the requested address {address} and requests {held}, so each Service waits for the \
                 other"
            ))
            .fix(format!(
                "to swap them, request a third, free address for this Service, wait until the other one has \
                 {held}, and then request {address} again"
            )),
            Self::SharingForbidden { address, by, sharing: Sharing::Namespace } => {
                Text::new(format!("{by} has the requested address {address}"))
                    .fix(format!("{ONCE_FREE}; {WAIT_OR_REQUEST}"))
                    .or_share(format!(
                        "to share it on other ports across namespaces, set the Eip's spec.sharing to Cluster (see \
                         docs/eip.md for the risks) and {SAME_KEY}"
                    ))
            }
            Self::SharingForbidden { address, by, .. } => {
                Text::new(format!("{by} has the requested address {address}"))
                    .fix(format!("{ONCE_FREE}; the Eip does not allow sharing, so {WAIT_OR_REQUEST}"))
            }
            Self::SharingNotRequested { address, by } => Text::new(format!("{by} has the requested address {address}"))
                .fix(format!("{ONCE_FREE}; {WAIT_OR_REQUEST}"))
                .or_share(format!("to share it on other ports, {SAME_KEY}{same_nodes}")),
            Self::SharingWouldMoveOwner { address, by } => Text::new(format!(
                "{by} has the requested address {address}, and sharing could change which node announces it, \
                 because one of the Services has externalTrafficPolicy Local"
            ))
            .fix(format!("{ONCE_FREE}; {WAIT_OR_REQUEST}"))
            .or_share(how_to_share_nodes(by)),
            Self::HeldByOther { address, by: Some(other), uncovered } => Text::new(format!(
                "the status lists {address}, and {other} serves this Service, so ironlb does not change or \
                 announce the address"
            ))
            .fix(how_to_take_over(other.product, uncovered)),
            Self::HeldByOther { address, by: None, .. } => {
                let command = cleanup_command(&service.id);
                Text::new(format!("the status lists {address}, which ironlb did not allocate and no Eip can allocate"))
                    .fix(format!(
                        "to keep it, add it to an Eip (the address of a node also needs spec.allowNodeAddresses); to \
                         release all addresses in the status and get a new one, after the other load balancer is gone, \
                         run `{command}`"
                    ))
            }
            Self::OtherLoadBalancer { other, class } => {
                Text::new(format!("{other} serves this Service as well, so ironlb does not assign it a new address"))
                    .fix(how_to_run_beside(other.product, class))
            }
            Self::OpenElbRunning { what } => Text::new(openelb_before_take_over(what)),
            Self::OpenElbAfterTakeOver { what } => Text::new(openelb_after_take_over(what)),
            Self::StatusContended { by: Some(by) } => Text::new(format!(
                "{by} keeps reverting the status, so ironlb waits up to ten minutes before writing the address \
                 again"
            ))
            .fix("make sure that only one controller serves this Service"),
            Self::StatusContended { by: None } => Text::new(
                "another controller keeps clearing the status, so ironlb waits up to ten minutes before writing \
                 the address again",
            )
            .fix(
                "stop that controller (often left over from a previous load balancer; the API server's audit log \
                 shows its name), and restart ironlb's controller to reset the backoff",
            ),
            Self::NoLongerSelected { class: None, opt_in: OptIn::Mistaken } => Text::new(format!(
                "annotation {OPT_IN} is not exactly {OPT_IN_IRONLB}, but the Service keeps its address"
            ))
            .fix(format!("set the annotation to {OPT_IN_IRONLB}, or to none to release the address")),
            Self::NoLongerSelected { class, .. } => {
                let select = match class {
                    None => "set the chart value serviceSelection to all".to_owned(),
                    Some(class) => format!("add {class} to the chart value loadBalancerClass"),
                };
                Text::new("ironlb's settings no longer select this Service, but it keeps its address").fix(format!(
                    "{select}, or hand the Service to another load balancer (see docs/other-load-balancers.md)"
                ))
            }
            Self::PoolMissing { address } => {
                Text::new(format!("{address} is no longer in any Eip, but this Service keeps it")).fix(
                    "if clients need it, create an Eip with the address, because a speaker that restarts forgets the \
                     old Eip's settings, such as its gateways and node selector",
                )
            }
            Self::HeldOutsideEip { address, eip } => {
                Text::new(format!("{address} is no longer in spec.address of Eip {eip}, but this Service keeps it"))
            }
            Self::HeldExcluded { address, eip } => {
                Text::new(format!("Eip {eip} excludes {address}, but this Service keeps it"))
            }
            Self::HeldAgainstSelectors { address, eip } => {
                Text::new(format!("the selectors of Eip {eip} do not admit this Service, but it keeps {address}")).fix(
                    "to admit it, correct the labels of the Service or its namespace, or namespaces, \
                     namespaceSelector or serviceSelector of the Eip",
                )
            }
            Self::HeldInConflict { address, mac } => Text::new(format!(
                "a host outside the cluster with MAC address {mac} also uses {address}, but this Service keeps it"
            )),
            Self::HeldInUse { address, by } if by.is_node() => {
                Text::new(format!("{address} is {by}, but the Service keeps the address"))
                    .fix(format!("request another address, or {ALLOW_NODE_ADDRESS}"))
            }
            Self::HeldInUse { address, by } => {
                Text::new(format!("{address} is {by}, so clients may not reach this Service, which keeps the address"))
                    .fix("request another address")
            }
            Self::HeldInOtherEip { address, eip, named } => {
                let place = eip.as_ref().map_or("no Eip".to_owned(), |eip| format!("Eip {eip}"));
                Text::new(format!(
                    "{address} is in {place}, but this Service names Eip {named}; the Service keeps the address"
                ))
                .fix(format!(
                    "to stay, request the current addresses in annotation {ADDRESSES} and remove annotation \
                     {annotation}; to move, request an address of Eip {named}"
                ))
            }
            Self::HeldAgainstReservation { address, eip, index } => Text::new(format!(
                "{address} is reserved for other Services in Eip {eip} (spec.reservations[{index}]), but this \
                 Service keeps it"
            ))
            .fix("request another address to release it"),
            Self::HeldByOlderRule { address, requested } => Text::new(format!(
                "this Service keeps {address}, which OpenELB 0.5 assigned from spec.loadBalancerIP, but the \
                 annotation requests {requested}"
            ))
            .fix("to keep the address, remove the annotation; to move, remove spec.loadBalancerIP"),
            Self::RequestIgnored { by, requested } => {
                let requested = listed(requested);
                Text::new(format!(
                    "{by} requests {requested}, but the Service keeps the address that it had before ironlb read this \
                     annotation"
                ))
                .fix(
                    "put the present address into the annotation, or move the Service by removing every annotation \
                     with this request and then adding it again (do not use kubectl replace)",
                )
            }
            Self::RequestsDisagree { counts, ignored } => {
                Text::new(format!("{counts} takes precedence over {ignored}, which requests something else"))
                    .fix("remove the ignored request to keep the address, or remove the other one to apply it")
            }
            Self::SharedClash { address, with, port: Some(port) } => {
                let port = port_text(*port, with);
                Text::new(format!(
                    "{with} also has {address} and uses {port} as well, so clients reach only one of the two"
                ))
                .fix("change a port, or request another address")
            }
            Self::SharedClash { address, with, port: None } => {
                let share = how_to_share_nodes(with);
                Text::new(format!("{with} also has {address}, and the two cannot share it"))
                    .fix(format!("request another address, or {share}"))
            }
            Self::SharedByOlderRule { address, with } => Text::new(format!(
                "{with} also has {address}, which the current rules would not allow, but both keep the address"
            ))
            .fix(format!("request another address, or {SAME_KEY}, and {ALLOW_SHARING}")),
            Self::VipInExternalIps { address, by } => {
                Text::new(format!("{by} lists {address} in spec.externalIPs, so it may receive this Service's traffic"))
                    .fix(format!(
                        "remove the entry (an administrator can find that Service with `ironlb explain`); to share the \
                         address on other ports, {SAME_KEY}, and {ALLOW_SHARING}"
                    ))
            }
            Self::ExternalIpTaken { address, by } => Text::new(format!(
                "spec.externalIPs lists {address}, which is the address of {by}, so its clients may reach this \
                 Service"
            ))
            .fix(format!(
                "remove the entry, and request the address with annotation {ADDRESSES} if this Service should get \
                 it once it is free; to share it on other ports, {SAME_KEY}, and {ALLOW_SHARING}"
            )),
            Self::ExternalIpNotAnnounced { address, eip } => Text::new(format!(
                "spec.externalIPs lists {address} of Eip {eip}, but ironlb does not announce it, because an entry \
                 counts only for the first address of a Service, and only if it can be allocated"
            ))
            .fix(format!(
                "to serve it as well, remove the entry and request the address for a second Service; to move to \
                 it, set annotation {ADDRESSES}: {address}, {REPLACES}"
            )),
            Self::ExternalIpWithSourceRanges { address } => Text::new(format!(
                "spec.externalIPs lists {address}, and kube-proxy may not apply loadBalancerSourceRanges to such \
                 an entry, so it is not a request and any client may get through"
            ))
            .fix(format!(
                "remove the entry, and request the address with annotation {ADDRESSES}: {address}, {REPLACES}"
            )),
            Self::CalicoRequest { address } => Text::new(format!(
                "annotation {CALICO_ADDRESSES} requests {address}, but ironlb does not apply this annotation"
            ))
            .fix(format!("to get the address, set annotation {ADDRESSES}: {address}, {REPLACES}")),
            Self::UnservedWithoutEip { addresses } => {
                let addresses = listed(addresses);
                Text::new(format!(
                    "no Eip can allocate {addresses} in the status, and ironlb announces no such address"
                ))
                .fix("add it to an Eip, or release it (see docs/services.md)")
            }
            Self::UnservedOverLimit { addresses } => {
                let addresses = listed(addresses);
                Text::new(format!(
                    "ironlb serves at most {MAX_ADDRESSES} addresses of a Service, so it does not announce \
                     {addresses}"
                ))
                .fix("release some addresses, and request them for other Services (see docs/services.md)")
            }
            Self::NoRoomForFamily { family } => Text::new(format!(
                "ironlb serves at most {MAX_ADDRESSES} addresses of a Service, so there is no room for an \
                 {family} address"
            ))
            .fix("release one of the others (see docs/services.md)"),
            Self::SecondFamilyMissing { family, because } => {
                Text::new(format!("no {family} address: {}", because.message(service)))
            }
        }
    }
}

/// The message while OpenELB still runs. `what` are its workloads.
#[must_use]
pub fn openelb_before_take_over(what: &[String]) -> String {
    format!(
        "OpenELB is still in this cluster, so ironlb only observes; remove {} (see docs/migration-from-openelb.md), \
         and ironlb will take over the addresses unchanged",
        what.join(", ")
    )
}

/// The message if these objects of OpenELB appear after ironlb has taken over.
#[must_use]
pub fn openelb_after_take_over(what: &[String]) -> String {
    format!(
        "OpenELB was found after the migration, so ironlb still announces all addresses, but does not assign new ones \
         to Services with annotation {OPT_IN}: openelb; remove {}, or uninstall ironlb to roll back (see \
         docs/migration-from-openelb.md)",
        what.join(", ")
    )
}

/// The advice for a dual-stack Service that has one address, and names a new Eip for the other family.
///
/// If the annotation lists only the new Eip, the existing address moves. If the new Eip has both families, a recreated
/// Service can get both addresses from it, and they may be public.
const KEEP_BY_EIP: &str = "list its Eip too, after a comma, and choose a new Eip with only the missing family";
/// Replaces [`KEEP_BY_EIP`] if the Service requests an address, because that address decides which Eip it must name.
const KEEP_BY_REQUEST: &str = "request that address too, and list its Eip after a comma";

/// The end of the advice "name an Eip".
fn where_to_name_an_eip(service: &Service, keep_other_family: &str) -> impl fmt::Display {
    fmt::from_fn(move |f| {
        write!(f, "in annotation {}", service.eip_annotation())?;
        if wanted_families(service).len() > 1 {
            write!(f, " (if the Service has an address of the other family, {keep_other_family})")?;
        }
        Ok(())
    })
}

fn how_to_name_another_eip(service: &Service) -> impl fmt::Display {
    let first = if service.requested.is_empty() { "" } else { "remove any request for an address of this Eip and " };
    fmt::from_fn(move |f| write!(f, "{first}name another Eip {}", where_to_name_an_eip(service, KEEP_BY_EIP)))
}

/// The advice for a Service whose address another load balancer serves. No Eip has the `uncovered` addresses.
fn how_to_take_over(from: Product, uncovered: &[IpAddr]) -> String {
    if from == Product::ServiceLb {
        let limit = from.limit();
        return format!("to get a new address instead, follow docs/migration-from-others.md, in which you {limit}");
    }
    let migrate = format!("to take it over from {}, follow the migration guide", from.name());
    if uncovered.is_empty() {
        return migrate;
    }
    format!("{} would stop in a migration, unless you add it to an Eip first; {migrate}", listed(uncovered))
}

/// The advice for a Service that another load balancer serves as well. `class` is ironlb's.
fn how_to_run_beside(other: Product, class: &str) -> String {
    if other == Product::ServiceLb {
        return other.fix(class);
    }
    format!(
        "to run both, recreate this Service with spec.loadBalancerClass: {class}, which releases any address that it \
         has; to replace {}, follow docs/other-load-balancers.md",
        other.name()
    )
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
fn port_text(port: Port, other: &OtherService) -> String {
    if other.is_named { format!("port {port}") } else { "one of this Service's ports".to_owned() }
}
