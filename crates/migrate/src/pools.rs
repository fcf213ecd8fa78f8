//! A pool and its advertisements become one Eip.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ironlb_model::{IssueReason, Labels, Operator, Prefix, Selector, Service};
use serde_json::{Value, json};

use crate::field::Field;
use crate::selectors;

#[derive(Debug)]
pub(crate) struct Pool<'a> {
    pub(crate) name: String,
    pub(crate) spec: Field<'a>,
    pub(crate) addresses: Vec<String>,
    pub(crate) layer2: Vec<Layer2<'a>>,
    pub(crate) bgp: Vec<Bgp<'a>>,
}

/// An `L2Advertisement`.
#[derive(Debug, Clone)]
pub(crate) struct Layer2<'a> {
    spec: Field<'a>,
    nodes: Vec<Selector>,
    services: Vec<Selector>,
    /// `preferredNodeSelectors`, each with its weight.
    preferred: Vec<(u32, Selector)>,
    interfaces: Vec<String>,
}

/// A `BGPAdvertisement`.
#[derive(Debug, Clone)]
pub(crate) struct Bgp<'a> {
    spec: Field<'a>,
    nodes: Vec<Selector>,
    services: Vec<Selector>,
    /// Empty means all peers, unlike in an Eip.
    peers: BTreeSet<String>,
    /// The prefix lengths for IPv4 and IPv6, if they are not those of one address.
    lengths: [Option<u32>; 2],
    local_pref: Option<u32>,
    prepend: Option<u32>,
    communities: BTreeSet<String>,
}

/// The values of communities, by their names.
pub(crate) type Aliases = BTreeMap<String, String>;

impl<'a> Pool<'a> {
    pub(crate) fn read(named: &Field<'a>, spec: Field<'a>) -> Self {
        let addresses = spec.get("addresses").required().items().iter().filter_map(read_range).collect();
        Self { name: name(named), spec, addresses, layer2: Vec::new(), bgp: Vec::new() }
    }

    /// Reads a pool of the ConfigMap or an `AddressPool`. They contain their advertisements.
    pub(crate) fn read_old(named: &Field<'a>, spec: &Field<'a>, aliases: &Aliases) -> Self {
        let mut pool = Self::read(named, spec.clone());
        pool.bgp = spec.get("bgpAdvertisements").items().iter().map(|one| Bgp::read(one, aliases)).collect();

        let protocol = spec.get("protocol").required();
        match protocol.text().as_deref() {
            Some("layer2") => {
                pool.layer2.push(Layer2::read(spec));
                pool.bgp.clear();
            }
            Some("bgp") if pool.bgp.is_empty() => pool.bgp.push(Bgp::read(spec, aliases)),
            Some("bgp") | None => {}
            Some(_) => protocol.expected("layer2 or bgp"),
        }
        pool
    }

    /// The priority of a pool with `serviceAllocation`, where 0 means "last".
    fn priority(&self) -> Option<u64> {
        let allocation = self.spec.get("serviceAllocation");
        let priority = allocation.get("priority").number().map_or(0, u64::from);
        (!allocation.value.is_null() && self.is_automatic()).then_some(priority)
    }

    fn is_automatic(&self) -> bool {
        self.spec.get("autoAssign").flag() != Some(false)
    }

    fn labels(&self) -> Labels {
        let labels = self.spec.object.value["metadata"]["labels"].as_object().into_iter().flatten();
        labels.filter_map(|(key, value)| Some((key.as_str(), value.as_str()?))).collect()
    }
}

/// An item of `addresses` without blanks and host bits. Reports an error if an Eip would not accept it.
fn read_range(item: &Field<'_>) -> Option<String> {
    let text: String = item.item_text()?.split_whitespace().collect();
    let eip = ironlb_api::Eip::new("", ironlb_api::EipSpec { address: text.clone(), ..Default::default() });
    let (_, issues) = ironlb_translate::eip(&eip);
    if let Some(issue) = issues.iter().find(|issue| issue.reason == IssueReason::InvalidField) {
        item.error(&issue.message);
        return None;
    }

    // MetalLB ignores host bits too, but an Eip would warn about them.
    match text.parse::<Prefix>() {
        Ok(prefix) if prefix != prefix.trunc() => Some(prefix.trunc().to_string()),
        _ => Some(text),
    }
}

