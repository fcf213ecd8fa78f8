#!/usr/bin/env bash
# chart.sh [--required]: lints the chart and renders it with the values of charts/ironlb/ci. Uses Helm from PATH or
# from `make lab-bin`. Without Helm it prints a message and passes; with --required it fails.
set -euo pipefail
cd "$(dirname "$0")/.."
helm=$(command -v helm || true)
if [[ -z $helm ]]; then
    for built in "${XDG_CACHE_HOME:-$HOME/.cache}"/ironlb/bin/* "${IRONLB_LAB_BIN:-}"; do
        [[ ! -x $built/helm ]] || helm=$built/helm
    done
fi
if [[ -z $helm ]]; then
    [[ ${1:-} != --required ]] || { echo 'no helm in PATH; make lab-bin downloads one' >&2 && exit 1; }
    # `make test` downloads Helm and runs this script again.
    echo '  skipped: no helm in PATH; make lab-bin downloads one'
    exit 0
fi

# Prints the lines of roles with an asterisk outside comments. A wildcard hides which permissions a role grants, and the
# next version of Kubernetes may add more.
wildcards() {
    awk '/^---/ { role = 0 }
         /^kind: *"?(Cluster)?Role"? *(#.*)?$/ { role = 1 }
         { line = $0; sub(/(^|[ \t])#.*/, "", line); if (line ~ /[*]/) { held[++count] = $0 } }
         /^---/ { count = 0 }
         role { for (i = 1; i <= count; i++) print held[i]; count = 0 }'
}
# First prove that the check finds each form of a wildcard.
for rule in 'verbs: ["*"]' '- "*"' "- '*'" '- services/*' 'nonResourceURLs: [/metrics/*]'; do
    for role in $'kind: Role\nrules:\n  '"$rule" $'rules:\n  '"$rule"$'\nkind: ClusterRole'; do
        [[ -n $(printf 'kind: Service\n---\n%s\n' "$role" | wildcards) ]] || { echo "not found: $role" >&2 && exit 1; }
    done
done
[[ -z $(printf 'kind: Role\nrules: # not *\n---\nkind: RoleBinding\na: "*"\n' | wildcards) ]] || { echo 'found a wildcard where there is none' >&2 && exit 1; }

