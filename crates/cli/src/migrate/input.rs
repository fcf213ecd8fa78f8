//! Reads files, directories and the cluster. It changes nothing.

use std::collections::BTreeSet;
use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::{fs, io};

use anyhow::{Context, bail, ensure};
use ironlb_k8s::client::WatchError;
use ironlb_k8s::read_once::raw;
use ironlb_migrate::documents::File;
use ironlb_migrate::render::OBJECTS;
use ironlb_migrate::{Level, Notes, USUAL_NAMESPACE, is_running_controller, is_speaker};
use kube::Client;
use kube::api::ListParams;
use serde_json::Value;

/// Each kind, its collection, and its API versions with the newest first.
const KINDS: [(&str, &str, &[&str]); 8] = [
    ("IPAddressPool", "ipaddresspools", &["metallb.io/v1beta1"]),
    ("AddressPool", "addresspools", &["metallb.io/v1beta1", "metallb.io/v1alpha1"]),
    ("L2Advertisement", "l2advertisements", &["metallb.io/v1beta1"]),
    ("BGPAdvertisement", "bgpadvertisements", &["metallb.io/v1beta1"]),
    ("BGPPeer", "bgppeers", &["metallb.io/v1beta2", "metallb.io/v1beta1"]),
    ("BFDProfile", "bfdprofiles", &["metallb.io/v1beta1"]),
    ("Community", "communities", &["metallb.io/v1beta1"]),
    ("FRRConfiguration", "frrconfigurations", &["frrk8s.metallb.io/v1beta1"]),
];

/// The limit for all files together. Chosen: 10,000 Services with their `managedFields` have about 50 MB.
const MAX_MEGABYTES: u64 = 250;

/// Reads what `kubectl apply -f` reads: files, and the manifests of a directory without its subdirectories.
pub(super) fn files(paths: &[PathBuf], notes: &Notes) -> anyhow::Result<Vec<File>> {
    let mut files = Vec::new();
    let mut bytes_left = MAX_MEGABYTES * 1_000_000;
    for path in paths {
        if !path.is_dir() {
            files.push(file(path, &mut bytes_left)?);
            continue;
        }

        let entries = sorted_entries(path).with_context(|| format!("cannot read {}", path.display()))?;
        for entry in entries {
            let name = entry.file_name().unwrap_or_default().to_string_lossy().to_lowercase();
            // An entry with its own -f must not be read twice.
            let is_named = paths.iter().any(|path| path.canonicalize().ok() == entry.canonicalize().ok());
            let is_our_output = super::output::is_written(&entry.join(OBJECTS));
            if is_named || is_our_output || name.starts_with('.') || name.ends_with(".md") {
                continue;
            }

            if entry.is_file() && [".yaml", ".yml", ".json", "kustomization"].iter().any(|end| name.ends_with(end)) {
                files.push(file(&entry, &mut bytes_left)?);
            } else {
                let text = "skipped, because -f reads only YAML and JSON files and ignores subdirectories";
                notes.add(Level::Loss, None, format!("{}: {text}", entry.display()));
            }
        }
    }
    Ok(files)
}

fn sorted_entries(directory: &Path) -> io::Result<BTreeSet<PathBuf>> {
    fs::read_dir(directory)?.map(|entry| Ok(entry?.path())).collect()
}

fn file(path: &Path, bytes_left: &mut u64) -> anyhow::Result<File> {
    let mut bytes = Vec::new();
    // Pipes and devices do not tell their size, so only reading shows it.
    let mut read = |source: &mut dyn io::Read| source.take(*bytes_left + 1).read_to_end(&mut bytes);
    let size = if path == Path::new("-") {
        read(&mut io::stdin())
    } else {
        fs::File::open(path).and_then(|mut file| read(&mut file))
    };
    let size = u64::try_from(size.with_context(|| format!("cannot read {}", path.display()))?)?;
    ensure!(
        size <= *bytes_left,
        "with {}, the input exceeds the limit of {MAX_MEGABYTES} MB: pass only MetalLB's manifests",
        path.display()
    );
    *bytes_left -= size;
    // A byte order mark chooses the encoding, as in kubectl. PowerShell writes UTF-16.
    let (text, ..) = encoding_rs::UTF_8.decode(&bytes);
    Ok(File { path: path.to_owned(), text: text.into_owned() })
}

