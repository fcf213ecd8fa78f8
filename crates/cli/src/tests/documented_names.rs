//! Checks that all names in pages and messages exist: flags, commands, chart values, fields, annotations and targets of
//! make.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use clap::{Command, CommandFactory};
use serde_json::Value;

use crate::Cli;

/// The files that users and developers read: pages, manifests, the chart, and the messages and comments of the code.
const PLACES: [&str; 9] = [
    "README.md",
    "CONTRIBUTING.md",
    "MAINTAINING.md",
    "CHANGELOG.md",
    "ARCHITECTURE.md",
    "docs",
    "examples",
    "charts",
    "crates",
];

/// Other programs in our pages: their flags and fields are not ours.
const OTHER_PROGRAMS: [&str; 17] = [
    "apt-get",
    "cargo",
    "conntrack",
    "cosign",
    "ctr",
    "curl",
    "docker",
    "flux",
    "git",
    "gobgp",
    "helm",
    "k3s",
    "kind",
    "kubectl",
    "podman",
    "sha256sum",
    "skopeo",
];
/// Flags of other programs that pages name without the program.
const FLAGS_OF_OTHERS: [&str; 9] =
    ["accept-routes", "cascade", "disable", "lb-class", "no-deploy", "node-ip", "preserve-env", "set", "sync-policy"];

/// Fields of Kubernetes' own objects that pages name.
const KUBERNETES_FIELDS: [&str; 22] = [
    "spec.allocateLoadBalancerNodePorts",
    "spec.clusterIPs",
    "spec.externalIPs",
    "spec.externalTrafficPolicy",
    "spec.healthCheckNodePort",
    "spec.holderIdentity",
    "spec.ipFamilies",
    "spec.ipFamilyPolicy",
    "spec.leaseDurationSeconds",
    "spec.leaseTransitions",
    "spec.loadBalancerClass",
    "spec.loadBalancerIP",
    "spec.loadBalancerSourceRanges",
    "spec.nodeName",
    "spec.renewTime",
    "spec.replicas",
    "spec.selector",
    "spec.type",
    "spec.unschedulable",
    "status.conditions",
    "status.loadBalancer",
    "status.readyReplicas",
];

pub(crate) fn repository(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(path)
}

/// All files in these places except tests and build scripts.
fn files(path: &Path, found: &mut Vec<PathBuf>) -> Result<()> {
    if path.is_file() {
        let extension = path.extension().and_then(|extension| extension.to_str()).unwrap_or_default();
        let stem = path.file_stem().and_then(|stem| stem.to_str()).unwrap_or_default();
        if ["json", "md", "rs", "tpl", "txt", "yaml"].contains(&extension)
            && !["build", "testing", "tests"].contains(&stem)
        {
            found.push(path.to_owned());
        }
        return Ok(());
    }
    let mut entries = std::fs::read_dir(path)?.map(|entry| Ok(entry?.path())).collect::<Result<Vec<_>>>()?;
    entries.sort();
    let skipped = ["benches", "examples", "tests"];
    entries.retain(|entry| !skipped.iter().any(|name| entry.ends_with(name)));
    entries.iter().try_for_each(|entry| files(entry, found))
}

/// A line of text, with its file.
struct Line {
    file: PathBuf,
    text: String,
}

/// The comments and the texts in quotes of a source file.
fn of_code(text: &str) -> Vec<String> {
    let text = text.split("\n#[cfg(test)]\nmod tests {").next().unwrap_or_default().replace("\\\n", " ");
    let read = text.lines().map(|line| match line.trim_start() {
        comment if comment.starts_with("//") => line.to_owned(),
        _ => line.split('"').skip(1).step_by(2).collect::<Vec<_>>().join("\n"),
    });
    read.collect()
}

/// The lines of a page. Commands are in backquotes, also in a code block. In a table of fields, fields get the prefix
/// `spec.`, as in a sentence. An API server checks the fields of manifests (`crates/k8s/tests/real/pages.rs`).
fn of_page(page: &str) -> Vec<String> {
    let mut lines = Vec::new();
    let mut is_table_of_fields = false;
    for (number, part) in page.split("```").enumerate() {
        match part.split_once('\n') {
            Some(("sh", commands)) if number % 2 == 1 => {
                lines.extend(commands.replace("\\\n", " ").lines().map(|command| format!("`{command}`")));
            }
            _ => {
                for line in part.lines() {
                    is_table_of_fields = line.starts_with("| field ") || is_table_of_fields && line.starts_with('|');
                    let first = line.split('|').nth(1).filter(|_| is_table_of_fields);
                    let fields = first.into_iter().flat_map(|column| column.split('`').skip(1).step_by(2));
                    let fields = fields.filter(|field| !field.starts_with("spec.") && !field.contains('/'));
                    lines.extend(fields.map(|field| format!("spec.{field}")));
                    lines.push(line.to_owned());
                }
            }
        }
    }
    lines
}

