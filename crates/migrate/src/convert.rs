//! Converts MetalLB's objects into the values of the chart and ironlb's objects. A pure function.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::path::Path;
use std::sync::Arc;

use ironlb_diagnose::named;
use ironlb_model::well_known::{BGP_CONF_NAME, LOAD_BALANCER_CLASS, USUAL_NAMESPACES, annotation};
use ironlb_model::{Eip, IpFamily, Issue, IssueReason, Service, TrafficPolicy};
use serde_json::{Value, json};

use crate::field::{Field, Level, Note, Notes, OLD_CONFIG, Object};
use crate::installation::{self, Installation, Mode};
use crate::peers::{self, Password, Peer};
use crate::pools::{self, Aliases, Bgp, Cluster, Layer2, Pool, name, unless_empty};
use crate::shell::quoted;

pub const USUAL_NAMESPACE: &str = "metallb-system";

/// The kinds that describe the installation, or that only report.
const OTHER_KINDS: [&str; 5] = ["MetalLB", "DaemonSet", "ServiceL2Status", "ServiceBGPStatus", "ConfigurationState"];

/// ironlb's equivalent of a MetalLB installation: chart values, objects and Secrets.
///
/// [`convert()`] makes it, and module `render` turns it into files. The conversion has no other way to fail than a
/// note, so the caller must check `notes` first.
#[derive(Debug)]
pub struct Converted {
    /// MetalLB's namespace.
    pub namespace: String,
    /// MetalLB serves the Services of this class, or else those without a class.
    pub class: Option<String>,
    pub values: Value,
    pub objects: Vec<Value>,
    /// The Secrets that ironlb needs, by name.
    pub passwords: BTreeMap<String, Password>,
    /// Errors come first. With an error, the other fields are not to be used.
    pub notes: Vec<Note>,
    /// True if the input has no pool, and no other error that could explain this.
    lacks_pools: bool,
}

/// Converts the objects of one installation of MetalLB.
pub fn convert(objects: &[Object], cluster: Option<&Cluster>, notes: &Notes) -> Converted {
    check_single_namespace(objects, notes);
    let roots = distinct_roots(objects, notes);
    let mut installation = installation::read(&roots);
    let Configuration { pools, peers, profiles } = read_configuration(&roots);

    installation.mode = installation.mode.or_else(|| implied_mode(&roots, &peers));
    report_unknown_installation(&installation, &pools, &peers, cluster, notes);

    if installation.mode == Some(Mode::FrrK8s) {
        let text = "MetalLB uses frr-k8s, which keeps its sessions and routes after a speaker has stopped: follow the \
            paragraphs \"With frr-k8s\" in docs/migration-from-metallb.md";
        notes.add(Level::Info, None, text.to_owned());
    }

    let mut written = convert_pools(&pools, &peers, &installation, cluster);
    written.extend(convert_peers(&pools, &peers, &profiles, &installation, cluster));
    let passwords: BTreeMap<String, Password> = peers.iter().filter_map(Peer::password).collect();

    // This must follow the last read of a field.
    for root in &roots {
        report_unused(root, cluster);
    }
    let lacks_pools = pools.is_empty() && notes.sorted().iter().all(|note| note.level != Level::Error);
    if lacks_pools {
        notes.add(Level::Error, None, "no MetalLB address pools found".to_owned());
    }
    if cluster.is_none_or(|cluster| cluster.services.is_none()) {
        let text = "The Services were not read, so each Eip has `sharing: Cluster`. Remove it if no two namespaces \
            share an address";
        notes.add(Level::Info, None, text.to_owned());
    }

    let namespace = find_namespace(&pools, &roots, notes);
    let values = chart_values(&installation, &namespace, &passwords);
    Converted {
        namespace,
        class: installation.class,
        values,
        objects: written,
        passwords,
        notes: notes.sorted(),
        lacks_pools,
    }
}

/// What to run next if these directories had no pool. `None` for any other result, because other errors have their own
/// advice.
#[must_use]
pub fn how_to_find_pools(converted: &Converted, directories: &[&Path]) -> Option<String> {
    if directories.is_empty() || !converted.lacks_pools {
        return None;
    }
    let directories: Vec<String> = directories.iter().map(|path| quoted(&path.to_string_lossy())).collect();
    Some(format!(
        "To find the files with pools, run:\n  grep -rlE 'AddressPool|address-pools' {}\n\
         Then pass their directory:\n  ironlb migrate metallb -f DIRECTORY\n\
         Or read the cluster instead:\n  ironlb migrate metallb",
        directories.join(" ")
    ))
}

