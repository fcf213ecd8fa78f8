//! The texts of the files that the conversion writes.

use std::fmt::Write as _;

use ironlb_diagnose::escaped;

use crate::convert::Converted;
use crate::field::Level;
use crate::peers::Password;
use crate::shell::quoted;

/// The first line of each file. A file without it belongs to the user, and is never replaced.
pub const HEADER: &str = "# Written by `ironlb migrate metallb`. Another run replaces this file.\n";

pub const VALUES: &str = "values.yaml";
pub const OBJECTS: &str = "ironlb.yaml";
pub const SECRETS: &str = "secrets.sh";

const SCRIPT: &str = r#"# Copies the BGP passwords into Secrets in ironlb's namespace, without printing them.
# Run it while MetalLB's objects exist:
#     bash secrets.sh [NAMESPACE]
set -euo pipefail
namespace=${1:-ironlb-system}

# Creates the Secret $1 from a password in base64 on standard input.
store() {
  local password
  password=$(tr -d '\n')
  [ -n "$password" ] || { echo "found no password for Secret $1" >&2; exit 1; }
  printf '{"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "%s"}, "data": {"password": "%s"}}' \
    "$1" "$password" |
    kubectl -n "$namespace" apply --server-side -f -
}

"#;

/// The files by name.
pub fn files(converted: &Converted) -> anyhow::Result<Vec<(&'static str, String)>> {
    let mut objects = HEADER.to_owned();
    for loss in converted.notes.iter().filter(|note| note.level == Level::Loss) {
        writeln!(objects, "# Lost: {}", escaped(&loss.to_string()))?;
    }
    for object in &converted.objects {
        write!(objects, "---\n{}", serde_saphyr::to_string(object)?)?;
    }

    let values = format!("{HEADER}{}", serde_saphyr::to_string(&converted.values)?);
    let mut files = vec![(VALUES, values), (OBJECTS, objects)];
    if !converted.passwords.is_empty() {
        files.push((SECRETS, secrets_script(converted)?));
    }
    Ok(files)
}

fn secrets_script(converted: &Converted) -> Result<String, std::fmt::Error> {
    let get = format!("kubectl -n {} get", quoted(&converted.namespace));
    let mut script = format!("{HEADER}{SCRIPT}");
    for (secret, source) in &converted.passwords {
        let read = match source {
            Password::Secret(name) => format!("{get} secret -o jsonpath='{{.data.password}}' -- {}", quoted(name)),
            Password::Peer(name) => {
                format!("{get} bgppeers.metallb.io -o jsonpath='{{.spec.password}}' -- {} | base64", quoted(name))
            }
            Password::ConfigMap(router) => {
                let question = quoted(&format!("Password for the router {router}: "));
                format!("IFS= read -rsp {question} typed; echo\nprintf %s \"$typed\" | base64")
            }
        };
        writeln!(script, "{read} | store {}", quoted(secret))?;
    }
    Ok(script)
}
