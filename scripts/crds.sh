#!/usr/bin/env bash
# crds.sh [--check]: writes crds/*.yaml and docs/reference.md from the types in crates/api. With --check it only compares them.
set -euo pipefail
cd "$(dirname "$0")/.."
# Without --package, because cargo builds the dependencies again for each other set of packages.
generate() { cargo run --quiet --locked --example crds -- "$@"; }

if [[ ${1:-} != --check ]]; then
    mkdir -p crds
    generate crds docs/reference.md
    exit
fi
fresh=$(mktemp -d)
trap 'rm -rf "$fresh"' EXIT
mkdir "$fresh/crds"
generate "$fresh/crds" "$fresh/reference.md"
[[ -n $(ls "$fresh/crds") ]] || { echo 'no CRD was generated' >&2 && exit 1; }
diff --recursive --unified crds "$fresh/crds" && diff --unified docs/reference.md "$fresh/reference.md" || {
    echo 'crds/ or docs/reference.md differs from the types in crates/api: run make generate' >&2
    exit 1
}
