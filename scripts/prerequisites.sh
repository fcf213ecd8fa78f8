#!/usr/bin/env bash
# prerequisites.sh GROUP: installs missing tools for the build or the lab. Prints nothing if no
# tool is missing. Each run checks all tools again, which takes about 0.1 s.
#
#   build  compilers and Rust
#   image  the linker for static binaries; `image amd64 arm64` for these architectures
#   unpack what scripts/programs.sh needs
#   pip    pip, with which scripts/programs.sh gets a conda client
#   go     any Go, with which scripts/go.sh downloads modules and a newer Go
#   small  what `make demo` and `make test` need on a machine without a site
#   demo   all that `make demo` needs, and no more
#   lab    network tools and FRR for a site with a real Kubernetes, and for `make test`
#   rest   the other routing daemons and Prometheus, for `make test-rest`
#   fuzz   a C++ compiler
#   bench  valgrind, which counts instructions
#   recording  the program that records the demo
#   publish  the clients of registries and of GitHub
#   kernel QEMU, and Debian's kernel for its guest
#   arm64  the same for a guest with arm64, and the programs of that guest
#   evpn   radvd, for `make test-evpn`
#   compare  the program that draws the picture of `make compare`
#
# The script never removes a package. If a new package would replace an installed one, the script reports this.
set -euo pipefail
# First, because the bash 3.2 of macOS cannot run the rest.
if [[ $(uname -s) != Linux ]]; then
    echo 'prerequisites: ironlb builds only on Linux. Use a virtual machine, or build the image with `docker build` (docs/kind.md).' >&2
    exit 1
fi
cd "$(dirname "$0")/.."
export PATH="$PATH:/usr/local/sbin:/usr/sbin:/sbin"
# apt-get survives Ctrl-C while it installs. It also gets no standard input here, because it would read the key itself.
trap 'exit 130' INT HUP TERM
cache=${XDG_CACHE_HOME:-$HOME/.cache}/ironlb

# COMMAND_OR_FILE=DEBIAN_PACKAGE. The script looks for the command or file, because it may not come from Debian.
# Docker, for example, has its own runc, which Debian's package would replace.
build_needs=(
    gcc=gcc
    /usr/include/stdio.h=libc6-dev
    git=git
    python3=python3
    curl=curl
    /etc/ssl/certs/ca-certificates.crt=ca-certificates
)
image_needs=(musl-gcc=musl-tools)
# Each fuzz target contains libFuzzer, which is C++.
fuzz_needs=('g++=g++')
pip_needs=(pip3=python3-pip)
unpack_needs=(/etc/ssl/certs/ca-certificates.crt=ca-certificates curl=curl python3=python3 zstd=zstd bzip2=bzip2)
# What the build and scripts/programs.sh need. They are in one list, so that a user without root gets one command for all of them.
small_needs=("${build_needs[@]}" "${unpack_needs[@]}" /bin/kill=procps)
command -v micromamba >/dev/null || small_needs+=("${pip_needs[@]}")
site_needs=(
    ip=iproute2 bridge=iproute2 nft=nftables iptables=iptables
    containerd=containerd runc=runc /usr/lib/cni/bridge=containernetworking-plugins
    unshare=util-linux nsenter=util-linux mount=mount sysctl=procps modprobe=kmod
    /usr/lib/frr/bgpd=frr vtysh=frr
)
lab_needs=(
    "${site_needs[@]}"
    conntrack=conntrack tcpdump=tcpdump arping=iputils-arping ping=iputils-ping ndisc6=ndisc6 ps=procps
    # Unlike the package dhcpcd, this one has no service.
    dhcpcd=dhcpcd-base
)
rest_needs=(bird=bird2 gobgpd=gobgpd bgpctl=openbgpd prometheus=prometheus promtool=prometheus)
guest_needs=(cpio=cpio depmod=kmod xz=xz-utils)
# With amd64, the guest of scripts/guest.sh runs the programs of this machine, also its systemd.
kernel_needs=("${guest_needs[@]}" qemu-system-x86_64=qemu-system-x86 ipset=ipset /lib/systemd/systemd=systemd)
arm64_needs=("${guest_needs[@]}" qemu-system-aarch64=qemu-system-arm)
# The packages inside the guest with arm64.
arm64_programs=(base-files bash coreutils curl dash grep iproute2 kmod nftables procps systemd util-linux)
# The lab starts these programs itself, so the services of their packages need not run on this machine.
services=(containerd frr bird gobgpd openbgpd prometheus radvd)
# Those of them that did not exist before this script ran.
ours=()
policy=/usr/sbin/policy-rc.d

