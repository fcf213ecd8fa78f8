//! `ironlb addresses`: one line for each address, with its Services and the nodes that announce it.

use anyhow::ensure;
use ironlb_diagnose::{AddressRow, Announced, addresses, named, relies_on_conditions};
use ironlb_k8s::read_once::{ClusterView, EndpointsOf, read_cluster};
use ironlb_k8s::time::api_time;
use ironlb_model::{ConditionStatus, Missing, Part, Reason};
use serde_json::{Value, json};

use crate::cluster::{Connection, Unreachable};
use crate::output::{Output, Screen, escaped};
use crate::table::Table;
use crate::tone::Tone;

#[derive(Debug, clap::Args)]
#[command(mut_arg("namespace", |flag| flag.help(
    "List only the addresses of Services in this namespace. Defaults to all namespaces, or to the namespace of the \
     kubeconfig context if you may not list all Services"
)))]
pub(crate) struct Args {
    /// List only the addresses of this Eip.
    #[arg(long, value_name = "NAME")]
    eip: Option<String>,

    /// List only the addresses that this node announces.
    #[arg(long, value_name = "NAME")]
    node: Option<String>,

    /// This is the default. The flag exists because kubectl needs it.
    #[arg(long, short = 'A', hide = true, conflicts_with = "namespace")]
    all_namespaces: bool,

    /// The output format.
    #[arg(long, short, value_enum, default_value = "text")]
    output: Output,

    #[command(flatten)]
    connection: Connection,
}

impl Args {
    /// A typo must not look like a node without addresses, which the user would then shut down.
    fn check_names(&self, ClusterView { snapshot, missing }: &ClusterView) -> anyhow::Result<()> {
        let has = |part| missing.iter().all(|missing| missing.part != part);
        if let Some(node) = self.node.as_deref()
            && has(Part::Nodes)
        {
            ensure!(snapshot.nodes.contains_key(&node.into()), "there is no node {node}");
        }
        if let Some(eip) = self.eip.as_deref()
            && has(Part::Eips)
        {
            ensure!(snapshot.eips.contains_key(&eip.into()), "there is no Eip {eip}");
        }
        Ok(())
    }

    fn selects(&self, row: &AddressRow) -> bool {
        let mut nodes = row.owners.iter().map(|(node, _)| node).chain(&row.advertisers);
        self.connection.namespace().is_none_or(|name| row.services.iter().any(|id| id.namespace.as_str() == name))
            && self.eip.as_ref().is_none_or(|name| row.eip.as_ref().is_some_and(|eip| eip.as_str() == name))
            && self.node.as_ref().is_none_or(|name| nodes.any(|node| node.as_str() == name))
    }
}

pub(crate) async fn run(args: Args) -> anyhow::Result<()> {
    let clients = args.connection.connect().await?;
    let client = &clients.ordinary;
    let running = args.connection.settings(client).await;
    let mut view = read_cluster(client, &running.settings, &running.trusted(), EndpointsOf::None).await;
    Unreachable::check_result(&clients, &view.missing)?;
    let only_namespace = args.connection.read_own_services(client, &mut view).await?;
    view.missing.extend(running.missing.clone());
    args.check_names(&view)?;

    let mut rows = addresses(&view.snapshot, &view.missing);
    rows.retain(|row| args.selects(row));

    let note = note(&view.missing, only_namespace.as_deref(), running.doubt_about_reports(client).await);
    args.output
        .print(|| table(&rows), || json!({"addresses": rows.iter().map(json).collect::<Vec<_>>(), "note": note}))?;

    // On standard error, as in kubectl, so that each line of the output is an address.
    if args.output == Output::Text {
        let none = rows.is_empty().then_some("No addresses found.");
        none.into_iter().chain(note.as_deref()).for_each(|line| eprintln!("{}", escaped(line)));
    }
    Ok(())
}

/// Says how missing permissions limit the list.
fn note(missing: &[Missing], only_namespace: Option<&str>, doubt: Option<&str>) -> Option<String> {
    let scope = only_namespace.map(|name| format!("This list covers only namespace {name}."));
    let source = if relies_on_conditions(missing) {
        Some(
            "The rows come from the conditions of the Services, because the Speakers or the Eips cannot be read. \
             Conditions name no nodes for BGP, and change only while a controller runs.",
        )
    } else {
        doubt
    };
    scope.into_iter().chain(source.map(str::to_owned)).reduce(|first, second| format!("{first} {second}"))
}

