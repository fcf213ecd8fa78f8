#!/usr/bin/env bash
# lint.sh clippy|docs: runs the lints. A warning fails only with the Rust version in Cargo.toml, which CI uses. Each newer version has
# new lints, and code that a contributor did not touch must not fail for them.
set -euo pipefail
cd "$(dirname "$0")/.."
wanted=$(sed -n 's/^rust-version = "\(.*\)"/\1/p' Cargo.toml)
have=$(rustc --version | awk '{ print $2 }')
level=--deny=warnings
if [[ $have != "$wanted".* ]]; then
    # Not only without --deny: a new lint can be an error by default.
    level=--cap-lints=warn
    echo "  With Rust $have, warnings do not fail. They fail in CI, with Rust $wanted: \`make toolchain\` chooses it."
fi

case ${1:-} in
clippy)
    cargo clippy --quiet --workspace --all-targets --locked -- "$level"
    # --all-targets leaves out the test programs with `test = false`.
    cargo clippy --quiet --workspace --test '*' --locked -- "$level"
    ;;
docs) RUSTDOCFLAGS=$level cargo doc --quiet --workspace --no-deps --document-private-items --locked ;;
*) echo 'usage: lint.sh clippy|docs' >&2 && exit 1 ;;
esac
