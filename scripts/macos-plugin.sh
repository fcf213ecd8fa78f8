#!/usr/bin/env bash
# macos-plugin.sh: builds the kubectl plugin on a Mac, and writes image/kubectl-ironlb-darwin-ARCHITECTURE.tar.gz for amd64 and arm64.
# Needs rustup and Apple's command line tools. macOS has Bash 3.2 and no GNU tar, so this is not a part of images.sh.
set -euo pipefail
cd "$(dirname "$0")/.."
[[ $(uname -s) == Darwin ]] || { echo 'run this script on macOS: the plugin links to frameworks of Apple' >&2 && exit 1; }
mkdir -p image

# build ARCHITECTURE TARGET
build() {
    local directory=image/darwin-$1
    rustup target add "$2"
    scripts/auditable.sh build --locked --release --package ironlb --target "$2"
    mkdir -p "$directory"
    install "${CARGO_TARGET_DIR:-target}/$2/release/ironlb" "$directory/kubectl-ironlb"
    cp LICENSE "$directory/"
    # Without this variable, tar adds files with the extended attributes.
    COPYFILE_DISABLE=1 tar -czf "image/kubectl-ironlb-darwin-$1.tar.gz" -C "$directory" LICENSE kubectl-ironlb
}
build amd64 x86_64-apple-darwin
build arm64 aarch64-apple-darwin
