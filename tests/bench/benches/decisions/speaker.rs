//! The stages of a speaker: the objects, the decision and the plan of the rules.
//!
//! A memo skips equal inputs. So each call of a case has empty memos, or other inputs than the call before.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ironlb_announce::{
    DecisionMemo, Established, FullSnapshot, LocalView, Memory, Objects, ObjectsMemo, PodsMemo, Step, WithholdCause,
};
use ironlb_model::{
    Announcement, Asn, BgpConf, BgpPeer, Health, IpFamily, LocalBgpConfig, Neighbor, Peering, RoutingNumbers,
    Timestamp, TrafficPolicy,
};
use ironlb_nftables::Feature;
use ironlb_nftables_rules::{
    ConnectionDraining, Facts, Input, Output, ProxyMode, ProxySettings, RuleDecision, RulePlan, RuleSettings,
    RulesMachine,
};
use ironlb_testkit::site;

use crate::{Case, NODES, SERVICES};

/// The nodes of the cases with a change. Chosen: a death then frees many vips.
const FEW_NODES: u32 = 5;

pub(crate) fn cases() -> Vec<Case> {
    let mut cases = Vec::new();
    for (policy, limits) in [(TrafficPolicy::Cluster, [211, 137]), (TrafficPolicy::Local, [160, 160])] {
        cases.extend(first_decisions(policy, limits));
    }
    cases.push(first_rules(140));
    cases.push(new_service(2));
    // The limits of a death are 1.1 times the counts without memos, at commit 9d60eadb. Do not raise them.
    for (services, deaths, moves) in [(1000, [18, 21, 15], [10, 7]), (5000, [100, 116, 83], [55, 38])] {
        cases.push(death("Layer 2", Speaker::layer2(FEW_NODES, services), deaths[0]));
        cases.push(death(
            "a node without the API server",
            Speaker::layer2(FEW_NODES, services).beside_stale_node(),
            deaths[1],
        ));
        cases.push(death("BGP", Speaker::bgp(FEW_NODES, services), deaths[2]));
        cases.push(moved_vip("Layer 2", Speaker::layer2(FEW_NODES, services), moves[0]));
        cases.push(moved_vip("BGP", Speaker::bgp(FEW_NODES, services), moves[1]));
    }
    cases
}

/// The speaker of node 1, without membership.
struct Speaker {
    site: FullSnapshot,
    view: LocalView,
    memory: Memory,
    memos: (ObjectsMemo, PodsMemo, DecisionMemo),
    rules: RulesMachine,
}

impl Speaker {
    /// All nodes forward, and no vip has an owner.
    fn new(nodes: u32, services: u32) -> Self {
        let mut site = site::site(nodes, services);
        site.speakers.values_mut().for_each(|report| Arc::make_mut(report).forwards = [IpFamily::V4].into());
        let view = LocalView {
            candidates: (0..nodes).map(site::node_name).collect(),
            interfaces: site::interfaces(1),
            current_since: Some(Timestamp::ZERO),
            ..LocalView::new(site::node_name(1))
        };
        Self { site, view, memory: Memory::default(), memos: Default::default(), rules: rules_machine() }
    }

    /// The winner of each election owns its vip.
    fn layer2(nodes: u32, services: u32) -> Self {
        let mut this = Self::new(nodes, services);
        this.accept_winners();
        this
    }

    fn bgp(nodes: u32, services: u32) -> Self {
        let mut this = Self::new(nodes, services);
        let (site, families) = (&mut this.site, BTreeSet::from([IpFamily::V4]));
        site::edit_eip(site, |eip| eip.announcement = Announcement::Bgp);
        let local_config =
            Some(LocalBgpConfig { asn: Asn::new(65000), families: [IpFamily::V4].into(), ..LocalBgpConfig::default() });
        site.bgp_confs
            .insert("default".into(), Arc::new(BgpConf { name: "default".into(), local_config, ..BgpConf::default() }));
        let peering = Asn::new(65001).map(|asn| Peering::new(Neighbor::Address(site::ip("10.255.255.254")), asn));
        site.bgp_peers.insert("leaf".into(), Arc::new(BgpPeer { name: "leaf".into(), peering, ..BgpPeer::default() }));
        for report in site.speakers.values_mut() {
            Arc::make_mut(report).bgp.established.insert("leaf".into(), families.clone());
        }
        let session = Established {
            local_address: site::node_address(1),
            families,
            router: site::router(1),
            keeps_routes: false,
        };
        this.view.established.insert("leaf".into(), session);
        this
    }