fn lines() -> Result<Vec<Line>> {
    let mut found = Vec::new();
    PLACES.iter().try_for_each(|place| files(&repository(place), &mut found))?;
    let mut lines = Vec::new();
    for file in found {
        let text = std::fs::read_to_string(&file).with_context(|| file.display().to_string())?;
        let texts = match file.extension().and_then(|extension| extension.to_str()) {
            Some("rs") => of_code(&text),
            // The first column of its last table has OpenELB's settings.
            Some("md") if file.ends_with("migration-from-openelb.md") => {
                let cut = |line: &str| line.splitn(3, '|').last().unwrap_or_default().to_owned();
                of_page(&text).iter().map(|line| if line.starts_with('|') { cut(line) } else { line.clone() }).collect()
            }
            Some("md") => of_page(&text),
            _ => text.lines().map(str::to_owned).collect(),
        };
        lines.extend(texts.into_iter().map(|text| Line { file: file.clone(), text }));
    }
    ensure!(lines.len() > 10_000, "only {} lines were found", lines.len());
    Ok(lines)
}

/// Fails with every name that does not exist, and its line. `sample` is a line with such a name, and `unknown` must
/// find that name.
pub(crate) fn all_exist(sample: &str, unknown: impl Fn(&str) -> Vec<String>) -> Result<()> {
    ensure!(!unknown(sample).is_empty(), "the test finds nothing in {sample:?}");
    let problems: Vec<String> = lines()?
        .iter()
        .flat_map(|line| {
            let place = format!("{}: {}", line.file.display(), line.text.trim());
            unknown(&line.text).into_iter().map(move |name| format!("{name}\n    {place}"))
        })
        .collect();
    ensure!(problems.is_empty(), "these do not exist:\n{}", problems.join("\n"));
    Ok(())
}

/// The parts of a line that are marked as code.
fn spans(line: &str) -> impl Iterator<Item = &str> {
    line.split('`').skip(1).step_by(2)
}

/// The commands in a text, each from its first word on.
fn commands(text: &str) -> impl Iterator<Item = &str> {
    let parts = text.split(['`', '|', ';', '#']).flat_map(|part| part.split("&&")).flat_map(|part| part.split(" -- "));
    parts.map(|part| part.trim_start_matches([' ', '$']).trim_start_matches("/usr/local/bin/"))
}

/// The words of `text` that begin with `start` and consist of characters for which `is_part` holds.
pub(crate) fn names<'a>(text: &'a str, start: &str, is_part: fn(char) -> bool) -> Vec<&'a str> {
    let found = text.match_indices(start).filter(|(at, _)| !text[..*at].ends_with(is_part));
    found.map(|(at, _)| text[at..].split(|letter| !is_part(letter)).next().unwrap_or_default()).collect()
}

fn flags_of(command: &Command) -> BTreeSet<String> {
    let own = command.get_arguments().filter_map(|argument| argument.get_long().map(str::to_owned));
    own.chain(command.get_subcommands().flat_map(flags_of)).chain(["help".to_owned(), "version".to_owned()]).collect()
}

#[test]
fn flags_exist() -> Result<()> {
    let known = flags_of(&Cli::command());
    all_exist("see `--exclude-labels`", |line| {
        // An arrow in a drawing begins like a flag.
        let ours = commands(line).filter(|_| !line.contains("-->")).filter(|command| {
            let mut words = command.split_whitespace().flat_map(|word| word.split("$("));
            let other = words.by_ref().find(|word| OTHER_PROGRAMS.contains(word));
            other.is_none() || (other == Some("kubectl") && words.next() == Some("ironlb"))
        });
        let flags = ours.flat_map(|command| names(command, "--", |c| c == '-' || c.is_ascii_alphanumeric()));
        let flags = flags.map(|flag| flag.trim_matches('-')).filter(|flag| !flag.is_empty());
        flags
            .filter(|flag| !known.contains(*flag) && !FLAGS_OF_OTHERS.contains(flag))
            .map(|flag| format!("--{flag}"))
            .collect()
    })
}

