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
        [amd64]=4759eb3a2fe575e774414e1d470f4ba6306dabcd41721064d788ef09836a1476
        [arm64]=925e6c32e83fc4081e5728484cfb43feefb530e39d38ee355a9753dba7d0993e
    )
    local architecture=${architectures[$(uname -m)]}
    # Go's makers publish each release as a module.
    local release=v0.0.1-go1.27.5.linux-$architecture
    download_module golang.org/toolchain "$release" "${sha256[$architecture]}" "$2"
    mv "$2/golang.org/toolchain@$release" "$2/go"
    chmod -R +x "$2/go/bin" "$2/go/pkg/tool"
    PATH=$2/go/bin:$PATH
}
