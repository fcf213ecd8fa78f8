//! All scenarios, and the sites on which they run.
//!
//! The functions are `#[inline]`, so that only the test program of a site generates the code of its scenarios.
//! `make demo` and `make test` then do not wait for the code of other sites.

pub mod address_in_conflict;
pub mod address_in_use;
pub mod addresses_stay;
pub mod answers_dropped;
pub mod api_server_stopped;
pub mod bgp_announced;
pub mod bgp_calm;
pub mod bgp_disruptions;
pub mod bgp_families;
pub mod bgp_quick_start;
pub mod bgp_racks;
pub mod bgp_routes;
pub mod bgp_settings;
pub mod chart_objects;
pub mod commands;
pub mod connections;
pub mod corrected_range;
pub mod crd_rules;
pub mod double_address;
pub mod drain;
pub mod eip_in_use;
pub mod examples_apply;
pub mod explain;
pub mod faults;
pub mod first_address;
pub mod foreign_annotations;
pub mod from_metallb;
pub mod from_openelb;
pub mod gitops;
pub mod hello_key;
pub mod hellos_dropped;
pub mod helm_uninstall;
pub mod helm_upgrade;
pub mod interfaces;
pub mod ipv6_layer2;
pub mod kernel_answers;
pub mod layer2_and_bgp;
pub mod leader_faults;
pub mod leaving;
pub mod limited_addresses;
pub mod lost_status;
pub mod many_services;
pub mod monitoring;
pub mod new_address_used;
pub mod no_eip_fits;
pub mod objects_with_faults;
pub mod ordinary_pods;
pub mod other_load_balancer;
pub mod owner_cut_off;
pub mod permissions;
pub mod pilot;
pub mod plain_manifest;
pub mod power_cut;
pub mod processes_in_pods;
pub mod quick_start;
pub mod rebalance;
pub mod refused_status_write;
pub mod reported_once;
pub mod restart_without_api_server;
pub mod rollout;
pub mod router_page;
pub mod selection;
pub mod shared_addresses;
pub mod shared_local;
pub mod slow_api_server;
pub mod speaker_frozen;
pub mod speaker_killed;
pub mod survives_bad_objects;
pub mod survives_slow_server;
pub mod two_families;
pub mod with_metallb;

use ironlb_lab::{Families, ProxyMode, SiteSpec, Software};

use crate::runner::{Scenario, SitePlan};

/// The site of `make test`: allocation, BGP with ECMP, a drain and a Layer 2 failover. Add a new scenario to another
/// site, so that `make test` stays short.
#[must_use]
#[inline]
pub fn main_paths() -> SitePlan {
    SitePlan {
        spec: SiteSpec::new(3).clients(2).router_with_client(Software::Frr),
        values: &[],
        before: None,
        together: Vec::new(),
        scenarios: vec![quick_start::SCENARIO, bgp_quick_start::SCENARIO, drain::SCENARIO, power_cut::SCENARIO],
    }
}

/// Three nodes, kube-proxy in nftables mode.
#[must_use]
#[inline]
pub fn nodes() -> SitePlan {
    SitePlan {
        spec: SiteSpec::new(3).clients(2),
        // How long an address conflict counts. A scenario waits for its end. On a busy machine, the reports of
        // speakers can be many seconds late, and the conflict must not end between two reports.
        values: &["controller.extraArgs={--conflict-quarantine=60s}"],
        before: None,
        together: vec![
            // First, because it takes longest.
            address_in_conflict::SCENARIO,
            no_eip_fits::SCENARIO,
            explain::SCENARIO,
            objects_with_faults::SCENARIO,
            refused_status_write::SCENARIO,
            eip_in_use::SCENARIO,
            many_services::SCENARIO,
            two_families::SCENARIO,
            shared_addresses::SCENARIO,
            shared_local::SCENARIO,
            foreign_annotations::SCENARIO,
            addresses_stay::SCENARIO,
            corrected_range::SCENARIO,
            lost_status::SCENARIO,
            other_load_balancer::SCENARIO,
            limited_addresses::SCENARIO,
            reported_once::SCENARIO,
            interfaces::SCENARIO,
            kernel_answers::SCENARIO,
            address_in_use::SCENARIO,
            new_address_used::SCENARIO,
            answers_dropped::SCENARIO,
            permissions::SCENARIO,
        ],
        scenarios: vec![
            processes_in_pods::SCENARIO,
            // Runs alone, because kubectl in other scenarios would find "eip" in the copies of the CRDs.
            crd_rules::SCENARIO,
            examples_apply::SCENARIO,
            survives_bad_objects::SCENARIO,
            faults::SCENARIO,
            rebalance::SCENARIO,
            ipv6_layer2::SCENARIO,
            speaker_killed::SCENARIO,
            speaker_frozen::SCENARIO,
            owner_cut_off::SCENARIO,
            hellos_dropped::SCENARIO,
            connections::return_path::SCENARIO,
            connections::pod_failover::SCENARIO,
            connections::layer2::SCENARIO,
        ],
    }
}

