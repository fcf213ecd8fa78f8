#!/usr/bin/env bash
# auditable.sh ARGUMENTS...: runs `cargo ARGUMENTS`, and writes the list of all crates into each binary (section .dep-v0). Scanners
# such as Syft, Trivy and `cargo audit bin` read this list. Builds cargo-auditable if it is missing.
set -euo pipefail
version=0.7.8
root=${XDG_CACHE_HOME:-$HOME/.cache}/ironlb/tools/cargo-auditable-$version
if [[ ! -x $root/bin/cargo-auditable ]]; then
    echo "  building cargo-auditable $version (once)"
    # The empty RUSTFLAGS overrides the flags for a static image, with which cargo cannot build macros.
    RUSTFLAGS='' PATH=$root/bin:$PATH cargo install --quiet --locked --debug --root "$root" "cargo-auditable@$version"
fi
exec "$root/bin/cargo-auditable" auditable "$@"