#[test]
fn commands_exist() -> Result<()> {
    let ironlb = Cli::command();
    all_exist("`kubectl ironlb migrate pod x`", |line| {
        // Checks only text that is marked as code: in a sentence, a verb follows "ironlb".
        let unknown = spans(line).flat_map(commands).filter(|command| {
            let Some(arguments) = command.trim_start_matches("kubectl ").strip_prefix("ironlb ") else { return false };
            let mut known = &ironlb;
            for word in arguments.split_whitespace() {
                match known.find_subcommand(word) {
                    Some(subcommand) => known = subcommand,
                    None => return known.has_subcommands() && !word.starts_with('-'),
                }
            }
            false
        });
        unknown.map(str::to_owned).collect()
    })
}

#[test]
fn targets_of_make_exist() -> Result<()> {
    let makefile = std::fs::read_to_string(repository("Makefile"))?;
    let targets: BTreeSet<&str> = makefile
        .lines()
        .filter(|line| !line.starts_with(['\t', '#', ' ', '.']))
        .filter_map(|line| Some(line.split_once(':')?.0))
        .flat_map(str::split_whitespace)
        .collect();
    all_exist("run `make everything`", |line| {
        let words = spans(line).flat_map(commands).filter_map(|command| command.strip_prefix("make "));
        let unknown = words.flat_map(str::split_whitespace).filter(|word| match word.split_once('=') {
            Some((variable, _)) => {
                !makefile.contains(&format!("$({variable})")) && !makefile.contains(&format!("export {variable}"))
            }
            None => !targets.contains(word),
        });
        unknown.map(|word| format!("make {word}")).collect()
    })
}

#[test]
fn chart_values_exist() -> Result<()> {
    let read = |file: &str| Ok::<_, anyhow::Error>(std::fs::read_to_string(repository("charts/ironlb").join(file))?);
    let values: Value = serde_saphyr::from_str(&read("values.yaml")?)?;
    let schema: Value = serde_json::from_str(&read("values.schema.json")?)?;

    // Users choose the keys of a value that is empty by default.
    let is_open = |value: &Value| value.as_object().is_some_and(serde_json::Map::is_empty);
    let has = |path: &str| {
        path.split('.').try_fold(&values, |value, name| value.get(name).or(is_open(value).then_some(value))).is_some()
    };

    // Helm refuses a default that the schema does not have. This is the other direction. Only an umbrella chart sets
    // the two exceptions.
    for (name, value) in schema["properties"]
        .as_object()
        .context("properties")?
        .iter()
        .filter(|(name, _)| !["global", "enabled"].contains(&name.as_str()))
    {
        ensure!(has(name), "values.schema.json has {name}, and values.yaml has not");
        for inner in value["properties"].as_object().into_iter().flat_map(serde_json::Map::keys) {
            ensure!(has(&format!("{name}.{inner}")), "values.schema.json has {name}.{inner}, and values.yaml has not");
        }
    }

    all_exist("set `speaker.label`", |line| {
        let is_part = |c: char| c == '.' || c.is_ascii_alphanumeric();
        // The shell removes the quotes, and Helm does not split a value at an escaped comma.
        let command = line.replace('\'', "").replace("\\,", "");
        let set = command
            .split("--set")
            .skip(1)
            .filter_map(|text| text.trim_start_matches("-string").split_whitespace().next());
        let set = set.flat_map(|pairs| pairs.split(',')).filter(|pair| pair.contains('='));
        let in_templates = names(line, ".Values.", is_part).into_iter().map(|name| name.trim_start_matches(".Values."));
        let spans = spans(line).filter(|span| !span.ends_with(".yaml")).filter(|span| {
            let group = span.split_once('.').and_then(|(group, _)| values.get(group));
            group.is_some_and(Value::is_object)
                || line.contains(&format!("value `{span}`")) && !line.contains("Helm value")
        });
        let paths =
            set.chain(in_templates).chain(spans).map(|text| text.split(|c| !is_part(c)).next().unwrap_or_default());
        paths.map(|path| path.trim_end_matches('.')).filter(|path| !has(path)).map(str::to_owned).collect()
    })
}