/// The pools to which this advertisement applies.
pub(crate) fn advertised<'p, 'a>(spec: &Field<'a>, pools: &'p mut [Pool<'a>]) -> Vec<&'p mut Pool<'a>> {
    let names = spec.get("ipAddressPools");
    for item in names.items() {
        if let Some(name) = item.text().filter(|name| pools.iter().all(|pool| pool.name != *name)) {
            item.report_missing(&format!("there is no pool {name}"));
        }
    }

    let names = names.texts();
    let selectors = selectors::read(&spec.get("ipAddressPoolSelectors"));
    let applies_to_all = names.is_empty() && selectors.is_empty();

    let mut selected = Vec::new();
    // The older kinds contain their own advertisements.
    for pool in pools.iter_mut().filter(|pool| pool.spec.object.kind == "IPAddressPool") {
        let labels = pool.labels();
        if applies_to_all || names.contains(&pool.name) || selectors.iter().any(|selector| selector.matches(&labels)) {
            selected.push(pool);
        }
    }
    selected
}

/// The nodes or the Services of an advertisement, with at least one selector.
fn read_selected(list: &Field<'_>) -> Vec<Selector> {
    let selectors = selectors::read(list);
    if selectors.is_empty() { vec![Selector::default()] } else { selectors }
}

impl<'a> Layer2<'a> {
    pub(crate) fn read(spec: &Field<'a>) -> Self {
        let mut preferred = Vec::new();
        for item in spec.get("preferredNodeSelectors").items() {
            let weight = item.get("weight").required().number().unwrap_or_default();
            preferred.push((weight, selectors::read_one(&item.get("preference"))));
        }
        Self {
            spec: spec.clone(),
            nodes: read_selected(&spec.get("nodeSelectors")),
            services: read_selected(&spec.get("serviceSelectors")),
            preferred,
            interfaces: spec.get("interfaces").texts(),
        }
    }
}

impl<'a> Bgp<'a> {
    pub(crate) fn read(spec: &Field<'a>, aliases: &Aliases) -> Self {
        let length_v4 = spec.get("aggregationLength").number().filter(|length| *length != 32);
        let length_v6 = spec.get("aggregationLengthV6").number().filter(|length| *length != 128);
        let communities = spec.get("communities").items();
        Self {
            spec: spec.clone(),
            nodes: read_selected(&spec.get("nodeSelectors")),
            services: read_selected(&spec.get("serviceSelectors")),
            peers: spec.get("peers").texts().into_iter().collect(),
            lengths: [length_v4, length_v6],
            local_pref: spec.get("localPref").number(),
            prepend: spec.get("asPathPrepend").number(),
            communities: communities.iter().filter_map(|item| read_community(item, aliases)).collect(),
        }
    }
}

fn read_community(item: &Field<'_>, aliases: &Aliases) -> Option<String> {
    let text = item.item_text()?;
    if let Some(value) = aliases.get(&text) {
        return Some(value.clone());
    }
    if !text.contains(':') {
        item.error("is neither a community nor the name of one; add the file with the Community object");
        return None;
    }
    Some(text)
}

/// What an Eip depends on besides its pool.
#[derive(Debug)]
pub(crate) struct Surroundings<'a> {
    pub(crate) pools: &'a [Pool<'a>],
    pub(crate) cluster: Option<&'a Cluster>,
    pub(crate) has_peers: bool,
    /// True if MetalLB sends `LOCAL_PREF` 0 where none is set. Its native mode does so to internal peers.
    pub(crate) sends_zero_preference: bool,
}

/// The spec of the Eip, without `sharing`.
pub(crate) fn eip(pool: &Pool<'_>, around: &Surroundings<'_>) -> Value {
    let mut eip = json!({
        "address": pool.addresses.join(","),
        "autoAssign": (!pool.is_automatic()).then_some(false),
        "avoidBuggyIPs": pool.spec.get("avoidBuggyIPs").is_true().then_some(true),
    });

    // In MetalLB, these limits also apply to a Service that requests an address.
    let allocation = pool.spec.get("serviceAllocation");
    set_namespaces(&mut eip, &allocation, around.cluster);
    eip["serviceSelector"] = service_selector(&allocation.get("serviceSelectors"));
    if ["namespaces", "namespaceSelector", "serviceSelector"].iter().any(|key| !eip[key].is_null()) {
        eip["enforceSelectors"] = true.into();
    }
    set_priority(&mut eip, pool, around.pools);

    eip["protocol"] = if pool.layer2.is_empty() { "bgp" } else { "layer2" }.into();
    set_layer2(&mut eip, pool, around);
    set_bgp(&mut eip, pool, around);
    eip["announcedServiceSelectors"] = announced_services(pool, around);
    eip
}