image=image.repository=localhost/ironlb/ironlb
"$helm" lint --strict --quiet --kube-version 1.31.0 --set "$image" charts/ironlb
render() { "$helm" template ironlb charts/ironlb --namespace ironlb-system --kube-version 1.31.0 --set "$image" "$@"; }
for values in '' charts/ironlb/ci/*.yaml; do
    rendered=$(render ${values:+--values "$values"})
    roles=$(grep -cE '^kind: (Cluster)?Role$' <<<"$rendered")
    ((roles >= 4)) || { echo "only $roles roles were found" >&2 && exit 1; }
    if wildcards <<<"$rendered" | grep .; then
        echo 'a role contains a wildcard' >&2
        exit 1
    fi
    if grep -A1 'resources: .*secrets' <<<"$rendered" | grep -vE 'secrets|^--$|resourceNames: \[.+\]'; then
        echo 'a role grants Secrets without their names' >&2
        exit 1
    fi
done

# Every object has the common labels and annotations, and every pod the labels. They replace no label of a selector.
render --values charts/ironlb/ci/everything.yaml | awk '
    function check() { if (kind && found != 2 + pods) { print source " lacks common labels or annotations: " kind; bad = 1 } }
    /^---/ { check(); kind = ""; found = pods = 0 }
    /^# Source:/ { source = $3 }
    /^kind:/ { kind = $2 }
    /^  template:/ { pods = 1 }
    /^ +common-(label|annotation): "1"$/ { found++ }
    /not-ironlb/ { print source ": a common label replaces one of the chart"; bad = 1 }
    END { check(); exit bad }' >&2

everything=$(render --values charts/ironlb/ci/everything.yaml)
for text in ironlb:9.9.9@sha256:0123 '"as":4200000000' 'kind: SecurityContextConstraints'; do
    [[ $everything == *"$text"* ]] || { echo "with everything.yaml, the chart lacks $text" >&2 && exit 1; }
done
[[ $(grep -c KUBERNETES_SERVICE_HOST <<<"$everything") == "$(grep -c ' image: ' <<<"$everything")" ]] || { echo 'a container lacks extraEnv' >&2 && exit 1; }
[[ $everything != *65532* ]] || { echo 'a pod has a fixed user, which OpenShift refuses' >&2 && exit 1; }

# With this annotation, Helm passes the log of a failed hook to a function that Flux does not set. Flux's helm-controller 1.6 then
# crashes at each attempt, and it serves all releases of the cluster.
[[ $everything != *hook-output-log-policy* ]] || { echo 'a hook has hook-output-log-policy, so one invalid Eip would crash Flux' >&2 && exit 1; }

# A key without a value is null.
render --values charts/ironlb/ci/everything.yaml \
    --set speaker.metricsAddress=null,controller.metricsAddress=null,monitoring.prometheusRule.enabled=false >/dev/null

no_leader=$(render --set monitoring.prometheusRule.enabled=true | sed -n '/alert: IronlbNoLeader/,/- alert:/p')
[[ $no_leader == *'namespace: ironlb-system'* ]] || { echo 'the alert IronlbNoLeader lacks the label namespace' >&2 && exit 1; }

controller=$(render --show-only templates/controller.yaml)
[[ $controller != *emptyDir* ]] || { echo 'the controller has an emptyDir, so kubectl drain refuses to evict it' >&2 && exit 1; }

# refuses ADVICE COMMAND...: the command must fail and print the advice.
refuses() {
    local output
    if output=$("${@:2}" 2>&1) || [[ $output != *"$1"* ]]; then
        printf '%s does not fail with the advice "%s":\n%s\n' "${*:2}" "$1" "$(tail -n 5 <<<"$output")" >&2
        exit 1
    fi
}
refuses passwordSecretRef render --set bgpPeers.router.spec.conf.authPassword=secret

# renders COUNT TEXT VALUES: with these values, the chart must have this number of lines with the text.
renders() {
    [[ $(render --set "$3" | grep -cF -- "$2") == "$1" ]] || { echo "with $3, the chart does not have $1 lines with $2" >&2 && exit 1; }
}

# Only a cluster with OpenELB's CRDs and without ironlb's needs a choice of Services.
eips=--api-versions=network.kubesphere.io/v1alpha2/Eip
selects() {
    [[ $(render "${@:2}" | grep -c -- "--service-selection=$1\$") == 2 ]] || { echo "with ${*:2}, the selection is not $1" >&2 && exit 1; }
}
refuses serviceSelection=annotated render "$eips"
refuses serviceSelection=all render "${eips/v1alpha2/v1alpha1}" --set crds.apply=false
selects annotated "$eips" --set serviceSelection=annotated
selects all "$eips" --set serviceSelection=all
refuses serviceSelection=annotated render "$eips" --is-upgrade
selects all "$eips" --api-versions=ironlb.io/v1alpha1/Speaker
selects all --api-versions=network.kubesphere.io/v1alpha1,network.kubesphere.io/v1alpha1/IPPool

http=monitoring.scrapeAnnotations=true,monitoring.serviceMonitor.enabled=true
https=$http,monitoring.tls.secretName=server,monitoring.serviceMonitor.endpoint.tlsConfig.serverName=ironlb
mutual=$https,monitoring.tls.clientCaSecretName=clients
refuses 'set monitoring.tls.secretName' render --set monitoring.tls.clientCaSecretName=clients
refuses 'set monitoring.serviceMonitor.endpoint.tlsConfig' render --set "$http,monitoring.tls.secretName=server"
renders 0 metrics-tls "$http"
renders 0 scheme "$http"
renders 2 --metrics-cert-dir "$https"
renders 2 'prometheus.io/scheme: https' "$https"
renders 1 '"scheme":"https"' "$https"
renders 0 insecureSkipVerify "$https"
renders 0 client-ca "$https"
renders 2 --metrics-client-ca-file "$mutual"
renders 2 'items: [{key: ca.crt, path: client-ca.crt}]' "$mutual"
renders 4 'optional: true' "$mutual"
# Pods without metrics do not get the key.
renders 1 tls.key "$https,speaker.metricsAddress="
# `tls:` with only comments below it removes the defaults.
diff <(render --set "$http") <(render --set "$http,monitoring.tls=null")

dist=$(mktemp -d)
trap 'rm -rf "$dist"' EXIT
manifests() { KUBERNETES=$1 PATH=$(dirname "$helm"):$PATH scripts/manifests.sh "$dist" ironlb:1 "${@:2}" >/dev/null; }
refuses 'kubectl apply' manifests 1.31 --set eips.pool.spec.address=192.0.2.1

# Before 1.30 the user must accept that the policies are missing. From 1.30 on, that value changes nothing.
accept=allowMissingAdmissionPolicies=true
refuses "$accept" render --kube-version 1.29.9
refuses DenyServiceExternalIPs render --kube-version 1.29.9 --set "$accept,externalIPsPolicy.enabled=true"
diff <(render --kube-version 1.30.0) <(render --kube-version 1.30.0-eks.1 --set "$accept")

# has COUNT PATTERN FILE: the manifest must have this number of such lines.
has() {
    [[ $(grep -c "$2" "$dist/$3") == "$1" ]] || { echo "$3 does not have $1 lines with $2: $(sed -n 2p "$dist/$3")" >&2 && exit 1; }
}
manifests 1.30
has 0 matchLabelKeys ironlb.yaml
manifests ''
has 1 matchLabelKeys ironlb.yaml
has 1 'needs Kubernetes 1.31' ironlb.yaml
has "$(cat crds/*.yaml | grep -c optionalOldSelf)" optionalOldSelf ironlb.yaml
manifests v1.30.2+k3s1
has 0 'x-kubernetes-validations\|oldSelf' ironlb.yaml
has 5 '^kind: ValidatingAdmissionPolicy$' ironlb.yaml
# Kubernetes 1.30 rejects a policy with these functions.
has 0 '^[^#]*\b\(ip\|isIP\|cidr\|isCIDR\)(' ironlb.yaml
manifests 1.23 --set "$accept"
has 0 '^kind: \(ValidatingAdmissionPolicy\|CustomResourceDefinition\|Namespace\)' ironlb.yaml
has "$(cat crds/*.yaml | grep -c ' type: ')" ' type: ' ironlb-crds.yaml

# The speakers get an SELinux context only on request, and never beside the one of OpenShift.
has 0 seLinuxOptions ironlb.yaml
manifests '' --set speaker.seLinuxOptions.type=custom_t
has 1 custom_t ironlb.yaml
manifests '' --set speaker.seLinuxOptions.type=custom_t,openshift.enabled=true
has 0 custom_t ironlb.yaml

# Without an image, Helm must stop with an error that says what to do.
refuses '--set image.repository=' render --set image.repository=
for tagged in ironlb:1 localhost/ironlb:1 registry:5000/a/ironlb:1 registry/ironlb@sha256:0123; do
    refuses 'to image.tag' render --set "image.repository=$tagged"
done
render --set image.repository=registry:5000/ironlb >/dev/null

# The schema must refuse values that are misspelt or out of range.
for wrong in controler.replicas=1 'speaker.passwordSecrets={A/b}' serviceSelection=some speaker.helloMultiplier=2 image.pullPolicy=Sometimes \
    loadBalancerClass=Not/a/class controller.metricsAddress=7487 logFormat=xml image.digest=0123 eips.pool.address=192.0.2.1 \
    eips.Pool.spec.address=192.0.2.1 bgpConf.labels.a=b speaker.helloInterval={100,49ms,501ms} speaker.bootDelay={10,601s,11m} \
    speaker.announceRefresh={60,60ms,25h} speaker.announceRate=0 speaker.seLinuxOptions.label=spc_t \
    speaker.stateDirectory={,null} speaker.nftables=false logLevel={warning,all} monitoring.tls.{secretName=A/b,secret=a} \
    {loadBalancerClass,monitoring.addressMetrics,monitoring.openelbMetrics}=null; do
    if render --set "$wrong" >/dev/null 2>&1; then
        echo "the schema accepts $wrong" >&2
        exit 1
    fi
done
for level in warn DEBUG off 'info\,ironlb_k8s' ironlb_layer2=debug; do
    render --set "logLevel=$level" >/dev/null
done
