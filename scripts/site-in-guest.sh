#!/usr/bin/env bash
# site-in-guest.sh LAB: starts a site with one node, and checks that one address answers. LAB is the path of the program
# `lab`. `make test-kernel SITE=1` runs this script in the guest of guest.sh, which has systemd and cgroup v2.
set -euo pipefail
lab=$1

uname -srv
grep '^cgroup2 /sys/fs/cgroup .*nsdelegate' /proc/mounts
"$lab" up --nodes 1 --keep
trap '"$lab" kubectl get pods,services,events --all-namespaces' ERR

"$lab" helm install ironlb "$PWD/charts/ironlb" --namespace ironlb-system --create-namespace --wait --timeout 20m \
    --set image.repository=localhost/ironlb/ironlb,controller.replicas=1,speaker.helloInterval=500ms,speaker.helloMultiplier=20
sed 's|image: .*|image: localhost/ironlb/backend:1|; s/replicas: 2/replicas: 1/' examples/web.yaml >/tmp/web.yaml
"$lab" kubectl apply -f /tmp/web.yaml -f "$PWD/examples/layer2/eip.yaml" -f "$PWD/examples/layer2/service-fixed-address.yaml"

# systemd writes the settings of its control groups again. The site must keep its own.
systemctl daemon-reload
"$lab" exec c1 curl --silent --show-error --fail --max-time 10 --retry 60 --retry-delay 10 --retry-all-errors http://192.168.0.100/
"$lab" exec n1 grep --with-filename 'cpu.* memory.* pids' /sys/fs/cgroup/cgroup.subtree_control

trap - ERR
"$lab" down
if compgen -G '/sys/fs/cgroup/ironlb*'; then
    echo 'these control groups remain after the site' >&2
    exit 1
fi
echo 'cgroup v2: the site started, its address answered, and no control group remains'
