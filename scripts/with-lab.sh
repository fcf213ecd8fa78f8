#!/usr/bin/env bash
# with-lab.sh COMMAND...: runs COMMAND with the lab's environment variables.
#
#   IRONLB_LAB_BIN   directory with Kubernetes, etcd and Helm (scripts/programs.sh)
#   IRONLB_IMAGES    directory with ironlb.tar, backend.tar, pause.tar (scripts/images.sh)
set -euo pipefail
here=$(cd "$(dirname "$0")/.." && pwd)
IRONLB_LAB_BIN=${IRONLB_LAB_BIN:-$("$here/scripts/programs.sh" kubernetes etcd helm)}
export IRONLB_LAB_BIN IRONLB_IMAGES=${IRONLB_IMAGES:-$here/image/lab}
exec "$@"