/// The union of the Services of all advertisements, or null for all Services. An Eip has only one list.
fn announced_services(pool: &Pool<'_>, around: &Surroundings<'_>) -> Value {
    let mut advertisements: Vec<_> = pool.layer2.iter().map(|one| (&one.spec, &one.services)).collect();
    // Without a peer, BGP announces no Service, and Layer 2 alone serves the pool.
    if around.has_peers || advertisements.is_empty() {
        advertisements.extend(pool.bgp.iter().map(|one| (&one.spec, &one.services)));
    }
    let union: BTreeSet<&Selector> = advertisements.iter().flat_map(|(_, services)| *services).collect();
    let union: Vec<Selector> = union.into_iter().cloned().collect();

    for (spec, _) in advertisements.iter().filter(|(_, services)| !includes(services, &union)) {
        spec.get("serviceSelectors").report_widening(&format!(
            "Eip {} has a single list of announced Services, so this advertisement also applies to the Services of \
             the pool's other advertisements: split the pool",
            pool.name
        ));
    }
    if union.contains(&Selector::default()) { Value::Null } else { unless_empty(union.iter().map(selectors::to_json)) }
}

/// Keeps MetalLB's order: pools with a priority, then other pools with `serviceAllocation`, then pools for all.
fn set_priority(eip: &mut Value, pool: &Pool<'_>, pools: &[Pool<'_>]) {
    let Some(last) = pools.iter().filter_map(Pool::priority).max() else { return };
    if !pool.is_automatic() {
        return;
    }
    let priority = match pool.priority() {
        Some(0) => last + 1,
        Some(own) => own,
        None => last + 2,
    };
    eip["priority"] = priority.into();
}

/// An Eip has a list of names and one set of labels. Other selectors become the names that they select today.
fn set_namespaces(eip: &mut Value, allocation: &Field<'_>, cluster: Option<&Cluster>) {
    let mut names: BTreeSet<String> = allocation.get("namespaces").texts().into_iter().collect();
    let field = allocation.get("namespaceSelectors");
    let selectors = selectors::read(&field);
    if selectors.contains(&Selector::default()) {
        // The pool serves all namespaces.
        return;
    }

    let NamespaceSelectors { listed, labels, others } = split_namespace_selectors(&selectors);
    names.extend(listed);

    if !others.is_empty() {
        if let Some(cluster) = cluster {
            names.extend(selectors::names(&others, &cluster.namespaces));
        }
        let would_serve_all = names.is_empty() && labels.is_none();
        if would_serve_all {
            eip["disable"] = true.into();
        }
        let fix = if would_serve_all {
            "the Eip does not allocate addresses until you list the namespaces in it and remove `disable`"
        } else if cluster.is_some() {
            "the Eip lists the current namespaces, and you must add new ones to it"
        } else {
            "namespaces that match only the other selectors get no address until you list them in the Eip"
        };
        field.report_loss(&format!("ironlb selects namespaces by a single set of labels: {fix}"));
    }

    eip["namespaces"] = unless_empty(names);
    eip["namespaceSelector"] = json!(labels);
}

/// MetalLB's namespace selectors, by the field of an Eip that can express them.
#[derive(Default)]
struct NamespaceSelectors<'a> {
    /// For `namespaces`: the names from selectors that match only by name.
    listed: Vec<String>,
    /// For `namespaceSelector`: the first other selector that only requires labels.
    labels: Option<BTreeMap<&'a String, &'a String>>,
    /// An Eip cannot express these.
    others: Vec<Selector>,
}

fn split_namespace_selectors(selectors: &[Selector]) -> NamespaceSelectors<'_> {
    let mut split = NamespaceSelectors::default();
    for selector in selectors {
        let as_labels: Option<BTreeMap<_, _>> = selector.expressions.iter().map(selectors::label).collect();
        if let [only] = selector.expressions.as_slice()
            && only.key == "kubernetes.io/metadata.name"
            && only.operator == Operator::In
        {
            split.listed.extend(only.values.iter().cloned());
        } else if split.labels.is_none() && as_labels.is_some() {
            split.labels = as_labels;
        } else {
            split.others.push(selector.clone());
        }
    }
    split
}

