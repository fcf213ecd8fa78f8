#!/bin/sh
# platform.sh: says what this machine can run, before anything is installed.
#
#   A site can run:                prints nothing.
#   Only an API server can run:    prints why no site can. `make demo` and `make test` then leave the site out.
#                                  With IRONLB_REQUIRE_SITE=1, this case fails too.
#   Neither can run:               fails with advice.
#
# The script is for any POSIX shell, because macOS has bash 3.2. machine.sh checks the kernel later, with the installed tools.
set -eu

refuse() {
    printf 'platform: %s\n' "$@" >&2
    exit 1
}

why_no_site() {
    if ! grep -qsE '^ID(_LIKE)?=.*(debian|ubuntu)' /etc/os-release; then
        # The lab uses Debian's paths, such as /usr/lib/frr.
        echo 'this system is neither Debian nor Ubuntu'
    elif grep -qsE '^(VERSION|UBUNTU|DEBIAN)_CODENAME=(buster|bullseye|bionic|focal)$' /etc/os-release; then
        # Their nftables and kernels lack features that the speaker uses.
        echo 'this system is older than Debian 12 and Ubuntu 22.04'
    elif [ "$(id -u)" != 0 ]; then
        echo 'make does not run as root'
    elif ! unshare --mount --net --ipc --uts --cgroup --pid --fork --mount-proc mount -t tmpfs none /run 2>/dev/null; then
        echo 'root may not create namespaces here, as in a container without privileges'
    elif ! grep -qE ' cgroup2? rw' /proc/mounts; then
        echo 'root cannot write the control groups in /sys/fs/cgroup'
    elif [ -e /sys/fs/cgroup/cgroup.type ] && grep -q . /sys/fs/cgroup/cgroup.procs; then
        # With version 2, a group with processes cannot pass its controllers on. Only the machine's top group is exempt,
        # and it has no cgroup.type.
        echo 'this is a container with cgroup v2, in which the kubelets of the lab cannot start'
    fi
}

other_ways='Use a virtual machine with Debian for amd64, or try ironlb on kind (docs/kind.md).'
[ "$(uname -s)" = Linux ] || refuse "This command needs Linux, and this system is $(uname -s)." "$other_ways"
# The default version of Kubernetes is a download for amd64. programs.sh checks the other versions.
[ "$(uname -m)" = x86_64 ] || [ -n "${KUBERNETES:-}" ] \
    || refuse "This command needs amd64, and this machine is $(uname -m)." "$other_ways" '`cargo test` works on this machine too.'

reason=$(why_no_site)
[ -z "$reason" ] || [ "${IRONLB_REQUIRE_SITE:-0}" = 0 ] \
    || refuse "This command needs a cluster in network namespaces, but $reason." \
        'Run it with sudo on a machine or a virtual machine with Debian 12 or later.'
printf '%s' "$reason"
