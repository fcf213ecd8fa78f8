#!/usr/bin/env bash
# manifests.sh DIRECTORY IMAGE [HELM_OPTION...]: writes DIRECTORY/ironlb.yaml for `kubectl apply -f`. IMAGE is NAME:TAG. The options, such
# as `--set` and `--values`, go to Helm and can replace IMAGE. KUBERNETES is the version of the cluster, by default 1.31 or later.
# docs/design/chart.md says why the file differs from the chart.
set -euo pipefail
cd "$(dirname "$0")/.."
directory=$1 image=$2
shift 2
[[ ${KUBERNETES:-1.31} =~ ^v?1\.([1-9][0-9]{0,2})(\..*)?$ ]] || { echo "KUBERNETES=$KUBERNETES is not a version such as 1.28" >&2 && exit 1; }
minor=${BASH_REMATCH[1]}
[[ ${image##*/} == *:?* && $image != *@* ]] || { echo "the image $image is not of the form NAME:TAG; for a digest, set the value image.digest" >&2 && exit 1; }
# programs.sh knows only the versions of the lab.
helm=$(command -v helm) || helm=$(KUBERNETES='' scripts/programs.sh helm)/helm

# The CRDs are in the file, so the hook is not needed. Helm does not manage these objects, so its labels would be false.
chart=$("$helm" template ironlb charts/ironlb --namespace ironlb-system --kube-version "1.$minor.0" \
    --values - "$@" --set crds.apply=false <<<"image: {repository: '${image%:*}', tag: '${image##*:}'}" \
    | sed -e '/^ *helm\.sh\/chart: /d' -e '/^ *app\.kubernetes\.io\/managed-by: Helm$/d')

# kubectl cannot create a CRD and its objects in one run, and `kubectl delete -f` would delete the objects.
if grep -q '^ *helm\.sh/hook: ' <<<"$chart"; then
    echo 'the values eips, bgpConf and bgpPeers need Helm: remove them, and create these objects with kubectl apply (see examples/)' >&2
    exit 1
fi

header() {
    echo '# ironlb. `make manifests` wrote this file. Install and upgrade with `kubectl apply -f`.'
    echo "# This file needs Kubernetes 1.$minor or later. For an older cluster, use Helm or \`make manifests KUBERNETES=VERSION\`."
}

documents() { awk 'FNR == 1 { print "---" } !/^#/' "$@"; }

# Removes each list `x-kubernetes-validations`. Its items have the indentation of its key.
without_cel_rules() {
    awk '/^ *x-kubernetes-validations:$/ { column = index($0, "x"); next }
         column && substr($0, 1, column) ~ /^ *-?$/ { next }
         { column = 0; print }'
}

# The objects that hold the user's data.
crds_and_namespace() {
    if ((minor >= 31)); then
        documents crds/*.yaml
    else
        documents crds/*.yaml | without_cel_rules
    fi
    cat <<END
---
apiVersion: v1
kind: Namespace
metadata:
  name: ironlb-system
  labels:
    # The speakers use the node's network.
    pod-security.kubernetes.io/enforce: privileged
END
}

mkdir -p "$directory"
if ((minor >= 30)); then
    rm -f "$directory/ironlb-crds.yaml"
    { header && crds_and_namespace && documents scripts/manifests.yaml && echo "$chart"; } >"$directory/ironlb.yaml"
    files="-f $directory/ironlb.yaml"
else
    # No policy can protect the data here. With one file, `kubectl delete -f` would delete all Eips.
    { header && crds_and_namespace; } >"$directory/ironlb-crds.yaml"
    { header && echo '# Apply ironlb-crds.yaml first.' && echo "$chart"; } >"$directory/ironlb.yaml"
    files="-f $directory/ironlb-crds.yaml -f $directory/ironlb.yaml"
fi
echo "To install $(awk '$1 == "image:" { print $2; exit }' <<<"$chart") on Kubernetes 1.$minor or later, run: kubectl apply $files"
