//! `ironlb report`: one archive for a bug report, without secrets.

mod secrets;

use std::fs::OpenOptions;
use std::io::{IsTerminal, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use flate2::Compression;
use flate2::write::GzEncoder;
use futures::{StreamExt, stream};
use ironlb_k8s::client::WatchError;
use ironlb_k8s::read_once::exec::speaker_pods;
use ironlb_k8s::read_once::{EndpointsOf, POD_LABELS, raw};
use ironlb_model::ServiceId;
use ironlb_translate::POLICY_KEY;
use jiff::Timestamp;
use kube::Client;
use kube::api::ListParams;
use serde_json::{Value, json};

use self::secrets::{Collected, Content, Object};
use crate::cluster::{Connection, Unreachable};
use crate::facts::ClusterFacts;
use crate::output::escaped;
use crate::{COMMIT, bgp, doctor, status};

/// The number of logs that are read at the same time. Chosen: a dead node then delays few others.
const PARALLEL_LOGS: usize = 8;

/// The report has the routes of this many nodes. Chosen: the others mostly repeat them, and each list can have megabytes.
const MAX_ROUTE_LISTS: usize = 20;

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The archive to create, or - for standard output. Defaults to ironlb-report-TIME.tar.gz.
    #[arg(long, value_name = "PATH")]
    file: Option<PathBuf>,

    #[command(flatten)]
    connection: Connection,
}

pub(crate) async fn run(args: Args) -> anyhow::Result<()> {
    let now = Timestamp::now();
    let name = format!("ironlb-report-{}", now.strftime("%Y%m%d-%H%M%S"));
    let path = args.file.unwrap_or_else(|| format!("{name}.tar.gz").into());
    let is_piped = path.as_os_str() == "-";
    ensure!(
        !is_piped || !std::io::stdout().is_terminal(),
        "refusing to write the archive to a terminal: redirect it to a file"
    );

    let clients = args.connection.connect().await?;
    let facts = ClusterFacts::read(&args.connection, &clients, EndpointsOf::All).await;
    Unreachable::check_result(&clients, &facts.installation.missing)?;
    let (collected, left_out) = collect_files(&clients.ordinary, &facts).await;
    drop(facts);
    let archive = archive(&name, now, collected)?;

    if is_piped {
        let mut output = std::io::stdout();
        output.write_all(&archive).and_then(|()| output.flush())?;
    } else {
        create_private_file(&path, &archive).with_context(|| {
            format!("cannot create {}; specify another --file, or - for standard output", path.display())
        })?;
        eprintln!(
            "Wrote {}. It contains names and addresses, but no passwords. Review it before you share it.",
            path.display()
        );
    }

    if let Some(first) = left_out.first() {
        eprintln!("The report is incomplete; see left-out.txt. Error 1 of {}: {}", left_out.len(), escaped(first));
    }
    Ok(())
}

/// Fails if the file exists.
fn create_private_file(path: &Path, content: &[u8]) -> std::io::Result<()> {
    OpenOptions::new().write(true).create_new(true).mode(0o600).open(path)?.write_all(content)
}

/// The name of a file, and its content or why it could not be read.
type ReadFile = (String, Result<Content, WatchError>);

/// The files of the report, still with secrets, and a line for each file that could not be read.
async fn collect_files(client: &Client, facts: &ClusterFacts) -> (Collected, Vec<String>) {
    let mut collected = summary_files(client, facts).await;
    let mut left_out = Vec::new();
    for (name, content) in read_objects_and_logs(client, facts).await {
        match content {
            Ok(content) => collected.push((name, content)),
            Err(error) => left_out.push(format!("{name}: {error}")),
        }
    }
    collected.push(("left-out.txt".to_owned(), Content::Text(left_out.join("\n"))));
    (collected, left_out)
}

