# shellcheck shell=bash
# Functions for the scripts that build Go programs for the tests.

# download_module MODULE VERSION SHA256 DIRECTORY: unpacks a Go module into DIRECTORY/MODULE@VERSION. Any Go can do that, also Debian's old one.
download_module() {
    "$(dirname "${BASH_SOURCE[0]}")/prerequisites.sh" go >&2
    printf 'programs: downloading %s %s\n' "$1" "$2" >&2
    # Go also fails after a complete download, if the module needs a newer Go. So the checksum decides.
    local report zip=$4/modules/cache/download/$1/@v/$2.zip
    report=$(env -C "$4" GOMODCACHE="$4/modules" GOFLAGS=-modcacherw GOTOOLCHAIN=local go mod download "$1@$2" 2>&1) || true
    sha256sum --check --quiet <<<"$3  $zip" >&2 || { printf '%s\n' "$report" >&2 && exit 1; }
    python3 -m zipfile --extract "$zip" "$4"
}

# use_go SOURCE DIRECTORY: if PATH has no Go that is new enough for SOURCE/go.mod, puts one into DIRECTORY and into PATH.
use_go() {
    # By default the compiler needs a third of its CPU time for garbage collection.
    export CGO_ENABLED=0 GOFLAGS=-buildvcs=false GOGC=400 GOTOOLCHAIN=local
    ! env -C "$1" go list -m >/dev/null 2>&1 || return 0
    local -A architectures=([x86_64]=amd64 [aarch64]=arm64) sha256=(
        [amd64]=30c2b1bf7dcc88d3eb0a1364e47ddd9128edb3110a30e8a0ef61cd5856b31de7
        [arm64]=02b36b6787b3ac767668f630e2998df45a3b1f9ffee08d1bf3ef6487cd658d99
    )
    local architecture=${architectures[$(uname -m)]}
    # Go's makers publish each release as a module.
    local release=v0.0.1-go1.26.8.linux-$architecture
    download_module golang.org/toolchain "$release" "${sha256[$architecture]}" "$2"
    mv "$2/golang.org/toolchain@$release" "$2/go"
    chmod -R +x "$2/go/bin" "$2/go/pkg/tool"
    PATH=$2/go/bin:$PATH
}
