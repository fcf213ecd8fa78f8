#!/usr/bin/env bash
# bench.sh: runs every benchmark and prints one table with the measured values and their limits. Fails if a number exceeds its limit.
# tests/bench/src/table.rs says which results have a limit.
set -euo pipefail
cd "$(dirname "$0")/.."
IRONLB_BENCH_TABLE=$(mktemp)
export IRONLB_BENCH_TABLE
trap 'rm -f "$IRONLB_BENCH_TABLE"' EXIT
failed=0

# row WHAT MEASURED UNIT LIMIT: adds a line to the table. MEASURED must be a number, and must not exceed LIMIT.
row() {
    awk -v what="$1" -v measured="$2" -v unit="$3" -v limit="$4" \
        'BEGIN { printf "%s\t%s %s\t%s %s\t%s\n", what, measured, unit, limit, unit, (measured ~ /^-?[0-9.]+$/ && measured + 0 <= limit) ? "ok" : "OVER" }' \
        >>"$IRONLB_BENCH_TABLE"
}
# figure WHAT MEASURED UNIT: adds a line without a limit.
figure() { printf '%s\t%s %s\tnone\t\n' "$@" >>"$IRONLB_BENCH_TABLE"; }
# Always the same packages and profile, because cargo builds the dependencies again for each other combination.
build=(--locked --profile bench --package=ironlb-{bench,e2e,layer2,nftables})
bench() { scripts/with-lab.sh cargo bench --quiet "${build[@]}" --bench "$1" -- "${@:2}"; }
example() { "$target/release/examples/$1" "${@:2}"; }

# The benchmarks measure the released build.
scripts/images.sh release image/bench ironlb backend pause
# All at once, so that the compiler uses every core, and does not run between two measurements.
cargo build "${build[@]}" --example={arp_latency,cost} --bench='*'

# Takes all slots of `tests/lab/src/slots.rs`, so that no lab site runs during a measurement.
slots=${XDG_CACHE_HOME:-$HOME/.cache}/ironlb/sites/slots
mkdir -p "$slots"
for slot in 1 2 3 4; do
    exec {lock}>"$slots/$slot"
    flock "$lock"
done
export IRONLB_LAB_SLOTS_TAKEN=1

target=$(cargo metadata --no-deps --format-version 1 --locked \
    | python3 -c 'import json, sys; print(json.load(sys.stdin)["target_directory"])')
# shellcheck disable=SC2012 # find cannot sort by time.
IRONLB_BINARY=$(ls -t "$target/$(uname -m)"-*/release/ironlb | head -n 1)
export IRONLB_BINARY

bench decisions || failed=1
bench services_10k || failed=1

# ARP and NDP answers, compared with the kernel's on the same link, in their own network namespace. Needs root.
if ((EUID == 0)); then
    field() { sed -n "s/.*$1=\([-0-9.]*\).*/\1/p" <<<"$answer"; }
    while read -r protocol family; do
        answer=$(example arp_latency --family "$family" </dev/null | tee >(cat >&2) | tail -n 1)
        row "$protocol answers at 1,000/s, p50 against the kernel" "$(field ratio_p50)" x 10
        answer=$(example arp_latency --family "$family" --busy "$(nproc)" </dev/null | tee >(cat >&2) | tail -n 1)
        figure "$protocol answers at 1,000/s, p99 with every core busy" "$(field vip_p99_us)" us
    done <<<$'ARP 4\nNDP 6'
    answer=$(example cost </dev/null | tee >(cat >&2) | tail -n 1)
    # The rules include the optional return path. The result varies between runs, so the limit is about twice its highest usual value.
    row 'nftables rules for 10,000 addresses, loss of the connection rate' "$(field rate_loss)" % 30
    row 'a stray ACK in a ring of three nodes, CPU time against no rules' "$(field ack_ratio)" x 3
    # BGP and BFD, compared with Debian's BIRD and GoBGP.
    bench routers || failed=1
    # Failovers and outages, on sites with a real Kubernetes.
    IRONLB_IMAGES=$PWD/image/bench bench failover || failed=1
    # Layer 2 with up to ten speakers, without kubelets.
    bench speakers || failed=1
    for protocol in layer2 bgp; do
        bench changes "$protocol" || failed=1
        bench many_services "$protocol" || failed=1
    done
    # The load on the API server and the LAN. These figures have no limits; the test api_load asserts how they grow.
    for size in '10 bgp' '25 bgp' '50 bgp' '10 layer2' '25 layer2' '1 bgp --objects=999'; do
        read -ra arguments <<<"$size"
        bench many_nodes "${arguments[@]}" || failed=1
    done
else
    echo 'not root: skipping ARP answers, BGP and BFD with other routers, and failovers'
fi

printf '\n%-72s %24s  %-16s %s\n' what measured limit ''
awk -F '\t' '{ printf "%-72s %24s  %-16s %s\n", $1, $2, $3, $4 } $4 == "OVER" { over++ } END { exit over > 0 }' \
    "$IRONLB_BENCH_TABLE" || failed=1
exit "$failed"