/// Null for all Services.
fn service_selector(field: &Field<'_>) -> Value {
    let selectors = selectors::read(field);
    if let Some(union) = selectors::union(&selectors) {
        return selectors::to_json_unless_empty(&union);
    }
    field.report_loss(
        "ironlb supports a single serviceSelector: only Services that match the first one get new addresses; give all \
         these Services a common label",
    );
    selectors.first().map_or(Value::Null, selectors::to_json)
}

/// One selector for the nodes of several advertisements. A loss is reported at the advertisement `spec`.
fn node_selector(selectors: &[Selector], spec: &Field<'_>, cluster: Option<&Cluster>) -> Value {
    let no_nodes = BTreeMap::new();
    let nodes = cluster.map_or(&no_nodes, |cluster| &cluster.nodes);
    selectors::for_nodes(selectors, nodes, &spec.get("nodeSelectors"))
}

fn set_layer2(eip: &mut Value, pool: &Pool<'_>, around: &Surroundings<'_>) {
    let Some(first) = pool.layer2.first() else { return };
    let nodes: Vec<Selector> = pool.layer2.iter().flat_map(|one| one.nodes.clone()).collect();
    eip["nodeSelector"] = node_selector(&nodes, &first.spec, around.cluster);
    eip["layer2"]["interfaces"] = unless_empty(interfaces(pool));
    eip["layer2"]["preferredNodeSelectors"] = preferred_nodes(pool);
}

/// Call this after [`set_layer2`], whose nodes take precedence.
fn set_bgp(eip: &mut Value, pool: &Pool<'_>, around: &Surroundings<'_>) {
    let Some(first) = pool.bgp.first() else {
        if pool.layer2.is_empty() {
            pool.spec.report_missing(
                "ironlb only allocates these addresses (bgp.enabled is false; in a subnet of the nodes, set protocol: \
                 layer2 unless other software announces them), because no advertisement names this pool",
            );
            eip["bgp"]["enabled"] = false.into();
        }
        return;
    };

    if !around.has_peers {
        first.spec.report_missing("there is no BGP peer, so no router gets these routes");
        // Layer 2 alone serves such a pool.
        if !pool.layer2.is_empty() {
            return;
        }
    }

    let nodes: Vec<Selector> = pool.bgp.iter().flat_map(|one| one.nodes.clone()).collect();
    let bgp_nodes = node_selector(&nodes, &first.spec, around.cluster);
    eip["bgp"] = routes(pool, around);
    for advertisement in &pool.bgp {
        report_routes_of_other_nodes(pool, advertisement);
    }
    if pool.layer2.is_empty() {
        eip["nodeSelector"] = bgp_nodes;
    } else {
        eip["bgp"]["enabled"] = true.into();
        if eip["nodeSelector"] != bgp_nodes {
            report_lost_bgp_nodes(pool, &nodes, &first.spec.get("nodeSelectors"));
        }
    }
}

fn report_lost_bgp_nodes(pool: &Pool<'_>, bgp_nodes: &[Selector], field: &Field<'_>) {
    let start = format!("Eip {} has a single nodeSelector", pool.name);
    if pool.layer2.iter().all(|one| includes(bgp_nodes, &one.nodes)) {
        field.report_loss(&format!("{start}: only the nodes selected for Layer 2 advertise by BGP"));
    } else {
        field.report_widening(&format!("{start}: the nodes selected for Layer 2 also advertise by BGP"));
    }
}

/// The preferences of all advertisements, with the highest weight first. Null if there are none.
fn preferred_nodes(pool: &Pool<'_>) -> Value {
    let Some(first) = pool.layer2.iter().find(|one| !one.preferred.is_empty()) else { return Value::Null };
    let field = first.spec.get("preferredNodeSelectors");
    field.report_info("an address returns to a preferred node only with `ironlb rebalance`");

    let mut by_weight: BTreeMap<u32, Vec<Selector>> = BTreeMap::new();
    for (weight, selector) in pool.layer2.iter().flat_map(|one| &one.preferred) {
        by_weight.entry(*weight).or_default().push(selector.clone());
    }

    // MetalLB adds the weights of all matching selectors. An order is the same only if each weight has one selector,
    // and no node matches two.
    let mut ordered: Vec<Selector> = Vec::new();
    let mut is_exact = true;
    for equal in by_weight.into_values().rev() {
        if let Some(union) = selectors::union(&equal) {
            is_exact &= !ordered.iter().any(|earlier| selectors::may_overlap(earlier, &union));
            ordered.push(union);
        } else {
            is_exact = false;
            ordered.extend(equal);
        }
    }

    if !is_exact {
        field.report_loss(
            "ironlb does not add up weights: the first matching selector ranks a node, so check their order in the Eip",
        );
    }
    ordered.iter().map(selectors::to_json).collect()
}