/// The schemas of every version of every CRD.
fn schemas() -> Result<Vec<Value>> {
    let mut schemas = Vec::new();
    for entry in std::fs::read_dir(repository("crds"))? {
        let definition: Value = serde_saphyr::from_str(&std::fs::read_to_string(entry?.path())?)?;
        let versions = definition["spec"]["versions"].as_array().context("versions")?;
        schemas.extend(versions.iter().map(|version| version["schema"]["openAPIV3Schema"].clone()));
    }
    Ok(schemas)
}

fn has_field(schema: &Value, path: &[&str]) -> bool {
    let [name, rest @ ..] = path else { return true };
    if let Some(items) = schema.get("items") {
        return has_field(items, path);
    }
    match schema.get("properties").and_then(|properties| properties.get(name)) {
        Some(field) => has_field(field, rest),
        None => schema.get("additionalProperties").is_some_and(|field| has_field(field, rest)),
    }
}

#[test]
fn fields_exist() -> Result<()> {
    let schemas = schemas()?;
    all_exist("correct spec.bgp.weight", |line| {
        let is_part = |c: char| c == '.' || c.is_ascii_alphanumeric() || c == '_' || c == '$';
        let fields = ["spec.", "status."].iter().flat_map(|start| names(line, start, is_part));
        // A call is a function of CEL.
        let fields = fields.filter(|field| !line.contains(&format!("{field}(")));
        let fields = fields.map(|field| field.trim_end_matches('.')).filter(|field| field.contains('.'));
        let unknown = fields.filter(|field| {
            let path: Vec<&str> = field.split('.').collect();
            !schemas.iter().any(|schema| has_field(schema, &path))
                && !KUBERNETES_FIELDS
                    .iter()
                    .any(|known| field.strip_prefix(known).is_some_and(|rest| rest.is_empty() || rest.starts_with('.')))
        });
        unknown.map(str::to_owned).collect()
    })
}

/// The reasons in the label matchers of a PromQL expression, such as `reason=~"A|B"`.
fn matched_reasons(line: &str) -> BTreeSet<&str> {
    let parts: Vec<&str> = line.split('"').collect();
    let is_matcher = |text: &str| {
        let label = text.trim_end_matches(['=', '!', '~']);
        label != text && (label.ends_with("reason") || label.ends_with("condition"))
    };
    parts.array_windows().filter(|[before, _]| is_matcher(before)).flat_map(|[_, names]| names.split('|')).collect()
}

#[test]
fn reasons_in_alerts_exist_and_each_unannounced_address_has_one_alert() -> Result<()> {
    let alerts = std::fs::read_to_string(repository("charts/ironlb/files/alerts.yaml"))?;
    for name in alerts.lines().flat_map(matched_reasons) {
        ensure!(ironlb_model::Reason::named(name).name() == name, "the reason {name} does not exist");
    }

    let of_unannounced = alerts.lines().filter(|line| line.contains("ironlb_addresses_unannounced{"));
    let [mut not_critical, of_tenants] = <[_; 2]>::try_from(of_unannounced.map(matched_reasons).collect::<Vec<_>>())
        .map_err(|found| anyhow::anyhow!("expected two alerts, found {found:?}"))?;
    // A Service without pods is no fault of ironlb.
    ensure!(not_critical.remove("NoEndpoints") && not_critical == of_tenants, "{not_critical:?} {of_tenants:?}");
    Ok(())
}

#[test]
fn annotations_and_labels_exist() -> Result<()> {
    let mut sources = Vec::new();
    files(&repository("crates"), &mut sources)?;
    let sources = sources.iter().map(std::fs::read_to_string).collect::<Result<String, _>>()?;
    let constants = sources.split("const ").filter_map(|text| text.split_once(": &str = \"")?.1.split('"').next());
    let known: BTreeSet<&str> = constants.collect();
    all_exist("annotate it ironlb.io/drains", |line| {
        let words = line.split(|c: char| !(c.is_ascii_alphanumeric() || ['.', '/', '-'].contains(&c)));
        let named = words.map(|word| word.trim_end_matches(['.', '/', '-'])).filter(|word| {
            let domain = word.split_once('/').map(|(domain, _)| domain);
            domain.is_some_and(|domain| domain == "ironlb.io" || domain.ends_with("kubesphere.io"))
        });
        // Versions of the API, and objects as kubectl prints them.
        let named = named.filter(|name| !name.starts_with("ironlb.io/v1") && !name.contains("network.kubesphere.io/"));
        named.filter(|name| !known.contains(name)).map(str::to_owned).collect()
    })
}
