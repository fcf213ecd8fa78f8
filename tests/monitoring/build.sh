#!/usr/bin/env bash
# build.sh DIRECTORY: gets the schemas of Grafana and of the Prometheus operator, once, into a new directory in DIRECTORY. Prints the name of that
# directory. scripts/programs.sh calls it with a lock held.
#
#   check-dashboard        main.go, with Grafana's Foundation SDK
#   prometheus-operator/   the CRDs ServiceMonitor and PrometheusRule
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
. "$here/../../scripts/go.sh"

operator=(github.com/prometheus-operator/prometheus-operator v0.95.2 1d6ceca448f8e4d9c75c75575137f2a5fd5f2845e5f6967d6a6e6a806bc528bc)

out=$1/monitoring-$(cat "$here"/{go.mod,go.sum,main.go,build.sh} | sha256sum | cut -c1-16)
work=$1/.new
if [[ ! -d $out ]]; then
    rm -rf "$work" && mkdir -p "$work/out/prometheus-operator"
    trap 'rm -rf "$work"' EXIT
    download_module "${operator[@]}" "$work"
    cp "$work/${operator[0]}@${operator[1]}"/example/prometheus-operator-crd/*_{servicemonitors,prometheusrules}.yaml "$work/out/prometheus-operator/"
    use_go "$here" "$work"
    echo 'programs: building check-dashboard (about a minute)' >&2
    env -C "$here" go build -trimpath -o "$work/out/check-dashboard" .
    mv -T "$work/out" "$out"
fi
printf '%s\n' "$out"
