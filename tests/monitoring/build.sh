#!/usr/bin/env bash
# build.sh DIRECTORY: gets the schemas of Grafana and of the Prometheus operator, once, into a new directory in DIRECTORY. Prints the name of that
# directory. scripts/programs.sh calls it with a lock held.
#
#   check-dashboard        main.go, with Grafana's Foundation SDK
#   prometheus-operator/   the CRDs ServiceMonitor and PrometheusRule
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
. "$here/../../scripts/go.sh"

operator=(github.com/prometheus-operator/prometheus-operator v0.96.0 cc9f8fc653d1931d8187853e3a8c3f9628a765c1f69f2d2472d2128b91e5c46c)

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
