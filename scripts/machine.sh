#!/usr/bin/env bash
# machine.sh [several]: checks that the kernel, the memory and the disk can hold a site, before the long build.
# Lists all that is missing. Needs root, and the packages of scripts/prerequisites.sh.
# `several` is for a suite that runs several sites at the same time.
set -euo pipefail
cd "$(dirname "$0")/.."
status=0

lacks() {
    printf 'machine: the lab needs %s\n' "$1" >&2
    status=1
}

# needs WHAT SCRIPT: runs the script in new namespaces with an empty /run, as the lab does.
needs() {
    local output
    output=$(unshare --mount --net --ipc --uts --cgroup --pid --fork --mount-proc sh -ec "mount -t tmpfs none /run; $2" 2>&1) && return
    lacks "$1"
    [[ -z $output ]] || printf '  %s\n' "${output%%$'\n'*}" >&2
}

needs 'the kernel module overlay.' 'cd /run; mkdir upper work; mount -t overlay -o lowerdir=/var/lib,upperdir=upper,workdir=work none /var/lib'
needs 'the kernel modules bridge and veth.' 'ip link add br0 type bridge; ip link add type veth'
needs 'IPv6 in the kernel. Boot without ipv6.disable=1.' 'ip address add fd00::1/64 dev lo'
needs 'nftables with NAT in the kernel.' \
    'nft "add table ip t; add chain ip t c { type nat hook postrouting priority 0; }; add rule ip t c ct state new masquerade"'
needs 'the kernel modules nft_numgen, nft_fib_ipv4, nft_reject and nft_dup_ipv4, for kube-proxy and connection draining.' \
    'nft "add table ip t; add chain ip t c { type filter hook input priority 0; }; add rule ip t c numgen random mod 2 0 fib daddr type local reject;
        add rule ip t c dup to 192.0.2.1"'
needs 'Linux 5.13 and nftables 0.9.9 or later, for the tables of the speaker.' 'nft "add table ip t { flags owner; }"'
# Only a dry run, because the lab loads this module itself and then resets what it changes.
[[ -e /proc/sys/net/bridge ]] || modprobe --dry-run --quiet br_netfilter || lacks 'the kernel module br_netfilter.'

# The demo's site alone uses 0.9 GB (measured), and its files are in memory too.
memory_mb=$(awk '/^(MemTotal|SwapTotal):/ { sum += $2 } END { print int(sum / 1024) }' /proc/meminfo)
((memory_mb >= 1500)) || lacks "1500 MB of memory or more. This machine has $memory_mb MB."

# The measured size of a first build with all tests. Later builds replace its files.
build_gb=3
target=${CARGO_TARGET_DIR:-$PWD/target}
if [[ ! -d $target/debug ]]; then
    parent=$target
    until [[ -d $parent ]]; do parent=$(dirname "$parent"); done
    free_gb=$(($(df --output=avail --block-size=1M "$parent" | tail -n 1) / 1024))
    ((free_gb >= build_gb)) \
        || lacks "$build_gb GB for the build in $target, but $free_gb GB are free. CARGO_TARGET_DIR names another directory."
fi

# A site needs 28 inotify instances. With cgroup v2, containerd adds some for each pod. Only a warning, because that is an estimate.
instances=32
[[ ! -e /sys/fs/cgroup/cgroup.controllers ]] || instances=128
# The number of sites is that of scripts/parallel_tests.py.
processors=$(nproc)
[[ ${1:-} != several ]] || instances=$((instances * (processors < 2 ? 2 : processors > 4 ? 4 : processors)))
limit=$(sysctl --values fs.inotify.max_user_instances)
if ((limit < instances)); then
    echo "machine: this run may need $instances inotify instances, but the limit is $limit, so pods may not start." \
        'To raise it until the next boot, run `sudo sysctl fs.inotify.max_user_instances=1024`.' >&2
fi

# Only a warning, because a profile may allow the lab's paths, and Layer 2 needs no router.
if grep -qsE '(^|/)(zebra|bgpd|bfdd) \(enforce\)' /sys/kernel/security/apparmor/profiles; then
    echo 'machine: AppArmor confines FRR, so the routers of the lab may not start. See "If the demo fails" in docs/demo.md.' >&2
fi
((status == 0)) || echo 'machine: `make demo-small` and `make test-small` need no site.' >&2
exit "$status"