/// Three nodes, for faults of controllers, of the API server and of the release.
#[must_use]
#[inline]
pub fn leaders() -> SitePlan {
    // Kubernetes' programs double their retry delay with each outage of the API server within 2 min. So one outage
    // comes first.
    let mut scenarios = vec![api_server_stopped::SCENARIO, double_address::SCENARIO, slow_api_server::SCENARIO];
    scenarios.extend(leader_faults::SCENARIOS);
    scenarios.extend([
        first_address::SCENARIO,
        helm_upgrade::SCENARIO,
        hello_key::SCENARIO,
        restart_without_api_server::SCENARIO,
        power_cut::WITHOUT_API_SERVER,
    ]);
    SitePlan { spec: SiteSpec::new(3).clients(2), values: &[], before: None, together: Vec::new(), scenarios }
}

/// Three nodes, kube-proxy in iptables mode, FRR and BIRD with clients behind them.
#[must_use]
#[inline]
pub fn routers() -> SitePlan {
    SitePlan {
        spec: SiteSpec::new(3)
            .clients(2)
            .router_with_client(Software::Frr)
            .router_with_client(Software::Bird)
            .proxy_mode(ProxyMode::Iptables),
        values: &[],
        before: None,
        together: Vec::new(),
        scenarios: vec![
            router_page::SCENARIO,
            bgp_routes::SCENARIO,
            bgp_settings::SCENARIO,
            bgp_racks::SCENARIO,
            bgp_families::SCENARIO,
            bgp_announced::SCENARIO,
            layer2_and_bgp::SCENARIO,
            bgp_calm::SCENARIO,
            ordinary_pods::SCENARIO,
            rollout::SCENARIO,
            commands::SCENARIO,
            connections::pod_failover::WITH_FORWARD_DROP,
            connections::first_request::SCENARIO,
            connections::pings::SCENARIO,
            connections::bgp::SCENARIO,
            bgp_disruptions::SCENARIO,
            monitoring::SCENARIO,
        ],
    }
}

/// Two nodes, kube-proxy in iptables mode. The site migrates from OpenELB, so ironlb serves only Services that opt in.
#[must_use]
#[inline]
pub fn two_nodes() -> SitePlan {
    SitePlan {
        spec: SiteSpec::new(2).clients(2).proxy_mode(ProxyMode::Iptables),
        values: &["otherLoadBalancerNamespaces={load-balancers,kube-system}", from_openelb::VALUES],
        before: Some(from_openelb::SCENARIO),
        together: Vec::new(),
        scenarios: vec![
            Scenario { name: "quick-start-iptables", ..quick_start::WITH_OPT_IN },
            selection::SCENARIO,
            leaving::SCENARIO,
            survives_slow_server::SCENARIO,
            with_metallb::SCENARIO,
            from_metallb::SCENARIO,
            pilot::SCENARIO,
            helm_uninstall::SCENARIO,
            chart_objects::SCENARIO,
            gitops::SCENARIO,
            Scenario { name: "power-cut-two-nodes", ..power_cut::SCENARIO },
            plain_manifest::SCENARIO,
        ],
    }
}

/// Three nodes without IPv4, and FRR with a client behind it.
#[must_use]
#[inline]
pub fn ipv6_only() -> SitePlan {
    SitePlan {
        spec: SiteSpec::new(3).clients(2).router_with_client(Software::Frr).families(Families::Ipv6Only),
        values: &[],
        before: None,
        together: Vec::new(),
        scenarios: vec![connections::ipv6_only::SCENARIO],
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn scenarios_on_one_site_have_different_names_and_addresses() {
        for plan in [main_paths(), nodes(), leaders(), routers(), two_nodes(), ipv6_only()] {
            let names: BTreeSet<_> = plan.all().map(|scenario| scenario.name).collect();
            assert_eq!(names.len(), plan.all().count(), "{names:?}");
            // `before` has deleted its Services when the others begin.
            let others = || plan.together.iter().chain(&plan.scenarios);
            let ranges: BTreeSet<_> = others().map(|scenario| scenario.first_address).collect();
            assert_eq!(ranges.len(), others().count(), "{names:?}");
        }
    }
}