/// The mode that follows from the configuration alone. With the older configuration, the default was native.
fn implied_mode(roots: &[Field<'_>], peers: &[Peer<'_>]) -> Option<Mode> {
    if peers.iter().any(Peer::needs_frr) {
        return Some(Mode::Frr);
    }
    of_kind(roots, OLD_CONFIG).next().is_some().then_some(Mode::Native)
}

fn report_unknown_installation(
    installation: &Installation,
    pools: &[Pool<'_>],
    peers: &[Peer<'_>],
    cluster: Option<&Cluster>,
    notes: &Notes,
) {
    if !installation.is_seen && !pools.is_empty() {
        // With a file, the command would no longer read the cluster.
        let advice = if cluster.is_some() {
            "set loadBalancerClass, serviceSelection and the speakers' nodes in values.yaml by hand"
        } else {
            "pass their DaemonSet with -f"
        };
        let text = format!(
            "MetalLB's speakers were not found, so their load balancer class and node selection are unknown: {advice}"
        );
        notes.add(Level::Loss, None, text);
    }
    if !peers.is_empty() && installation.mode != Some(Mode::Native) && installation.version.is_none() {
        let text = "MetalLB's BGP defaults depend on its mode and version, which can only be read from a speaker \
            DaemonSet with a versioned image tag: check ebgpMultihop, sourceAddress, localAs and localPref";
        notes.add(Level::Loss, None, text.to_owned());
    }
}

/// MetalLB's namespace: that of a pool, or else of any object, or else the usual one.
fn find_namespace(pools: &[Pool<'_>], roots: &[Field<'_>], notes: &Notes) -> String {
    let mut fields = pools.iter().map(|pool| &pool.spec).chain(roots);
    if let Some(namespace) = fields.find_map(|field| field.object.namespace.clone()) {
        return namespace;
    }
    let text = "No object specifies MetalLB's namespace. If it is not metallb-system, correct \
        otherLoadBalancerNamespaces";
    notes.add(Level::Info, None, text.to_owned());
    USUAL_NAMESPACE.to_owned()
}

/// MetalLB ignores the objects of other namespaces, where tenants may write. Files do not show which one is its own.
fn check_single_namespace(objects: &[Object], notes: &Notes) {
    let mut placed = objects.iter().filter_map(|object| Some((object.home()?, Field::root(object, notes))));
    let Some((own, first)) = placed.next() else { return };
    let place = first.place().map_or_else(|| "another object".to_owned(), |(file, line)| format!("{file}:{line}"));

    for (other, root) in placed.filter(|(other, _)| *other != own) {
        root.report(
            Level::Error,
            &format!("is in namespace {other}, but {place} is in {own}: select MetalLB's namespace with --namespace"),
        );
    }
}

/// Each object once. The older configuration applies only if there is no newer one, as in MetalLB.
fn distinct_roots<'a>(objects: &'a [Object], notes: &'a Notes) -> Vec<Field<'a>> {
    let has_new = objects.iter().any(|object| object.kind == "IPAddressPool");
    let mut roots: Vec<Field<'a>> = Vec::new();
    for object in objects {
        let root = Field::root(object, notes);
        // The conversion copies or compares these texts without a `Field`.
        root.require_rendered(&json!([object.namespace, object.value["metadata"]["labels"]]).to_string());
        if object.kind == OLD_CONFIG && has_new {
            root.report_info("skipped, because there are IPAddressPools");
            continue;
        }

        let earlier =
            roots.iter().find(|other| other.object.kind == object.kind && other.object.name() == object.name());
        match earlier {
            Some(earlier) if !OTHER_KINDS.contains(&object.kind.as_str()) => check_duplicate(&root, earlier),
            _ => roots.push(root),
        }
    }
    roots
}

/// Reports an error if two objects of one kind and name differ.
fn check_duplicate(root: &Field<'_>, earlier: &Field<'_>) {
    if root.object.content() != earlier.object.content() {
        let place = earlier.place().map_or_else(String::new, |(file, line)| format!(" in {file}:{line}"));
        root.error(&format!(
            "conflicts with another definition{place}: pass the files for a single cluster, or the output of `kubectl \
             kustomize`"
        ));
    }
}

#[derive(Debug)]
struct Configuration<'a> {
    pools: Vec<Pool<'a>>,
    peers: Vec<Peer<'a>>,
    profiles: BTreeMap<String, Value>,
}

fn read_configuration<'a>(roots: &[Field<'a>]) -> Configuration<'a> {
    let aliases = read_aliases(roots);
    let mut pools = read_pools(roots, &aliases);
    let peers = read_peers(roots);

    for Entry { spec, .. } in entries(roots, "L2Advertisement") {
        let advertisement = Layer2::read(&spec);
        for pool in pools::advertised(&spec, &mut pools) {
            pool.layer2.push(advertisement.clone());
        }
    }
    for Entry { spec, .. } in entries(roots, "BGPAdvertisement") {
        report_unknown_peers(&spec, &peers);
        let advertisement = Bgp::read(&spec, &aliases);
        for pool in pools::advertised(&spec, &mut pools) {
            pool.bgp.push(advertisement.clone());
        }
    }

    Configuration { pools, peers, profiles: read_profiles(roots) }
}