/// The interfaces of all advertisements. Empty if one of them allows all interfaces.
fn interfaces(pool: &Pool<'_>) -> Vec<String> {
    let (open, limited): (Vec<_>, Vec<_>) = pool.layer2.iter().partition(|one| one.interfaces.is_empty());
    if !open.is_empty() {
        // Nothing changes for the nodes that an open advertisement selects, too.
        for one in limited {
            if !open.iter().any(|other| includes(&other.nodes, &one.nodes)) {
                one.spec.get("interfaces").report_widening(&format!(
                    "for Eip {}, these nodes may answer on any interface, because another advertisement does not \
                     restrict the interfaces",
                    pool.name
                ));
            }
        }
        return Vec::new();
    }

    let mut names = Vec::new();
    for one in limited {
        for name in &one.interfaces {
            if !names.contains(name) {
                names.push(name.clone());
            }
        }
        if names.len() > 1 {
            one.spec.get("interfaces").report_loss(&format!(
                "for Eip {}, a node answers on only one of {}: the first in the address's subnet, or else the first \
                 that is up",
                pool.name,
                names.join(", ")
            ));
        }
    }
    report_interfaces_of_other_nodes(pool, &names);
    names
}

/// Reports the nodes to which MetalLB allows only some of the Eip's interfaces.
fn report_interfaces_of_other_nodes(pool: &Pool<'_>, names: &[String]) {
    for advertisement in &pool.layer2 {
        let mut added = names.to_vec();
        for own in pool.layer2.iter().filter(|one| includes(&one.nodes, &advertisement.nodes)) {
            added.retain(|name| !own.interfaces.contains(name));
        }
        if !added.is_empty() {
            advertisement.spec.get("interfaces").report_widening(&format!(
                "Eip {} has a single list of interfaces, so these nodes may also answer on {}",
                pool.name,
                added.join(", ")
            ));
        }
    }
}

/// True if the first selectors certainly select each object that the second ones select.
fn includes(first: &[Selector], second: &[Selector]) -> bool {
    first.contains(&Selector::default()) || second.iter().all(|selector| first.contains(selector))
}

/// The field `bgp` of the Eip, in the short form if one entry is enough.
fn routes(pool: &Pool<'_>, around: &Surroundings<'_>) -> Value {
    let mut merged = merge_advertisements(&pool.bgp);
    if around.sends_zero_preference && merged.iter().any(|one| one.local_pref.is_none()) {
        // With a higher value, the first migrated node would draw all traffic from MetalLB's nodes.
        pool.spec.report_info(
            "the Eip has `localPref: 0`, which MetalLB's native mode sends to internal peers: after the migration, \
             raise it to 2 or more, so that a drain can lower the preference of a node",
        );

        // The first entry with a preference wins, so the zeros must come last.
        merged.sort_by_key(|one| one.local_pref.is_none());
        for one in &mut merged {
            one.local_pref.get_or_insert(0);
        }
    }

    match merged.as_slice() {
        [only] => entry(only),
        several => json!({"advertisements": several.iter().map(entry).collect::<Value>()}),
    }
}

/// Merges advertisements that differ only in their communities and local preference, or only in their peers.
fn merge_advertisements<'a>(advertisements: &[Bgp<'a>]) -> Vec<Bgp<'a>> {
    let mut merged: Vec<Bgp<'a>> = Vec::new();
    for next in advertisements {
        let Some(earlier) = merged.iter_mut().find(|earlier| fit_one_entry(earlier, next)) else {
            merged.push(next.clone());
            continue;
        };
        earlier.communities.extend(next.communities.iter().cloned());
        earlier.local_pref = earlier.local_pref.or(next.local_pref);
        if earlier.peers.is_empty() || next.peers.is_empty() {
            earlier.peers.clear();
        } else {
            earlier.peers.extend(next.peers.iter().cloned());
        }
    }
    merged
}