    fn beside_stale_node(mut self) -> Self {
        let health = Health { stale_for: Health::CUT_OFF_AFTER / 2, ..Health::default() };
        self.view.unhealthy.insert(site::node_name(0), health);
        self
    }

    fn accept_winners(&mut self) {
        let objects = self.objects();
        let elected = self.decide(&objects).announcements;
        for (vip, cause) in elected.withheld {
            if let WithholdCause::ElectedElsewhere { node } = cause {
                self.view.owners.insert(vip, node);
            }
        }
        self.view.owners.extend(elected.layer2.into_keys().map(|vip| (vip, self.view.node.clone())));
    }

    fn objects(&mut self) -> Objects {
        Objects::new(&self.site, &self.view.node, &mut self.memos.0)
    }

    fn decide(&mut self, objects: &Objects) -> Step {
        let Self { view, memory, memos: (_, pods_memo, memo), .. } = self;
        let with_pods = (!view.unhealthy.is_empty()).then(|| objects.vips_with_pods(pods_memo));
        let vips = with_pods.as_ref().unwrap_or(&objects.vips);
        ironlb_announce::step(&objects.reduced, vips, view, memory, memo, Timestamp::ZERO)
    }

    fn facts_for_rules(&mut self, objects: &Objects) -> Facts {
        let (step, view) = (self.decide(objects), &self.view);
        let decision = RuleDecision {
            snapshot: Arc::clone(&objects.reduced),
            vips: objects.vips.clone(),
            is_current: true,
            last_contact: None,
            step: (&step).into(),
            report: (&step.announcements.report).into(),
            heard: step.announcements.interfaces.iter().map(|name| (name.clone(), view.candidates.clone())).collect(),
            interfaces: Arc::new(view.interfaces.clone()),
            lost: BTreeMap::new(),
            // Without hellos, this is the only sign of a death that the rules get here.
            incarnations: view.candidates.iter().map(|node| (node.clone(), 0)).collect(),
            move_requests: BTreeMap::new(),
        };
        let proxy = ProxySettings { mode: ProxyMode::Netfilter, masquerade_mark: Some(0x4000) };
        Facts { decision: Some(Arc::new(decision)), pods: objects.pods.clone(), proxy, ..Facts::default() }
    }

    fn decide_and_plan(&mut self, objects: &Objects) -> usize {
        let facts = self.facts_for_rules(objects);
        plan(&mut self.rules, facts).rules.len()
    }
}

fn rules_machine() -> RulesMachine {
    let numbers = RoutingNumbers::DEFAULT;
    RulesMachine::new(RuleSettings { numbers, draining: ConnectionDraining::Auto, pod_failover: true }, Timestamp::ZERO)
}

fn plan(machine: &mut RulesMachine, facts: Facts) -> RulePlan {
    machine.handle_input(Timestamp::ZERO, Input::Facts(facts));
    let Some(Output::Load(plan)) = machine.poll_output() else { panic!("new facts cause no load") };
    plan
}

