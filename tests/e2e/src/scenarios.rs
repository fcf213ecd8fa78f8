//! All scenarios, and the sites on which they run.
//!
//! The functions are `#[inline]`, so that only the test program of a site generates the code of its scenarios.
//! `make demo` and `make test` then do not wait for the code of other sites.

pub mod allocation;
pub mod api_server;
pub mod bgp;
pub mod connections;
pub mod diagnosis;
pub mod failover;
pub mod install;
pub mod lab_faults;
pub mod layer2;
pub mod migration;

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
        scenarios: vec![
            layer2::quick_start::SCENARIO,
            bgp::quick_start::SCENARIO,
            failover::drain::SCENARIO,
            failover::power_cut::SCENARIO,
        ],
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
            layer2::conflict_after_announcement::SCENARIO,
            layer2::wrong_arp_entry::SCENARIO,
            allocation::no_eip_fits::SCENARIO,
            diagnosis::explain::SCENARIO,
            api_server::objects_with_faults::SCENARIO,
            api_server::refused_status_write::SCENARIO,
            allocation::eip_in_use::SCENARIO,
            allocation::many_services::SCENARIO,
            allocation::two_families::SCENARIO,
            allocation::shared_addresses::SCENARIO,
            allocation::shared_local::SCENARIO,
            migration::foreign_annotations::SCENARIO,
            allocation::addresses_stay::SCENARIO,
            allocation::corrected_range::SCENARIO,
            allocation::lost_status::SCENARIO,
            migration::other_load_balancer::SCENARIO,
            allocation::limited_addresses::SCENARIO,
            diagnosis::reported_once::SCENARIO,
            layer2::interfaces::SCENARIO,
            layer2::kernel_answers::SCENARIO,
            allocation::node_addresses::SCENARIO,
            layer2::conflict_before_announcement::SCENARIO,
            layer2::answers_dropped::SCENARIO,
            install::permissions::SCENARIO,
        ],
        scenarios: vec![
            install::processes_in_pods::SCENARIO,
            // Runs alone, because kubectl in other scenarios would find "eip" in the copies of the CRDs.
            api_server::crd_rules::SCENARIO,
            install::examples_apply::SCENARIO,
            allocation::teams::SCENARIO,
            api_server::survives_bad_objects::SCENARIO,
            lab_faults::SCENARIO,
            layer2::rebalance::SCENARIO,
            layer2::ipv6_layer2::SCENARIO,
            failover::speaker_killed::SCENARIO,
            failover::speaker_frozen::SCENARIO,
            failover::owner_cut_off::SCENARIO,
            layer2::hellos_dropped::SCENARIO,
            connections::return_path::SCENARIO,
            connections::pod_failover::SCENARIO,
            connections::layer2::SCENARIO,
            diagnosis::node_faults::SCENARIO,
        ],
    }
}

/// Three nodes, for faults of controllers, of the API server and of the release.
#[must_use]
#[inline]
pub fn leaders() -> SitePlan {
    // Kubernetes' programs double their retry delay with each outage of the API server within 2 min. So one outage
    // comes first.
    let mut scenarios = vec![
        api_server::api_server_stopped::SCENARIO,
        allocation::duplicate_allocation::SCENARIO,
        api_server::slow_api_server::SCENARIO,
    ];
    scenarios.extend(api_server::leader_faults::SCENARIOS);
    scenarios.extend([
        install::first_address::SCENARIO,
        install::helm_upgrade::SCENARIO,
        layer2::hello_key::SCENARIO,
        api_server::restart_without_api_server::SCENARIO,
        failover::power_cut::WITHOUT_API_SERVER,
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
            bgp::router_page::SCENARIO,
            bgp::routes::SCENARIO,
            bgp::settings::SCENARIO,
            bgp::safe_rollout::SCENARIO,
            bgp::excluded_nodes::SCENARIO,
            bgp::racks::SCENARIO,
            bgp::families::SCENARIO,
            bgp::announced::SCENARIO,
            bgp::layer2_and_bgp::SCENARIO,
            bgp::calm::SCENARIO,
            connections::ordinary_pods::SCENARIO,
            connections::rollout::SCENARIO,
            diagnosis::commands::SCENARIO,
            connections::pod_failover::WITH_FORWARD_DROP,
            connections::first_request::SCENARIO,
            connections::pings::SCENARIO,
            connections::bgp::SCENARIO,
            bgp::disruptions::SCENARIO,
            diagnosis::monitoring::SCENARIO,
        ],
    }
}

/// Two nodes, kube-proxy in iptables mode. The site migrates from OpenELB, so ironlb serves only Services that opt in.
#[must_use]
#[inline]
pub fn two_nodes() -> SitePlan {
    SitePlan {
        spec: SiteSpec::new(2).clients(2).proxy_mode(ProxyMode::Iptables),
        values: &["otherLoadBalancerNamespaces={load-balancers,kube-system}", migration::from_openelb::VALUES],
        before: Some(migration::from_openelb::SCENARIO),
        together: Vec::new(),
        scenarios: vec![
            Scenario { name: "quick-start-iptables", ..layer2::quick_start::WITH_OPT_IN },
            allocation::selection::SCENARIO,
            allocation::release::SCENARIO,
            api_server::survives_slow_server::SCENARIO,
            migration::with_metallb::SCENARIO,
            migration::from_metallb::SCENARIO,
            migration::pilot::SCENARIO,
            install::helm_uninstall::SCENARIO,
            install::chart_objects::SCENARIO,
            install::gitops::SCENARIO,
            Scenario { name: "power-cut-two-nodes", ..failover::power_cut::SCENARIO },
            install::plain_manifest::SCENARIO,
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