/// An object, or an item with a name in the older configuration.
struct Entry<'a> {
    name: Field<'a>,
    spec: Field<'a>,
}

impl<'a> Entry<'a> {
    fn of_old_item(item: Field<'a>) -> Self {
        Self { name: item.get("name"), spec: item }
    }
}

fn of_kind<'r, 'a>(roots: &'r [Field<'a>], kind: &str) -> impl Iterator<Item = &'r Field<'a>> {
    roots.iter().filter(move |root| root.object.kind == kind)
}

fn entries<'a>(roots: &[Field<'a>], kind: &str) -> impl Iterator<Item = Entry<'a>> {
    of_kind(roots, kind).map(|root| Entry { name: root.get("metadata").get("name"), spec: root.get("spec") })
}

/// The items of a list in the older configuration.
fn old_items<'a>(roots: &[Field<'a>], list: &str) -> impl Iterator<Item = Field<'a>> {
    of_kind(roots, OLD_CONFIG).flat_map(move |root| root.get(list).items())
}

fn read_aliases(roots: &[Field<'_>]) -> Aliases {
    let mut aliases = Aliases::new();
    for community in entries(roots, "Community") {
        for item in community.spec.get("communities").items() {
            let name = item.get("name").text().unwrap_or_default();
            if let Some(value) = item.get("value").text() {
                aliases.insert(name, value);
            }
        }
    }

    // The older configuration has a map instead of a list.
    for root in of_kind(roots, OLD_CONFIG) {
        for (name, value) in root.get("bgpCommunities").entries() {
            if let Some(value) = value.text() {
                aliases.insert(name, value);
            }
        }
    }
    aliases
}

fn read_pools<'a>(roots: &[Field<'a>], aliases: &Aliases) -> Vec<Pool<'a>> {
    let mut pools = Vec::new();
    for entry in entries(roots, "IPAddressPool") {
        pools.push(Pool::read(&entry.name, entry.spec));
    }
    // Both older forms contain their advertisements.
    let of_config_map = old_items(roots, "addressPools").map(Entry::of_old_item);
    for entry in entries(roots, "AddressPool").chain(of_config_map) {
        pools.push(Pool::read_old(&entry.name, &entry.spec, aliases));
    }
    pools
}

fn read_peers<'a>(roots: &[Field<'a>]) -> Vec<Peer<'a>> {
    let mut peers = Vec::new();
    for entry in entries(roots, "BGPPeer") {
        peers.push(Peer { name: name(&entry.name), spec: entry.spec });
    }
    // The peers of the older configuration have no names.
    for (number, spec) in (1..).zip(old_items(roots, "peers")) {
        peers.push(Peer { name: format!("peer{number}"), spec });
    }
    peers
}

fn report_unknown_peers(advertisement: &Field<'_>, peers: &[Peer<'_>]) {
    for item in advertisement.get("peers").items() {
        let Some(name) = item.text() else { continue };
        if peers.iter().all(|peer| peer.name != name) {
            item.report_missing(&format!("there is no peer {name}"));
        }
    }
}

