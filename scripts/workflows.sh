#!/usr/bin/env bash
# workflows.sh: checks the GitHub workflows with actionlint, from PATH or from `make check-programs`. Without actionlint it prints a
# message and passes, because `make check` needs no network.
set -euo pipefail
cd "$(dirname "$0")/.."
PATH=$PATH:${XDG_CACHE_HOME:-$HOME/.cache}/ironlb/bin/${KUBERNETES:-default}
if command -v actionlint >/dev/null; then
    actionlint .github/workflows/*.yaml
else
    echo '  skipped: no actionlint in PATH; make check-programs downloads one'
fi