/// The versions, and the output of `status`, `doctor` and `bgp`.
async fn summary_files(client: &Client, facts: &ClusterFacts) -> Collected {
    let server = tokio::time::timeout(ironlb_k8s::client::REQUEST_TIMEOUT, client.apiserver_version()).await;
    let server = server.ok().and_then(Result::ok).map(|version| version.git_version);
    let versions = json!({"ironlb": env!("CARGO_PKG_VERSION"), "commit": COMMIT, "kubernetes": server});

    let findings = doctor::examine(facts);
    vec![
        ("versions.json".to_owned(), Content::Json(versions)),
        ("overview.txt".to_owned(), Content::Text(status::screen(facts, status::ServiceLists::Shown).to_string())),
        ("doctor.txt".to_owned(), Content::Text(findings.text().to_string())),
        ("doctor.json".to_owned(), Content::Json(findings.json())),
        ("bgp.json".to_owned(), Content::Json(bgp::json(&facts.statuses, facts.now))),
    ]
}

async fn read_objects_and_logs(client: &Client, facts: &ClusterFacts) -> Vec<ReadFile> {
    let namespace = facts.running.trusted().own;
    let mut read = Vec::new();

    let mut logs = Vec::new();
    for (name, path, selection) in lists(&namespace) {
        let keep = |object: Value| {
            if name == "pods" {
                logs.extend(logs_of_pod(&object));
            }
            is_wanted(name, &object, facts).then(|| Object::from(object))
        };
        let objects = raw::list(client, &path, selection, keep).await;
        read.push((format!("objects/{name}.json"), objects.map(Content::Objects)));
    }

    for (kind, name) in [("deployments", "ironlb-controller"), ("daemonsets", "ironlb-speaker")] {
        let object = raw::get(client, &format!("/apis/apps/v1/namespaces/{namespace}/{kind}"), name).await;
        read.push((format!("objects/{kind}.json"), object.map(|object| Content::Objects(vec![object.into()]))));
    }

    for name in facts.snapshot.bgp_confs.values().filter_map(|conf| conf.local_config.as_ref()?.policy.as_ref()) {
        read.push(read_policy(client, &namespace, name).await);
    }

    let logs = stream::iter(logs).map(|log| read_log(client, &namespace, log));
    read.extend(logs.buffered(PARALLEL_LOGS).collect::<Vec<_>>().await);
    if !facts.snapshot.bgp_peers.is_empty() {
        read.extend(read_routes(client, &namespace).await);
    }
    read
}

/// `None` without the permission, which the controller's pod never has. That does not make its report incomplete.
async fn read_routes(client: &Client, namespace: &str) -> Option<ReadFile> {
    let answers = async {
        bgp::routes::ask(client, namespace, speaker_pods(client, namespace).await?.into_iter().take(MAX_ROUTE_LISTS))
            .await
    };
    match answers.await {
        Err(WatchError::Refused { code: 403, .. }) => None,
        answers => Some(("bgp-routes.json".to_owned(), answers.map(|answers| Content::Json(answers.json())))),
    }
}

async fn read_policy(client: &Client, namespace: &str, name: &str) -> ReadFile {
    let config_map = raw::get(client, &format!("/api/v1/namespaces/{namespace}/configmaps"), name).await;
    let text = config_map.map(|object| object["data"][POLICY_KEY].as_str().unwrap_or_default().to_owned());
    ("policy.txt".to_owned(), text.map(Content::Policy))
}

/// The lists of the report: name, path and selection. Secrets are never read.
fn lists(namespace: &str) -> Vec<(&'static str, String, ListParams)> {
    let all = ListParams::default;
    let openelb = |kind: &'static str| (kind, format!("/apis/network.kubesphere.io/v1alpha2/{kind}"), all());
    vec![
        openelb("eips"),
        openelb("bgpconfs"),
        openelb("bgppeers"),
        ("speakers", "/apis/ironlb.io/v1alpha1/speakers".to_owned(), all()),
        ("speakersummaries", "/apis/ironlb.io/v1alpha1/speakersummaries".to_owned(), all()),
        ("nodes", "/api/v1/nodes".to_owned(), all()),
        ("namespaces", "/api/v1/namespaces".to_owned(), all()),
        ("services", "/api/v1/services".to_owned(), all()),
        ("endpointslices", "/apis/discovery.k8s.io/v1/endpointslices".to_owned(), all()),
        ("pods", format!("/api/v1/namespaces/{namespace}/pods"), all().labels(POD_LABELS)),
        ("leases", format!("/apis/coordination.k8s.io/v1/namespaces/{namespace}/leases"), all()),
        ("events-in-namespace", format!("/api/v1/namespaces/{namespace}/events"), all()),
        ("events-of-controller", "/api/v1/events".to_owned(), all().fields("reportingComponent=ironlb-controller")),
    ]
}

