#!/usr/bin/env bash
# deny.sh: checks licenses, bans, sources and known security advisories of the dependencies by deny.toml. Builds cargo-deny if it is missing.
# This takes minutes, so `make check` does not run this script.
set -euo pipefail
cd "$(dirname "$0")/.."
version=0.22.3
tools=${XDG_CACHE_HOME:-$HOME/.cache}/ironlb/tools
export PATH="$tools/bin:$PATH"
if ! command -v cargo-deny >/dev/null; then
    echo "  building cargo-deny $version (once)"
    cargo install --quiet --locked --root "$tools" "cargo-deny@$version"
fi
cargo deny --locked check bans licenses sources
# The advisories are a git repository on GitHub. A machine without access to GitHub checks the rest, except in CI,
# where nobody reads the output of a run that passes.
if cargo deny --locked fetch db; then
    cargo deny --locked --offline check advisories
else
    echo "  advisories: NOT checked, because the database cannot be fetched"
    [[ -z ${CI:-} ]] || exit 1
fi