/// The DaemonSets of MetalLB's speakers, in all namespaces.
pub(super) async fn speakers(client: &Client) -> anyhow::Result<Vec<Value>> {
    let all = list(client, "DaemonSet", "/apis/apps/v1/daemonsets").await?;
    Ok(all.into_iter().flatten().filter(is_speaker).collect())
}

/// The namespace and the name of a controller of MetalLB that runs in one of these namespaces.
pub(super) async fn running_controller(
    client: &Client,
    namespaces: &[String],
) -> anyhow::Result<Option<(String, String)>> {
    for namespace in namespaces.iter().filter(|namespace| !namespace.is_empty()) {
        let all = list(client, "Deployment", &format!("/apis/apps/v1/namespaces/{namespace}/deployments")).await?;
        if let Some(found) = all.into_iter().flatten().find(is_running_controller) {
            return Ok(found["metadata"]["name"].as_str().map(|name| (namespace.clone(), name.to_owned())));
        }
    }
    Ok(None)
}

/// The objects in MetalLB's namespace. MetalLB ignores those of other namespaces, where tenants may write.
pub(super) async fn objects(client: &Client, speakers: &[Value], given: Option<&str>) -> anyhow::Result<Vec<Value>> {
    let mut objects = list_custom_resources(client, given).await?;

    let namespace = match given {
        Some(given) => given.to_owned(),
        None => namespace_of(&objects, speakers)?,
    };
    objects.extend(speakers.iter().cloned());
    // frr-k8s may have a namespace of its own.
    objects.retain(|object| object["metadata"]["namespace"] == *namespace || object["kind"] == "FRRConfiguration");

    let maps = list(client, "ConfigMap", &format!("/api/v1/namespaces/{namespace}/configmaps")).await?;
    objects.extend(maps.into_iter().flatten().filter(is_metallb_config));
    Ok(objects)
}

/// Lists each of the [`KINDS`] in the newest version that the cluster has.
async fn list_custom_resources(client: &Client, namespace: Option<&str>) -> anyhow::Result<Vec<Value>> {
    let mut objects = Vec::new();
    for (kind, plural, versions) in KINDS {
        let scope = match namespace {
            // frr-k8s may have a namespace of its own.
            Some(namespace) if kind != "FRRConfiguration" => format!("/namespaces/{namespace}"),
            _ => String::new(),
        };
        for version in versions {
            if let Some(listed) = list(client, kind, &format!("/apis/{version}{scope}/{plural}")).await? {
                objects.extend(listed);
                break;
            }
        }
    }
    Ok(objects)
}

/// True if the ConfigMap has extra BGP settings, or MetalLB's configuration from before its CRDs.
fn is_metallb_config(map: &Value) -> bool {
    map["metadata"]["name"] == "bgpextras"
        || map["data"]["config"].as_str().is_some_and(|text| text.contains("address-pools"))
}

/// MetalLB's namespace. A DaemonSet alone does not choose it, because each tenant can create one.
fn namespace_of(objects: &[Value], speakers: &[Value]) -> anyhow::Result<String> {
    let namespaces = |all: &[Value]| -> BTreeSet<String> {
        let own = all.iter().filter(|object| object["kind"] != "FRRConfiguration");
        own.filter_map(|object| Some(object["metadata"]["namespace"].as_str()?.to_owned())).collect()
    };

    let configured = namespaces(objects);
    let running = &configured & &namespaces(speakers);
    let is_usual = configured.contains(USUAL_NAMESPACE) && (running.is_empty() || running.contains(USUAL_NAMESPACE));
    match Vec::from_iter(configured).as_slice() {
        [only] => Ok(only.clone()),
        all if all.is_empty() || is_usual => Ok(USUAL_NAMESPACE.to_owned()),
        all => bail!("the namespaces {} contain MetalLB objects: choose one with --namespace", all.join(", ")),
    }
}