/// True if the report includes this object of the list with this name.
fn is_wanted(list: &str, object: &Value, facts: &ClusterFacts) -> bool {
    match list {
        // The field selector `spec.type` needs Kubernetes 1.31.
        "services" => object["spec"]["type"] == "LoadBalancer",
        // No selector finds the EndpointSlices of only these Services.
        "endpointslices" => is_of_load_balancer(object, facts),
        _ => true,
    }
}

fn is_of_load_balancer(slice: &Value, facts: &ClusterFacts) -> bool {
    let metadata = &slice["metadata"];
    let service = metadata["labels"][ironlb_model::well_known::label::SERVICE_NAME].as_str();
    let id = metadata["namespace"].as_str().zip(service).map(|(namespace, name)| ServiceId::new(namespace, name));
    id.and_then(|id| facts.snapshot.services.get(&id)).is_some_and(|service| service.is_load_balancer)
}

struct Log {
    pod: String,
    container: String,
    /// True for the log from before the last restart.
    is_previous: bool,
}

/// The logs of ironlb's container only, because those of injected containers may have any secret.
fn logs_of_pod(pod: &Value) -> Vec<Log> {
    let metadata = &pod["metadata"];
    let Some(name) = metadata["name"].as_str() else { return Vec::new() };
    let Some(container) = metadata["labels"]["app.kubernetes.io/component"].as_str() else { return Vec::new() };

    let mut statuses = pod["status"]["containerStatuses"].as_array().into_iter().flatten();
    let has_restarted = statuses.any(|status| status["name"] == container && status["restartCount"].as_u64() > Some(0));
    let log = |is_previous| Log { pod: name.to_owned(), container: container.to_owned(), is_previous };
    if has_restarted { vec![log(false), log(true)] } else { vec![log(false)] }
}

async fn read_log(client: &Client, namespace: &str, log: Log) -> ReadFile {
    let text = raw::log(client, namespace, &log.pod, &log.container, log.is_previous).await;
    let suffix = if log.is_previous { ".previous" } else { "" };
    (format!("logs/{}{suffix}.log", log.pod), text.map(Content::Text))
}

/// A compressed tar file with the files in one directory, without their secrets.
fn archive(directory: &str, now: Timestamp, collected: Collected) -> std::io::Result<Vec<u8>> {
    let mut archive = tar::Builder::new(GzEncoder::new(Vec::new(), Compression::default()));
    for (name, text) in secrets::redact(collected) {
        let mut header = tar::Header::new_gnu();
        header.set_size(u64::try_from(text.len()).unwrap_or(u64::MAX));
        header.set_mode(0o600);
        header.set_uid(0);
        header.set_gid(0);
        header.set_mtime(u64::try_from(now.as_second()).unwrap_or_default());
        archive.append_data(&mut header, format!("{directory}/{name}"), text.as_bytes())?;
    }
    archive.into_inner()?.finish()
}

#[cfg(test)]
mod tests {
    use ironlb_k8s::read_once::Details;
    use ironlb_model::{Settings, Snapshot};

    use super::*;
    use crate::cluster::Running;

    #[tokio::test]
    async fn load_balancers_are_read_from_a_server_without_field_selectors_for_services() {
        let client = crate::tests::client_that_lists(|uri| {
            let is_supported = uri.path() == "/api/v1/services" && !uri.to_string().contains("fieldSelector");
            is_supported.then(|| json!([{"spec": {"type": "ClusterIP"}}, {"spec": {"type": "LoadBalancer"}}]))
        });
        let running = Running { settings: Settings::default(), source: String::new(), controller: None, missing: None };
        let facts =
            ClusterFacts::new(running, Snapshot::default(), Details::default(), Vec::new(), Timestamp::UNIX_EPOCH);

        let files = read_objects_and_logs(&client, &facts).await;

        let file = files.into_iter().find(|(name, _)| name == "objects/services.json");
        let Some((_, Ok(Content::Objects(services)))) = file else { panic!("the report has no Services") };
        assert_eq!(services, [json!({"metadata": {}, "spec": {"type": "LoadBalancer"}}).into()]);
    }
}