fn fit_one_entry(one: &Bgp<'_>, other: &Bgp<'_>) -> bool {
    let has_same_attributes = one.communities == other.communities && one.local_pref == other.local_pref;
    one.lengths == other.lengths && one.prepend == other.prepend && (one.peers == other.peers || has_same_attributes)
}

fn entry(advertisement: &Bgp<'_>) -> Value {
    let Bgp { lengths, local_pref, prepend, communities, peers, .. } = advertisement;
    json!({
        "aggregationLength": lengths[0],
        "aggregationLengthV6": lengths[1],
        "localPref": local_pref,
        "asPathPrepend": prepend,
        "communities": unless_empty(communities.iter().filter(|one| !one.starts_with("large:")).cloned()),
        "largeCommunities": unless_empty(communities.iter().filter_map(|one| one.strip_prefix("large:"))),
        "peers": unless_empty(peers.iter().cloned()),
    })
}

/// An entry of an Eip selects no nodes. Reports what the nodes of this advertisement get from the other advertisements.
fn report_routes_of_other_nodes(pool: &Pool<'_>, advertisement: &Bgp<'_>) {
    let start = format!("all nodes of Eip {} have the same advertisements", pool.name);
    let of_these_nodes: Vec<_> = pool.bgp.iter().filter(|one| includes(&one.nodes, &advertisement.nodes)).collect();
    for other in &pool.bgp {
        let name = other.spec.object.name();
        let with_same_routes: Vec<_> =
            of_these_nodes.iter().copied().filter(|one| one.lengths == other.lengths).collect();
        if !reach_peers_of(&with_same_routes, other) {
            advertisement.spec.get("peers").report_widening(&format!(
                "{start}, so these nodes also send the routes of {name} to its peers: limit the nodes in those \
                 BgpPeers, or split the pool"
            ));
            continue;
        }

        let with_same_attributes: Vec<_> =
            with_same_routes.into_iter().filter(|one| has_attributes_of(one, other)).collect();
        if !reach_peers_of(&with_same_attributes, other) {
            advertisement.spec.get("nodeSelectors").report_loss(&format!(
                "{start}, so the routes of these nodes also get the communities of {name}, and may get its localPref \
                 and asPathPrepend: give these nodes their own BgpPeers, and list the peers in each advertisement"
            ));
        }
    }
}

/// True if `other` adds no community, local preference or prepending to the routes of `one`.
fn has_attributes_of(one: &Bgp<'_>, other: &Bgp<'_>) -> bool {
    one.communities.is_superset(&other.communities)
        && (other.local_pref.is_none() || one.local_pref == other.local_pref)
        && (other.prepend.is_none() || one.prepend == other.prepend)
}

/// True if these advertisements together have all peers of the other one.
fn reach_peers_of(advertisements: &[&Bgp<'_>], other: &Bgp<'_>) -> bool {
    if advertisements.iter().any(|one| one.peers.is_empty()) {
        return true;
    }
    !other.peers.is_empty() && other.peers.iter().all(|peer| advertisements.iter().any(|one| one.peers.contains(peer)))
}

/// What only a live cluster shows.
#[derive(Debug, Default)]
pub struct Cluster {
    pub nodes: BTreeMap<String, Labels>,
    pub namespaces: BTreeMap<String, Labels>,
    /// `None` if the user may not list the Services.
    pub services: Option<Vec<Arc<Service>>>,
}

pub(crate) fn unless_empty<T: Into<Value>>(items: impl IntoIterator<Item = T>) -> Value {
    let items: Vec<Value> = items.into_iter().map(Into::into).collect();
    if items.is_empty() { Value::Null } else { items.into() }
}

/// The name for an object. The ConfigMap allows names that Kubernetes refuses.
pub(crate) fn name(field: &Field<'_>) -> String {
    let name = field.clone().required().text().unwrap_or_default();
    let dashed = name.to_ascii_lowercase().replace(|one: char| !one.is_ascii_alphanumeric() && one != '.', "-");
    let valid = dashed.trim_matches(['-', '.']).to_owned();
    if valid == name {
        return name;
    }
    field.report_loss(&format!(
        "Kubernetes does not allow this name, so it is now {valid}: update the Services that refer to it"
    ));
    valid
}
