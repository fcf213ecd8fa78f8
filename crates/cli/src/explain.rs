//! `ironlb explain`: why a Service has its addresses, or none.

mod json;
mod next;
mod shared;
mod text;
mod words;

use std::net::IpAddr;

use anyhow::{Context, bail};
use ironlb_diagnose::{Explanation, explain_with, explain_without_searches};
use ironlb_ipam::NotOurs;
use ironlb_k8s::read_once::{EndpointsOf, leader, read_bgp_if_allowed, read_cluster, read_speaker_set, target_ports};
use ironlb_model::{Condition, ExcludeLabel, Leader, Missing, Part, Pools, ServiceId, Snapshot};

use crate::cluster::{Connection, Running, Unreachable};
use crate::output::{Output, Screen};

#[derive(Debug, clap::Args)]
#[command(mut_arg("namespace", |flag| flag.help(
    "The Service's namespace. Defaults to the namespace of the kubeconfig context, or to all namespaces for an address"
)))]
pub(crate) struct Args {
    /// A Service, as web, shop/web or svc/web, or an IP address. Or the type (service, svc or address) before a name.
    #[arg(value_name = "[NAMESPACE/]NAME|TYPE[/NAME]|IP")]
    kind: String,

    /// The Service, as NAME or as NAMESPACE/NAME, or the IP address.
    name: Option<String>,

    /// The output format.
    #[arg(long, short, value_enum, default_value = "text")]
    output: Output,

    #[command(flatten)]
    connection: Connection,
}

#[derive(Debug)]
pub(crate) struct Page<'a> {
    pub(crate) explanation: &'a Explanation,
    pub(crate) running: &'a Running,
    /// The holder of the controller's Lease. It is read only if there is no Deployment.
    pub(crate) leader: Option<&'a Leader>,
    pub(crate) missing: &'a [Missing],
}

impl Page<'_> {
    /// True if all objects could be read that decide about addresses. If not, the decision is not known here.
    pub(crate) fn is_decided(&self) -> bool {
        let depends_on_unknown_settings = self.explanation.verdict.ours.is_err() && self.why_not_ours().is_none();
        [Part::Services, Part::Eips, Part::Namespaces].iter().all(|part| !self.lacks(*part))
            && !depends_on_unknown_settings
    }

    /// True if the reports of the speakers and the nodes could be read.
    pub(crate) fn knows_speakers(&self) -> bool {
        !self.lacks(Part::Speakers) && !self.lacks(Part::Nodes)
    }

    /// The condition that the Service should have now, or else, if objects are missing, the one that it has.
    pub(crate) fn condition(&self, kind: &str) -> Option<&Condition> {
        let Explanation { conditions, service, .. } = self.explanation;
        let is_known = self.is_decided() && self.knows_speakers();
        if is_known { &conditions[..] } else { service.shown_conditions() }
            .iter()
            .find(|condition| condition.kind == kind)
    }

    /// Why ironlb does not serve the Service. `None` also if that depends on settings that could not be read.
    pub(crate) fn why_not_ours(&self) -> Option<NotOurs> {
        let is_known = |why: &NotOurs| {
            self.running.missing.is_none() || !matches!(why, NotOurs::OtherClass | NotOurs::NotAnnotated)
        };
        self.explanation.verdict.ours.err().filter(is_known)
    }

    pub(crate) fn lacks(&self, part: Part) -> bool {
        self.missing.iter().any(|missing| missing.part == part)
    }
}

pub(crate) async fn run(args: Args) -> anyhow::Result<()> {
    let clients = args.connection.clients().await?;
    let client = &clients.ordinary;
    let query = query(&args, client.default_namespace())?;
    Unreachable::check(&clients, |_| true).await?;
    let endpoints = match &query {
        Query::Service(id) => EndpointsOf::One(id),
        Query::Address(_) => EndpointsOf::All,
    };

    let running = args.connection.settings(client).await;
    let mut view = read_cluster(client, &running.settings, &running.trusted(), endpoints).await;
    Unreachable::check_result(&clients, &view.missing)?;
    read_bgp_if_allowed(client, &mut view.snapshot).await;
    let mut namespace = args.connection.namespace().map(str::to_owned);
    if let Query::Address(_) = query {
        namespace = args.connection.read_own_services(client, &mut view).await?.or(namespace);
    }
    let has_no_deployment = running.controller.is_none() && running.missing.is_none();
    let leader = if has_no_deployment { leader(client, &running.trusted().own).await.ok().flatten() } else { None };
    let missing: Vec<Missing> = view.missing.into_iter().chain(running.missing.clone()).collect();
    // Only the advice before a reboot needs this setting, so a tenant is not told to ask for the permission.
    let speakers = read_speaker_set(client, &running.trusted()).await.ok().flatten();
    let exclude_label = ExcludeLabel::from_arguments(&speakers.unwrap_or_default().arguments);

    let services = match query {
        Query::Service(ref id) => vec![id.clone()],
        Query::Address(address) => {
            let mut services = services_with(address, &view.snapshot);
            let is_elsewhere = !services.is_empty() || missing.iter().any(|missing| missing.part == Part::Services);
            services.retain(|id| namespace.as_ref().is_none_or(|name| id.namespace.as_str() == name));
            if services.is_empty() {
                let message = match namespace.filter(|_| is_elsewhere) {
                    Some(namespace) => format!("No Service in namespace {namespace} has {address}."),
                    None => unused_address(address, &view.snapshot, &missing)?,
                };
                return Ok(args.output.print(|| Screen::of(&message), || json::nothing(&message))?);
            }
            services
        }
    };

    let explanations = match services.as_slice() {
        [id] => {
            let explanation = explain_with(&view.snapshot, id, exclude_label)
                .with_context(|| nothing_to_explain(id, &view.snapshot, &missing))?;
            vec![Explanation { target_ports: target_ports(client, id).await, ..explanation }]
        }
        several => explain_without_searches(&view.snapshot, several, exclude_label),
    };
    let page = |explanation| Page { explanation, running: &running, leader: leader.as_ref(), missing: &missing };
    let pages: Vec<Page<'_>> = explanations.iter().map(page).collect();
    let text = || match (pages.as_slice(), &query) {
        ([_, _, ..], Query::Address(address)) => shared::render(*address, &pages),
        (one, _) => one.first().map_or_default(text::render),
    };
    Ok(args.output.print(text, || json::render(&pages))?)
}

