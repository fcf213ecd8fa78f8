#!/usr/bin/env bash
# check.sh: tests the alerts and the dashboard without a cluster. The scenario `monitoring` tests them on a site.
set -euo pipefail
cd "$(dirname "$0")/../.."
PATH=$(scripts/programs.sh helm monitoring):$PATH
files=charts/ironlb/files
fail() { echo "$*" >&2 && exit 1; }
render() { helm template ironlb charts/ironlb --kube-version 1.31.0 --show-only templates/monitoring.yaml --set image.repository=a "$@"; }

promtool test rules tests/monitoring/alerts.yaml >&2
alerts=$(sed -n 's/^ *- alert: //p' "$files/alerts.yaml")
[[ -n $alerts ]] || fail 'no alert was found'
for alert in $alerts; do
    grep -q "alertname=\"$alert\"" tests/monitoring/alerts.yaml || fail "$alert has no test"
    grep -qx "### $alert" docs/troubleshooting.md || fail "$alert has no paragraph in docs/troubleshooting.md"
    grep -q "runbook_url: docs/troubleshooting.md#${alert,,}$" "$files/alerts.yaml" || fail "$alert has no link to its paragraph"
done

# The values change the alerts, and Prometheus accepts the result.
rules=$(render --values charts/ironlb/ci/everything.yaml | sed -n '/^  groups:/,/^---/s/^  //p')
promtool check rules <(echo "$rules") >/dev/null
[[ $(sed -n 's/^ *- alert: //p' <<<"$rules") == "$(grep -v IronlbBfdDown <<<"$alerts")" ]] || fail 'the switch of an alert has no effect'
for text in 'for: 7m' 'severity: page' 'team: network' 'eip!~"dmz[.]a|lab"' 'https://wiki.example/ironlb/troubleshooting.md#ironlbnoleader'; do
    [[ $rules == *"$text"* ]] || fail "the rules do not contain: $text"
done
if tr -d ' \n' <<<"$rules" | grep -oP "ironlb_[a-z_]++(?!\{namespace=')"; then
    fail 'these metrics are not limited to the namespace of the release'
fi
output=$(render --set monitoring.prometheusRule.enabled=true,monitoring.prometheusRule.alerts.Misspelt.enabled=false 2>&1) || true
[[ $output == *'unknown alert Misspelt'* ]] || fail 'the chart accepts a switch for an alert that does not exist'

check-dashboard <"$files/dashboard.json"
# Prove that the check finds a wrong field in each part.
for field in graphTooltip gridPos legendFormat showHeader noValue filterable; do
    if sed "s/\"$field\"/\"misspelt\"/" "$files/dashboard.json" | check-dashboard 2>/dev/null; then
        fail "check-dashboard accepts another name for $field"
    fi
done