fn table(rows: &[AddressRow]) -> Screen {
    let mut screen = Screen::default();
    if rows.is_empty() {
        return screen;
    }

    let mut table = Table::new(&["ADDRESS", "SERVICES", "EIP", "PROTOCOL", "NODES", "SINCE", "REASON"]);
    for row in rows {
        let Announced { status, reason, .. } = &row.announced;
        let is_usual = [Reason::Layer2, Reason::Bgp, Reason::Layer2AndBgp].contains(&Reason::named(reason));
        let is_fine = *status == ConditionStatus::True || *reason == Reason::AddressHidden;
        let since = row.owners.first().and_then(|(_, since)| *since);
        let outside = row.is_outside_eip.then_some(Reason::AddressNotInEip.name());
        let reasons = (!is_usual).then_some(reason.as_str()).into_iter().chain(outside);
        let cells = [
            row.address.to_string(),
            named(row.services.iter()),
            row.eip.as_ref().map_or_default(ToString::to_string),
            row.protocol.clone().unwrap_or_default(),
            // A condition names no nodes for BGP.
            if is_usual && nodes(row).is_empty() { "one or more".to_owned() } else { nodes(row) },
            since.map_or_default(|since| api_time(since).0.to_string()),
            named(reasons),
        ];
        table.row(if is_fine { Tone::Plain } else { Tone::Bad }, cells);
    }
    screen.table(&table);
    screen
}

fn nodes(row: &AddressRow) -> String {
    let owners = named(row.owners.iter().map(|(node, _)| node));
    let advertisers = named(row.advertisers.iter());
    if advertisers.is_empty() {
        owners
    } else if row.protocol.as_deref() == Some("bgp") && owners.is_empty() {
        advertisers
    } else if owners.is_empty() {
        format!("BGP: {advertisers}")
    } else {
        format!("{owners}; BGP: {advertisers}")
    }
}

/// Fields may be added and never change their meaning.
fn json(row: &AddressRow) -> Value {
    let owners = row.owners.iter().map(|(node, since)| json!({"node": node, "since": since.map(api_time)}));
    json!({
        "address": row.address,
        "services": row.services.iter().map(ToString::to_string).collect::<Vec<_>>(),
        "eip": row.eip,
        "outsideEip": row.is_outside_eip,
        "protocol": row.protocol,
        "layer2": owners.collect::<Vec<_>>(),
        "bgp": row.advertisers.iter().map(|node| json!({"node": node})).collect::<Vec<_>>(),
        "announced": row.announced.status.as_str(),
        "reason": row.announced.reason,
        "message": row.announced.message,
    })
}

#[cfg(test)]
mod tests {
    use clap::Parser;
    use ironlb_model::{ServiceId, WallTime};
    use ironlb_testkit::ip;

    use super::*;

    fn rows() -> Vec<AddressRow> {
        let row =
            |address, service, protocol: &str, owners: &[&str], advertisers: &[&str], reason: Reason| AddressRow {
                address: ip(address),
                services: vec![ServiceId::parse(service).unwrap()],
                eip: Some(protocol.into()),
                is_outside_eip: service == "dns/tcp",
                protocol: Some(protocol.to_owned()),
                owners: owners.iter().map(|node| ((*node).into(), Some(WallTime(60)))).collect(),
                advertisers: advertisers.iter().map(|node| (*node).into()).collect(),
                announced: Announced {
                    status: if reason == Reason::NoEndpoints { ConditionStatus::False } else { ConditionStatus::True },
                    reason: reason.to_string(),
                    message: String::new(),
                },
            };
        vec![
            row("10.0.0.1", "shop/web", "layer2", &["n1"], &[], Reason::Layer2),
            row("10.0.0.2", "shop/old", "layer2", &[], &[], Reason::NoEndpoints),
            row("10.0.0.3", "dns/udp", "layer2+bgp", &["n2"], &["n1", "n2"], Reason::Layer2AndBgp),
            row("fd00::1", "dns/tcp", "bgp", &[], &["n1", "n2", "n3", "n4", "n5"], Reason::Bgp),
        ]
    }

    #[test]
    fn each_address_has_a_line() {
        insta::assert_snapshot!(table(&rows()).to_string());
    }

    #[test]
    fn filters_combine() {
        for (line, wanted) in [
            ("addresses -A", "1 2 3 ::1"),
            ("-n shop addresses", "1 2"),
            ("addresses --eip bgp", "::1"),
            ("addresses --node n5", "::1"),
            ("addresses --node n1 -n dns --eip layer2+bgp", "3"),
        ] {
            let cli = crate::Cli::parse_from(["ironlb"].into_iter().chain(line.split(' ')));
            let crate::Command::Addresses(args) = cli.command else { panic!("{line}") };

            let selected: Vec<_> =
                rows().iter().filter(|row| args.selects(row)).map(|row| row.address.to_string()).collect();

            assert_eq!(selected.join(" ").replace("10.0.0.", "").replace("fd00", ""), wanted, "{line}");
        }
    }
}