/// What the user asks about.
#[derive(Debug, PartialEq, Eq)]
enum Query {
    Service(ServiceId),
    Address(IpAddr),
}

fn query(args: &Args, default_namespace: &str) -> anyhow::Result<Query> {
    let text = args.kind.as_str();
    let begins_like_ipv4 = text.split_once('.').is_some_and(|(first, _)| first.parse::<u16>().is_ok());
    let kind_and_name = match &args.name {
        Some(name) => Some((text, name.as_str())),
        None if begins_like_ipv4 || text.contains(':') => Some(("address", text)),
        None => text.split_once('/'),
    };
    match kind_and_name {
        Some(("service" | "services" | "svc", name)) => service_id(args, name, default_namespace).map(Query::Service),
        Some(("address", text)) => {
            let Ok(address) = text.parse::<IpAddr>() else {
                bail!("invalid address \"{text}\": expected an IP address without a port or a prefix length");
            };
            Ok(Query::Address(address.to_canonical()))
        }
        _ if args.name.is_none() && !["service", "services", "svc", "address"].contains(&text) => {
            service_id(args, text, default_namespace).map(Query::Service)
        }
        _ => bail!("specify what to explain: expected NAME, NAMESPACE/NAME, svc/NAME, service NAME, or an IP address"),
    }
}

/// The Services whose status shows the address, also those of another load balancer. If there are none, the Services
/// that request the address or have it in `externalIPs`.
fn services_with(address: IpAddr, snapshot: &Snapshot) -> Vec<ServiceId> {
    let mut found: Vec<_> = snapshot.services.values().filter(|service| service.has_in_status(address)).collect();
    if found.is_empty() {
        found.extend(snapshot.services.values().filter(|service| service.asks_for(address)));
    }
    found.into_iter().map(|service| service.id.clone()).collect()
}

/// The answer for an address that no Service has. Fails if the Services or the Eips could not be read.
fn unused_address(address: IpAddr, snapshot: &Snapshot, missing: &[Missing]) -> anyhow::Result<String> {
    if let Some(missing) = missing.iter().find(|missing| matches!(missing.part, Part::Services | Part::Eips)) {
        bail!("cannot search for {address}: {missing}");
    }

    let pools = Pools::new(snapshot);
    Ok(match pools.spanning(address) {
        Some(index) => format!(
            "{address} is in Eip {}, but no Service has it, so ironlb does not announce it. \
             Run `ironlb status` to list the Services that lack an address.",
            pools.eip(index).name
        ),
        None => format!("No Eip has {address}, and no load balancer has given it to a Service of this cluster."),
    })
}

fn service_id(args: &Args, name: &str, default_namespace: &str) -> anyhow::Result<ServiceId> {
    let namespace = args.connection.namespace();
    if !name.contains('/') {
        return Ok(ServiceId::new(namespace.unwrap_or(default_namespace), name));
    }

    let Some(id) = ServiceId::parse(name) else {
        bail!("invalid Service name \"{name}\": expected NAMESPACE/NAME, or NAME with --namespace NAMESPACE");
    };
    if let Some(namespace) = namespace
        && id.namespace.as_str() != namespace
    {
        bail!("{id} is not in namespace {namespace}: omit --namespace");
    }
    Ok(id)
}

/// Why the Service cannot be explained. Names similar Services, if there are some.
fn nothing_to_explain(id: &ServiceId, snapshot: &Snapshot, missing: &[Missing]) -> String {
    if let Some(missing) = missing.iter().find(|missing| missing.part == Part::Services) {
        return format!(
            "cannot read Service {id}: it does not exist, or you are not allowed to get services in namespace {} ({})",
            id.namespace, missing.error
        );
    }

    let load_balancers = snapshot.services.values().filter(|other| other.is_load_balancer);
    let similar: Vec<String> = load_balancers
        .filter(|other| other.id.namespace == id.namespace || other.id.name == id.name)
        .map(|other| other.id.to_string())
        .take(10)
        .collect();
    if similar.is_empty() {
        return format!("there is no Service {id}");
    }
    format!("there is no Service {id}; similar LoadBalancer Services: {}", similar.join(", "))
}

#[cfg(test)]
mod tests;