/// The list of vips and the decision, with empty memos.
fn first_decisions(policy: TrafficPolicy, [without_owners, with_owners]: [u64; 2]) -> [Case; 2] {
    let mut speaker = Speaker::new(NODES, SERVICES);
    speaker.site.services.values_mut().for_each(|service| Arc::make_mut(service).traffic_policy = policy);
    let case = |speaker: &Speaker, what: &str, limit| {
        let (snapshot, view) = (speaker.site.unreduced(), speaker.view.clone());
        let decide = move || {
            let step = ironlb_announce::full_step(&snapshot, &view, &mut Memory::default(), Timestamp::ZERO);
            step.announcements.layer2.len()
        };
        Case { what: format!("speaker's first decision: {policy:?}, {what}"), limit, decide: Box::new(decide) }
    };
    let first = case(&speaker, "no owners yet", without_owners);
    speaker.accept_winners();
    [first, case(&speaker, "with owners", with_owners)]
}

/// The plan of all nftables rules, and the tables that follow from it.
fn first_rules(limit: u64) -> Case {
    let mut speaker = Speaker::layer2(NODES, SERVICES);
    let objects = speaker.objects();
    let facts = speaker.facts_for_rules(&objects);
    let decide = move || {
        let plan = plan(&mut rules_machine(), facts.clone());
        let rules = &plan.rules[&IpFamily::V4];
        assert!(rules.hops.as_ref().is_some_and(|hops| hops.len() > SERVICES as usize / 2), "most vips have no ring");
        Feature::ALL.into_iter().filter_map(|feature| feature.table(IpFamily::V4, rules)).count()
    };
    Case { what: "speaker's first rules: the plan and the tables".to_owned(), limit, decide: Box::new(decide) }
}

/// A further Service with a pod, from the next snapshot to the input of the decision.
fn new_service(limit: u64) -> Case {
    let (mut speaker, mut next) = (Speaker::new(NODES, SERVICES), SERVICES);
    // Otherwise each address may be one of another load balancer, and is looked up.
    speaker.site.services.values_mut().for_each(|service| Arc::make_mut(service).past.trusted.was_assigned = true);
    let mut decide = move || {
        let service = site::service(&format!("s{next}"), &[site::vip(next)]);
        site::put_endpoints(&mut speaker.site, service.id.name.as_str(), &[0]);
        speaker.site.services.insert(service.id.clone(), service.into());
        next += 1;
        speaker.objects().reduced.services.len()
    };
    decide();
    Case { what: "speaker's objects: a new Service".to_owned(), limit, decide: Box::new(decide) }
}

/// The decision and the plan of a running speaker after a node's death. The nodes 2 and 3 take turns.
fn death(what: &str, mut speaker: Speaker, limit: u64) -> Case {
    let objects = speaker.objects();
    speaker.decide_and_plan(&objects);
    let mut views = [2, 3].map(site::node_name).map(|dead| {
        let mut view = speaker.view.clone();
        view.candidates.remove(&dead);
        view.owners.retain(|_, owner| *owner != dead);
        view
    });
    let what = format!("a node's death, {} Services: {what}", speaker.site.services.len());
    let decide = move || {
        speaker.view.clone_from(&views[0]);
        views.reverse();
        speaker.decide_and_plan(&objects)
    };
    Case { what, limit, decide: Box::new(decide) }
}

/// The only pod of a `Local` Service moves between the nodes 1 and 2. In Layer 2, the new claim causes a second decision
/// and plan.
fn moved_vip(what: &str, mut speaker: Speaker, limit: u64) -> Case {
    let what = format!("a moved address, {} Services: {what}", speaker.site.services.len());
    site::edit_service(&mut speaker.site, "s0", |service| service.traffic_policy = TrafficPolicy::Local);
    let mut node = 1;
    let mut decide = move || {
        node = 3 - node;
        site::put_endpoints(&mut speaker.site, "s0", &[node]);
        let objects = speaker.objects();
        let families = speaker.decide_and_plan(&objects);
        let Some(owner) = speaker.view.owners.get_mut(&site::vip(0)) else { return families };
        if std::mem::replace(owner, site::node_name(node)) == *owner {
            families
        } else {
            speaker.decide_and_plan(&objects)
        }
    };
    // The first decisions fill the memos and the memory.
    decide();
    decide();
    Case { what, limit, decide: Box::new(decide) }
}
