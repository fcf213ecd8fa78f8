#!/usr/bin/env bash
# build.sh DIRECTORY: builds the newest Kubernetes from source, once, into a new directory in DIRECTORY. Prints the name of that directory.
# scripts/programs.sh calls it with a lock held. Progress goes to standard error.
#
#   etcd, kube-*, kubelet                       links to one program (main.go)
#   kubectl                                     kubectl/main.go
#   containerd, containerd-shim-runc-v2, ctr    from containerd's module: this Kubernetes needs a newer one than Debian 12 has
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)

kubernetes=$(sed -n 's|^\tk8s.io/kubernetes ||p' "$here/go.mod")
containerd=v2.4.2
. "$here/../../scripts/go.sh"

root=$1
out=$root/source-$(cat "$here"/{go.mod,go.sum,main.go,kubectl/main.go,build.sh} | sha256sum | cut -c1-16)
work=$root/.new

say() { printf 'programs: %s\n' "$*" >&2; }
fail() { say "$*"; exit 1; }

# run LABEL COMMAND...: the command's output goes to a log; a line with the seconds and the packages compiled so far is
# shown every ten seconds (rewritten in place on a terminal); the log's end is shown if the command fails.
run() {
  local label=$1 log=$work/log start=$SECONDS pid
  shift
  say "$label"
  "$@" >"$log" 2>&1 &
  pid=$!
  while kill -0 "$pid" 2>/dev/null; do
    sleep 1
    if [ -t 2 ]; then
      printf '\r\033[Kprograms: %s: %d s, %d steps' "$label" $((SECONDS - start)) "$(wc -l <"$log")" >&2
    elif [ $(((SECONDS - start) % 10)) = 0 ]; then
      say "$label: $((SECONDS - start)) s, $(wc -l <"$log") steps"
    fi
  done
  [ -t 2 ] && printf '\r\033[K' >&2
  if ! wait "$pid"; then
    tail -n 25 "$log" >&2
    fail "$label failed after $((SECONDS - start)) s (a first build needs the network, and 5 GB in the cache)"
  fi
  say "$label: done in $((SECONDS - start)) s"
}

build() {
  use_go "$here" "$work"
  local stamp=k8s.io/component-base/version minor=${kubernetes#v1.} part
  # The stamp: without it Helm and kubectl see a server v0.0.0.
  run "Kubernetes $kubernetes and etcd (about 8 minutes the first time, on 2 cores)" \
    env -C "$here" go build -v -trimpath -o "$work/bin/" -ldflags "-s -w -X $stamp.gitVersion=$kubernetes -X $stamp.gitMajor=1 -X $stamp.gitMinor=${minor%%.*}" . ./kubectl
  for part in etcd kube-apiserver kube-controller-manager kube-scheduler kube-proxy kubelet; do
    ln -s controlplane "$work/bin/$part"
  done
  local module=github.com/containerd/containerd/v2/cmd
  run "containerd $containerd (about 2 minutes the first time)" \
    env GOBIN="$work/bin" go install -v -trimpath -ldflags '-s -w' \
    "$module/containerd@$containerd" "$module/containerd-shim-runc-v2@$containerd" "$module/ctr@$containerd"
}

if [ ! -d "$out" ]; then
  rm -rf "$work" && mkdir -p "$work/bin"
  trap 'rm -rf "$work"' EXIT
  build
  mv -T "$work/bin" "$out"
fi
printf '%s\n' "$out"