# The Rust version that the workspace needs.
rust_wanted=$(sed -n 's/^rust-version = "\(.*\)"/\1/p' Cargo.toml)
rustup_version=1.28.2
declare -A rustup_sha256=(
    [x86_64]=20a06e644b0d9bd2fbdbfd52d42540bdde820ea7df86e92e533c073da0cdd43c
    [aarch64]=e3853c5a252fca15252d07cb23a1bdd9377a8c6f3efa01531109281ae47f841c
)

# For messages from inside `quietly`.
exec 3>&1
say() { printf 'prerequisites: %s\n' "$*"; }
fail() {
    printf 'prerequisites: %s\n' "$@" >&2
    exit 1
}
present() {
    if [[ $1 == /* ]]; then [[ -e $1 ]]; else command -v "$1" >/dev/null; fi
}
# at_least HAVE WANTED: true if version HAVE is not older than WANTED.
at_least() { [[ $(printf '%s\n%s\n' "$2" "$1" | sort -V | head -n 1) == "$2" ]]; }

# Runs a command. Shows its last lines only if it fails.
quietly() {
    local log
    log=$(mktemp)
    if "$@" </dev/null >"$log" 2>&1; then
        rm -f "$log"
        return 0
    fi
    tail -n 20 "$log" >&2
    rm -f "$log"
    return 1
}

# Runs apt-get, and prints its output if it fails. On a new machine, automatic updates often hold a lock for minutes.
# DPkg::Lock::Timeout would not wait for the locks of the package lists and the downloads.
apt_get() {
    local output is_reported='' deadline=$((SECONDS + 600))
    until output=$(LC_ALL=C apt-get "$@" </dev/null 2>&1); do
        if [[ $output != *'Could not get lock'* ]] || ((SECONDS > deadline)); then
            printf '%s\n' "$output"
            return 1
        fi
        [[ $is_reported ]] || say 'another program is using apt; waiting for up to 10 minutes' >&3
        is_reported=yes
        sleep 5
    done
}

update_package_lists() {
    quietly apt_get update || fail 'apt-get update failed (see above): is there a network, and are the package sources correct?'
}

# Prints the packages of those needs that are missing.
missing_packages() {
    local need
    for need in "$@"; do
        present "${need%%=*}" || echo "${need#*=}"
    done | sort -u
}

# Fails with the command of another distribution. The names are right for the tools of the build.
advise_without_apt() {
    local names="$*" run='packages are missing. Run this command, then run make again:'
    # Each distribution has its certificates in another file.
    names=${names/ca-certificates/}
    [[ -n $names ]] || return 0
    if command -v pacman >/dev/null; then
        fail "$run" "sudo pacman -S --needed $(sed 's/libc6-dev/glibc/; s/python3/python/g; s/procps/procps-ng/' <<<"$names")"
    elif command -v dnf >/dev/null; then
        fail "$run" "sudo dnf install ${names/libc6-dev/glibc-devel}"
    elif command -v zypper >/dev/null; then
        fail "$run" "sudo zypper install ${names/libc6-dev/glibc-devel}"
    fi
    fail "packages are missing, and this is not Debian: $names" "install the contents of these Debian packages, then run make again"
}

# Installs missing packages, but does not start their services, now or at the next boot. Services that exist already
# stay as they are.
debian_packages() {
    local service missing
    mapfile -t missing < <(missing_packages "$@")
    ((${#missing[@]})) || return 0

    if ! command -v apt-get >/dev/null; then
        advise_without_apt "${missing[@]}"
        return
    fi
    [[ $(id -u) == 0 ]] || fail 'packages are missing, and only root can install them. Run this command, then run make again:' \
        "sudo sh -c 'apt-get update && NEEDRESTART_SUSPEND=1 apt-get install --yes --no-install-recommends ${missing[*]}'"

    say "installing Debian packages: ${missing[*]}"
    for service in "${services[@]}"; do
        [[ -e /lib/systemd/system/$service.service || -e /etc/systemd/system/$service.service ]] || ours+=("$service.service")
    done
    trap after_install EXIT
    if [[ ! -e $policy ]]; then
        # Every package runs this script before it starts a service. Exit code 101 forbids the start. If the script remains after
        # a crash, it has no effect on other installations.
        printf '#!/bin/sh\n[ -z "$IRONLB_INSTALLS" ] || exit 101\n' >"$policy"
        chmod +x "$policy"
    fi
    # On Ubuntu Server, needrestart would restart each service that uses an outdated library.
    export DEBIAN_FRONTEND=noninteractive IRONLB_INSTALLS=1 NEEDRESTART_SUSPEND=1
    local install=(apt_get install --yes --no-remove --no-install-recommends "${missing[@]}")
    # Without package lists the first attempt fails at once. Old lists usually work.
    if ! "${install[@]}" >/dev/null; then
        update_package_lists
        quietly "${install[@]}" || fail "apt-get could not install: ${missing[*]} (its last lines are above)"
    fi
    after_install
}

# Also runs if the installation is interrupted.
after_install() {
    local service
    ! grep -qs IRONLB_INSTALLS "$policy" || rm -f "$policy"
    for service in "${ours[@]}"; do
        systemctl disable --quiet "$service" 2>/dev/null || true
    done
    ours=()
}

rust_present() {
    command -v cargo >/dev/null && command -v rustc >/dev/null || return 1
    local have
    have=$(rustc --version | awk '{ print $2 }')
    at_least "$have" "$rust_wanted"
}

rust() {
    if ! rust_present; then
        local how="get Rust $rust_wanted or newer from https://rustup.rs (curl https://sh.rustup.rs -sSf | sh), then run make again"
        if command -v rustup >/dev/null; then
            say "installing Rust $rust_wanted by rustup, only for this clone"
            # An override belongs to this directory, so the user's default toolchain stays as it is.
            quietly rustup toolchain install "$rust_wanted" --profile minimal --component clippy,rustfmt --no-self-update \
                && quietly rustup override set "$rust_wanted" || fail "rustup could not install Rust $rust_wanted; is there a network?" "$how"
        else
            install_rustup || fail "Rust $rust_wanted is missing and could not be downloaded" "$how"
        fi
        rust_present || fail "Rust is still missing or older than $rust_wanted${RUSTUP_TOOLCHAIN:+; unset RUSTUP_TOOLCHAIN}" "$how"
    fi
}

rust_checkers() {
    cargo fmt --version >/dev/null 2>&1 && cargo clippy --version >/dev/null 2>&1 && return 0
    say 'adding rustfmt and clippy'
    command -v rustup >/dev/null && quietly rustup component add rustfmt clippy \
        || fail 'cargo fmt or cargo clippy is missing: install both (rustup component add rustfmt clippy)'
}

install_rustup() {
    local machine host file
    machine=$(uname -m)
    host=$machine-unknown-linux-gnu
    [[ -n ${rustup_sha256[$machine]:-} ]] || return 1
    say "installing Rust by rustup into ${CARGO_HOME:-$HOME/.cargo} (about a minute)"
    file=$(mktemp)
    curl --proto '=https' --tlsv1.2 --fail --silent --show-error --output "$file" \
        "https://static.rust-lang.org/rustup/archive/$rustup_version/$host/rustup-init" || return 1
    echo "${rustup_sha256[$machine]}  $file" | sha256sum --check --quiet || return 1
    chmod +x "$file"
    # rustup-init must have this file name.
    mv "$file" "$file.d" && mkdir "$file" && mv "$file.d" "$file/rustup-init"
    quietly "$file/rustup-init" -y --no-modify-path --profile minimal --component rustfmt --component clippy || return 1
    rm -rf "$file"
    hash -r
}

# C compilers for ring on a machine of the other architecture.
declare -A cross_needs=(
    [x86_64]='x86_64-linux-gnu-gcc=gcc-x86-64-linux-gnu /usr/x86_64-linux-gnu/include/stdio.h=libc6-dev-amd64-cross'
    [aarch64]='aarch64-linux-gnu-gcc=gcc-aarch64-linux-gnu /usr/aarch64-linux-gnu/include/stdio.h=libc6-dev-arm64-cross'
)

# Without this target scripts/images.sh uses glibc, or prints what is missing.
musl_target() {
    local target
    target=$1-unknown-linux-musl
    [[ -d $(rustc --print sysroot)/lib/rustlib/$target/lib ]] && return 0
    command -v rustup >/dev/null || return 0
    say "adding the Rust target $target"
    quietly rustup target add "$target" || say "rustup has no target $target"
}

# Says what `make demo` adds to this machine. Says nothing if an earlier run has added it.
announce_demo() {
    local packages
    packages=$(missing_packages "$@" | xargs)
    [[ -z $packages && -e $cache/demo/demo ]] && rust_present && return 0
    echo 'The first `make demo` needs 4 to 14 minutes on two cores. It adds this to the machine:'
    [[ -z $packages ]] || echo "  - Debian packages, without starting their services: $packages"
    rust_present || echo "  - Rust, by rustup, in ${CARGO_HOME:-$HOME/.cargo} and ${RUSTUP_HOME:-$HOME/.rustup}"
    echo "  - Kubernetes, etcd and Helm from conda-forge (a download of 170 MB), in $cache"
    echo "  - the build of ironlb, in ${CARGO_TARGET_DIR:-$PWD/target}"
    echo 'The cluster runs in namespaces of its own. It changes nothing in the network of this machine.'
}

# unpack_packages ARCHITECTURE DIRECTORY PACKAGE...: unpacks Debian's packages and their dependencies into a new directory. An
# installation would change the kernel that this machine boots.
unpack_packages() {
    local directory=$2 package
    rm -rf "$directory" && mkdir -p "$directory"/{apt/lists/partial,usr/bin,usr/lib,usr/sbin}
    # With lists of its own, apt needs no second architecture on this machine.
    local apt=(apt_get -o "APT::Architecture=$1" -o "APT::Architectures=$1" -o "Dir::State=$directory/apt"
        -o "Dir::Cache=$directory/apt" -o Dir::State::status=/dev/null)
    quietly "${apt[@]}" update && quietly "${apt[@]}" install --yes --download-only --no-install-recommends "${@:3}" \
        || fail "apt-get could not download Debian's packages for $1: ${*:3}"
    # Debian 13 has its files below /usr, Debian 12 does not.
    ln -s usr/bin usr/lib usr/sbin "$directory"
    for package in "$directory"/apt/archives/*.deb; do
        dpkg-deb --fsys-tarfile "$package" | tar --extract --keep-directory-symlink --directory "$directory"
    done
    rm -rf "$directory/apt"
}

# guest_kernel ARCHITECTURE
guest_kernel() {
    local directory=$cache/kernel-$1
    [[ ! -d $directory ]] || return 0
    say "downloading Debian's kernel and BusyBox into $directory (100 MB; they are not installed)"
    unpack_packages "$1" "$directory.new" "linux-image-$1" busybox-static
    depmod --basedir "$directory.new" "$(ls "$directory.new/lib/modules")"
    mv "$directory.new" "$directory"
}

# The root directory of the guest with arm64. Debian has no kube-proxy, so it is built from the source of the lab's newest Kubernetes.
arm64_root() {
    local directory=$cache/root-arm64
    [[ ! -d $directory ]] || return 0
    say "downloading the programs of the guest into $directory, and building kube-proxy with Go (about 5 minutes, without output)"
    unpack_packages arm64 "$directory.new" "${arm64_programs[@]}"
    # shellcheck source=scripts/go.sh
    . scripts/go.sh
    mkdir "$directory.new/build"
    use_go tests/controlplane "$directory.new/build"
    quietly env -C tests/controlplane GOARCH=arm64 go build -o "$directory.new/usr/local/bin/" k8s.io/kubernetes/cmd/kube-proxy \
        || fail 'kube-proxy could not be built for arm64 (see above)'
    rm -rf "$directory.new/build"
    mv "$directory.new" "$directory"
}

case ${1:-} in
kernel)
    [[ $(uname -m) == x86_64 ]] || fail 'the guest runs the programs of this machine, so this machine must be x86-64'
    debian_packages "${kernel_needs[@]}"
    guest_kernel amd64
    ;;
arm64)
    debian_packages "${arm64_needs[@]}"
    guest_kernel arm64
    arm64_root
    ;;
evpn)
    debian_packages radvd=radvd
    ;;
compare)
    debian_packages gnuplot=gnuplot-nox
    ;;
build)
    debian_packages "${build_needs[@]}"
    rust
    rust_checkers
    ;;
publish)
    debian_packages skopeo=skopeo gh=gh
    ;;
unpack)
    debian_packages "${unpack_needs[@]}"
    ;;
pip)
    debian_packages "${pip_needs[@]}"
    ;;
small)
    debian_packages "${small_needs[@]}"
    rust
    ;;
demo)
    demo_needs=("${small_needs[@]}" "${site_needs[@]}")
    announce_demo "${demo_needs[@]}"
    debian_packages "${demo_needs[@]}"
    rust
    ;;
image)
    debian_packages "${image_needs[@]}"
    musl_target "$(uname -m)"
    for architecture in "${@:2}"; do
        machine=${architecture/amd64/x86_64}
        machine=${machine/arm64/aarch64}
        [[ $machine != "$(uname -m)" ]] || continue
        # shellcheck disable=SC2086
        debian_packages ${cross_needs[$machine]:?no such architecture: $architecture}
        musl_target "$machine"
    done
    ;;
go)
    debian_packages go=golang-go git=git python3=python3 /etc/ssl/certs/ca-certificates.crt=ca-certificates
    ;;
fuzz)
    debian_packages "${build_needs[@]}" "${fuzz_needs[@]}"
    rust
    ;;
bench)
    debian_packages valgrind=valgrind
    ;;
recording)
    debian_packages python3=python3 termtosvg=termtosvg
    ;;
lab)
    debian_packages "${lab_needs[@]}"
    ;;
rest)
    debian_packages "${lab_needs[@]}" "${rest_needs[@]}"
    ;;
*)
    fail "usage: prerequisites.sh GROUP; the groups are listed at the top of this script"
    ;;
esac