/// `None` if the cluster does not have the kind.
async fn list(client: &Client, kind: &str, path: &str) -> anyhow::Result<Option<Vec<Value>>> {
    match raw::list(client, path, ListParams::default(), Some).await {
        Ok(mut objects) => {
            // The items of a list of a built-in kind lack the field.
            objects.iter_mut().for_each(|object| object["kind"] = kind.into());
            Ok(Some(objects))
        }
        Err(WatchError::NoSuchKind) => Ok(None),
        Err(error) => bail!("cannot list {kind} objects: {error}"),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_directory_is_read_as_by_kubectl_and_the_rest_is_named() {
        const LONG: &str = "kind: IPAddressPool\napiVersion: metallb.io/v1beta1\n";
        const OLD: &str = "address-pools: []\n";
        let temp = tempfile::tempdir().unwrap();
        let top = temp.path().join("input");
        let utf16 =
            |unit: fn(u16) -> [u8; 2]| format!("\u{feff}{LONG}").encode_utf16().flat_map(unit).collect::<Vec<_>>();
        for (name, bytes) in [
            ("a.YAML", utf16(u16::to_le_bytes)),
            ("b.yml", utf16(u16::to_be_bytes)),
            ("named/a.yaml", LONG.into()),
            ("c.yaml.j2", OLD.into()),
            ("off/a.yaml", OLD.into()),
            (".sops.yaml", OLD.into()),
            ("README.md", OLD.into()),
            ("moved/ironlb.yaml", ironlb_migrate::render::HEADER.into()),
        ] {
            fs::create_dir_all(top.join(name).parent().unwrap()).unwrap();
            fs::write(top.join(name), bytes).unwrap();
        }

        let notes = Notes::default();
        let files = files(&[top.clone(), top.join("named")], &notes).unwrap();

        assert_eq!(files.iter().map(|file| file.text.as_str()).collect::<Vec<_>>(), [LONG; 3]);
        let skipped: Vec<_> =
            notes.sorted().iter().map(|note| top.join(note.text.split(": ").next().unwrap())).collect();
        assert_eq!(skipped, [top.join("c.yaml.j2"), top.join("off")]);
    }

    #[test]
    fn input_above_the_limit_is_refused() {
        let temp = tempfile::tempdir().unwrap();
        let sparse = |name: &str| {
            fs::File::create(temp.path().join(name)).unwrap().set_len(130_000_000).unwrap();
            temp.path().join(name)
        };

        for paths in [vec![sparse("a.yaml"), sparse("b.yaml")], vec![temp.path().into()], vec!["/dev/zero".into()]] {
            let error = files(&paths, &Notes::default()).err().map(|error| error.to_string());

            assert!(error.as_ref().is_some_and(|error| error.contains("limit of 250 MB")), "{paths:?}: {error:?}");
        }
    }

    #[test]
    fn tenant_does_not_choose_the_namespace() {
        let objects =
            |all: &[&str]| all.iter().map(|name| json!({"metadata": {"namespace": name}})).collect::<Vec<_>>();
        for (pools, speakers, wanted) in [
            (&["lb"][..], &["lb", "tenant"][..], Some("lb")),
            (&["lb"], &["tenant"], Some("lb")),
            (&[], &["tenant"], Some(USUAL_NAMESPACE)),
            (&[USUAL_NAMESPACE, "tenant"], &[USUAL_NAMESPACE, "tenant"], Some(USUAL_NAMESPACE)),
            (&[USUAL_NAMESPACE, "tenant"], &["tenant"], None),
        ] {
            assert_eq!(
                namespace_of(&objects(pools), &objects(speakers)).ok().as_deref(),
                wanted,
                "{pools:?} {speakers:?}"
            );
        }
    }

    #[tokio::test]
    async fn frr_configurations_are_found_outside_the_given_namespace() {
        let client = crate::tests::client_that_lists(|uri| {
            let is_all = uri.path() == "/apis/frrk8s.metallb.io/v1beta1/frrconfigurations";
            is_all.then(|| json!([{"metadata": {"namespace": "frr-k8s-system"}}]))
        });

        let found = objects(&client, &[], Some(USUAL_NAMESPACE)).await.unwrap();

        assert_eq!(found, [json!({"kind": "FRRConfiguration", "metadata": {"namespace": "frr-k8s-system"}})]);
    }
}
