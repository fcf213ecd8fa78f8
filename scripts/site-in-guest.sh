#!/usr/bin/env bash
# site-in-guest.sh BUILT: starts a site, and cuts and restores the power of a node. BUILT is the directory of the programs `kernel`
# and `lab`. `make test-kernel SITE=1` runs this script in the guest of guest.sh, which has systemd and cgroup v2.
set -euo pipefail
lab=$1/lab
# So machine.sh sees that the build exists.
export CARGO_TARGET_DIR=$1/..
fail() { echo "$1" >&2 && exit 1; }

uname -srv
grep '^cgroup2 /sys/fs/cgroup .*nsdelegate' /proc/mounts
IRONLB_REQUIRE_SITE=1 scripts/platform.sh
scripts/machine.sh
[[ ! -e /proc/sys/net/bridge ]] || fail 'br_netfilter is loaded before the site, so this test cannot see what the lab changes'
"$1/kernel" power-cut

# The lab has loaded br_netfilter. Only its nodes may pass bridged frames to their firewalls.
[[ $(sort -u /proc/sys/net/bridge/bridge-nf-call-*) == 0 ]] || fail "the lab has changed the bridges of this machine"
"$lab" exec n1 grep --with-filename -x 1 /proc/sys/net/bridge/bridge-nf-call-iptables

# systemd writes the settings of its control groups again. The site must keep its own.
systemctl daemon-reload
"$lab" exec c1 curl --silent --show-error --fail --max-time 10 --retry 60 --retry-delay 10 --retry-all-errors http://192.168.0.100/
"$lab" exec n1 grep --with-filename 'cpu.* memory.* pids' /sys/fs/cgroup/cgroup.subtree_control

"$lab" down
! compgen -G '/sys/fs/cgroup/ironlb*' || fail 'these control groups remain after the site'

# A container sees its own control group as the top group.
refusal=$(unshare --cgroup --mount sh -c 'umount /sys/fs/cgroup && mount -t cgroup2 none /sys/fs/cgroup && scripts/platform.sh' 2>&1) || true
[[ $refusal == *'this is a container'* ]] || fail "a container is not refused: $refusal"
echo 'cgroup v2: a node lost its power and returned, the address answered, and no control group remains'