/// The BFD settings of a BgpPeer, by the name of the profile.
fn read_profiles(roots: &[Field<'_>]) -> BTreeMap<String, Value> {
    let mut profiles = BTreeMap::new();
    let of_config_map = old_items(roots, "bfdProfiles").map(Entry::of_old_item);
    for entry in entries(roots, "BFDProfile").chain(of_config_map) {
        profiles.insert(entry.name.text().unwrap_or_default(), peers::bfd(&entry.spec));
    }
    profiles
}

/// Reports a loss for each object and each field that the conversion has not used.
fn report_unused(root: &Field<'_>, cluster: Option<&Cluster>) {
    match root.object.kind.as_str() {
        kind if OTHER_KINDS.contains(&kind) => {}
        "FRRConfiguration" if is_written_by_metallb(root.object.name(), cluster) => {}
        "FRRConfiguration" => root.report_loss(
            "ironlb does not run FRR, so keep frr-k8s for this object; remove `bfd` from the BgpPeers, because FRR \
             needs the BFD port",
        ),
        "FRR configuration" => {
            root.report_loss(
                "ironlb does not run FRR: it receives no routes, and has only the sessions of its BgpPeers",
            );
        }
        OLD_CONFIG => root.report_unknown_fields(),
        "IPAddressPool" | "AddressPool" | "L2Advertisement" | "BGPAdvertisement" | "BGPPeer" | "BFDProfile"
        | "Community" => {
            let version = root.get("apiVersion");
            if !["v1alpha1", "v1beta1", "v1beta2"].iter().any(|known| *version.value == format!("metallb.io/{known}")) {
                version.report_loss("this version of ironlb does not recognize it, and reads the object as v1beta1");
            }
            for key in ["kind", "metadata", "status"] {
                root.get(key).mark_as_read();
            }
            root.report_unknown_fields();
        }
        _ => root.report_loss("this version of ironlb does not recognize the kind, so the object is not converted"),
    }
}

/// True if this is the name of the FRRConfiguration that MetalLB writes for a node.
fn is_written_by_metallb(name: &str, cluster: Option<&Cluster>) -> bool {
    name.strip_prefix("metallb-").zip(cluster).is_some_and(|(node, cluster)| cluster.nodes.contains_key(node))
}

fn convert_pools(
    pools: &[Pool<'_>],
    peers: &[Peer<'_>],
    installation: &Installation,
    cluster: Option<&Cluster>,
) -> Vec<Value> {
    let sends_zero_preference = installation.mode == Some(Mode::Native) && peers.iter().any(Peer::is_internal);
    let around = pools::Surroundings { pools, cluster, has_peers: !peers.is_empty(), sends_zero_preference };
    let services = cluster.and_then(|cluster| cluster.services.as_deref());
    let shared = services.map(shared_across_namespaces);

    let mut written = Vec::new();
    let mut earlier: Vec<Eip> = Vec::new();
    // A pool without addresses has an error already.
    let pools = pools.iter().filter(|pool| !pool.addresses.is_empty());
    for pool in pools.clone() {
        let mut object = object("Eip", &pool.name, pools::eip(pool, &around));
        let eip = validate(&object, &pool.spec, ironlb_translate::eip).unwrap_or_default();
        // If the Services were not read, any address may be shared.
        if shared.as_ref().is_none_or(|shared| shared.iter().any(|address| eip.spans(*address))) {
            object["spec"]["sharing"] = "Cluster".into();
        }

        if let Some(other) = earlier.iter().find(|other| !other.span.intersection(&eip.span).is_empty()) {
            report_overlap(pool, other);
        } else if written.iter().any(|other: &Value| other["metadata"] == object["metadata"]) {
            pool.spec.error("another pool has the same name");
        }
        report_lost_aggregates(pool, &eip, peers);
        report_single_addresses(pool);
        for peer in peers {
            report_local_services(pool, &eip, &peer.name, services);
        }

        earlier.push(eip);
        written.push(object);
    }
    for (pool, eip) in pools.zip(&earlier).filter(|(_, eip)| eip.auto_assign && eip.enforce_selectors.is_some()) {
        report_pools_for_all(pool, eip, &earlier);
    }
    written
}

/// An `eip` with selectors rules out the Eips without selectors, whatever their priority. MetalLB tries both kinds.
fn report_pools_for_all(pool: &Pool<'_>, eip: &Eip, eips: &[Eip]) {
    let for_all = eips.iter().filter(|other| other.auto_assign && !other.disabled && other.enforce_selectors.is_none());
    // MetalLB promises no order for equal priorities.
    let (before, after): (Vec<_>, Vec<_>) = for_all.partition(|other| other.priority <= eip.priority);

    let field = pool.spec.get("serviceAllocation");
    if !before.is_empty() {
        field.report_widening(&format!(
            "MetalLB can prefer {} to this pool, but ironlb gives the selected Services their addresses from this pool \
             alone: if they should use it only on request, set `autoAssign: false` in Eip {}",
            named(before.iter().map(|other| &other.name)),
            eip.name
        ));
    }
    if !after.is_empty() {
        field.report_loss(&format!(
            "MetalLB continues with {} if this pool is full or lacks an IP family, but ironlb gives the selected \
             Services no address of an Eip without selectors: give this Eip enough addresses of each family, or name \
             another Eip in a Service's annotation {}",
            named(after.iter().map(|other| &other.name)),
            annotation::EIP
        ));
    }
}

fn report_overlap(pool: &Pool<'_>, other: &Eip) {
    let text = format!("overlaps pool {}, which MetalLB rejects: pass the files for a single cluster", other.name);
    pool.spec.get("addresses").error(&text);
}

/// The advice for a peer that gets host routes only from ironlb.
const CHECK_ROUTER: &str = "check that the router accepts host routes, and does not leak them to other networks";

/// ironlb replaces an aggregate that exceeds the pool by host routes. They are new to a peer that gets only aggregates.
fn report_lost_aggregates(pool: &Pool<'_>, eip: &Eip, peers: &[Peer<'_>]) {
    let field = pool.spec.get("addresses");
    for advertisement in &eip.routes.advertisements {
        for family in [IpFamily::V4, IpFamily::V6] {
            let Some(prefix) = eip.aggregate_beyond(advertisement, family) else { continue };
            let cause = format!("the aggregate {prefix} has addresses outside the pool");
            let mut exposed: Vec<_> = peers.iter().map(|peer| &peer.name).collect();
            exposed.retain(|peer| advertisement.allows(peer) && gets_only_aggregates(eip, peer, family));

            if exposed.is_empty() {
                field.report_loss(&format!("{cause}: ironlb advertises single addresses there"));
            }
            for peer in exposed {
                field.report_widening(&format!(
                    "{cause}, so peer {peer} gets host routes instead, with only the aggregate's communities: \
                     {CHECK_ROUTER}"
                ));
            }
        }
    }
}

/// A single address may belong to a node.
fn report_single_addresses(pool: &Pool<'_>) {
    let address = pool.addresses.join(",");
    let spec = ironlb_api::EipSpec { address, allow_node_addresses: Some(true), ..Default::default() };
    let (eip, _) = ironlb_translate::eip(&ironlb_api::Eip::new("", spec));
    if !eip.node_addresses.is_empty() {
        pool.spec.report_info("if one of its single addresses is on a node, set allowNodeAddresses in the Eip");
    }
}

/// For a `Local` Service, MetalLB can send a peer only the aggregate. ironlb sends a host route instead.
fn report_local_services(pool: &Pool<'_>, eip: &Eip, peer: &str, services: Option<&[Arc<Service>]>) {
    let mut families = vec![IpFamily::V4, IpFamily::V6];
    families.retain(|family| gets_only_aggregates(eip, peer, *family));
    if families.is_empty() {
        return;
    }

    let text = format!(
        "for a Service with externalTrafficPolicy: Local, peer {peer} gets a host route instead of the aggregate, with \
         only the aggregate's communities"
    );
    let Some(services) = services else {
        pool.spec.report_widening(&format!("{text}: {CHECK_ROUTER}"));
        return;
    };

    for service in services.iter().filter(|service| service.traffic_policy == TrafficPolicy::Local) {
        if service.addresses().any(|vip| eip.spans(vip) && families.contains(&IpFamily::of(vip))) {
            pool.spec.report_widening(&format!("{text} (this affects {}): {CHECK_ROUTER}", service.id));
            return;
        }
    }
    pool.spec.report_info(&text);
}

/// True if the peer gets routes in this family, but no advertisement gives it host routes.
fn gets_only_aggregates(eip: &Eip, peer: &str, family: IpFamily) -> bool {
    let mut for_peer = eip.routes.advertisements.iter().filter(|one| one.allows(peer));
    eip.span.size_of(family) > 0 && eip.routes.allows(peer) && for_peer.all(|one| one.aggregation(family).is_some())
}

/// The addresses that Services of several namespaces hold.
fn shared_across_namespaces(services: &[Arc<Service>]) -> BTreeSet<IpAddr> {
    let mut holders: BTreeMap<IpAddr, BTreeSet<_>> = BTreeMap::new();
    for service in services {
        for address in service.addresses() {
            holders.entry(address).or_default().insert(&service.id.namespace);
        }
    }
    holders.into_iter().filter(|(_, namespaces)| namespaces.len() > 1).map(|(address, _)| address).collect()
}

/// The BgpConf and the BgpPeers.
fn convert_peers(
    pools: &[Pool<'_>],
    peers: &[Peer<'_>],
    profiles: &BTreeMap<String, Value>,
    installation: &Installation,
    cluster: Option<&Cluster>,
) -> Vec<Value> {
    let Some(first) = peers.first() else { return Vec::new() };
    let advertised = pools.iter().filter(|pool| !pool.bgp.is_empty()).flat_map(|pool| &pool.addresses);
    let families = advertised.map(|range| peers::family_of(range)).collect();
    let no_nodes = BTreeMap::new();
    let nodes = cluster.map_or(&no_nodes, |cluster| &cluster.nodes);
    let around = peers::Surroundings { installation, peers, profiles, nodes, asn: first.my_asn(), families };

    // MetalLB does not listen, so port 179 may belong to the network plugin.
    let mut written = vec![object("BgpConf", BGP_CONF_NAME, json!({"as": around.asn, "listenPort": -1}))];
    for peer in peers {
        let object = object("BgpPeer", &peer.name, peers::bgp_peer(peer, &around));
        let conf = &object["spec"]["conf"];
        let has_asn = !conf["peerAs"].is_null() || !conf["dynamicAs"].is_null();
        // Without these fields the peer has an error or a loss already.
        if has_asn && peers::neighbor(&object["spec"]).is_some() {
            validate(&object, &peer.spec, ironlb_translate::bgp_peer);
        }
        report_duplicate_neighbor(peer, &object, &written);
        written.push(object);
    }
    written
}

fn report_duplicate_neighbor(peer: &Peer<'_>, object: &Value, earlier: &[Value]) {
    if let Some(other) = earlier.iter().find(|other| peers::need_one_session(&other["spec"], &object["spec"])) {
        let other = other["metadata"]["name"].as_str().unwrap_or_default();
        peer.spec.report_loss(&format!(
            "{other} has the same neighbor, and a node can have only one session with it: only the peer whose name \
             sorts first is used"
        ));
    }
}

/// Reads a new object as ironlb will, and reports its mistakes as errors of its source.
fn validate<O: serde::de::DeserializeOwned, T>(
    object: &Value,
    source: &Field<'_>,
    translate: fn(&O) -> (T, Vec<Issue>),
) -> Option<T> {
    let (read, issues) = translate(&serde_json::from_value(object.clone()).ok()?);
    for issue in issues.iter().filter(|issue| issue.reason == IssueReason::InvalidField) {
        source.report(
            Level::Error,
            &format!("converts to {} with an invalid {}: {}", issue.object, issue.field, issue.message),
        );
    }
    Some(read)
}

fn chart_values(installation: &Installation, namespace: &str, passwords: &BTreeMap<String, Password>) -> Value {
    let others = USUAL_NAMESPACES.into_iter().filter(|usual| *usual != namespace);
    let mut values = json!({
        "otherLoadBalancerNamespaces": unless_empty([namespace].into_iter().chain(others)),
        "speaker": installation.speaker,
    });

    if let Some(class) = &installation.class {
        values["loadBalancerClass"] = json!([LOAD_BALANCER_CLASS, class]);
        // This MetalLB ignores Services without a class, so the default would expose them.
        values["serviceSelection"] = "annotated".into();
    }
    if !passwords.is_empty() {
        // The list replaces the chart's default.
        let names: BTreeSet<&str> = passwords.keys().map(String::as_str).chain(["ironlb-bgp"]).collect();
        values["speaker"]["passwordSecrets"] = json!(names);
    }
    pruned(values)
}

fn object(kind: &str, name: &str, spec: Value) -> Value {
    json!({
        "apiVersion": "network.kubesphere.io/v1alpha2",
        "kind": kind,
        "metadata": {"name": name},
        "spec": pruned(spec),
    })
}

/// The value without nulls, and without the maps that had only nulls.
fn pruned(value: Value) -> Value {
    match value {
        Value::Object(map) if !map.is_empty() => {
            let entries = map.into_iter().map(|(key, inner)| (key, pruned(inner)));
            let rest: serde_json::Map<_, _> = entries.filter(|(_, inner)| !inner.is_null()).collect();
            if rest.is_empty() { Value::Null } else { Value::Object(rest) }
        }
        // An advertisement without any field still has an effect, so a list keeps all its items.
        Value::Array(items) => {
            items.into_iter().map(pruned).map(|item| if item.is_null() { json!({}) } else { item }).collect()
        }
        other => other,
    }
}
