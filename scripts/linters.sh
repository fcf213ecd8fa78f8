#!/usr/bin/env bash
# linters.sh shell|python|spelling|links|workflows: runs a standard tool on the files of the repository. If the tool is missing, the script
# says so and passes, because `make check` needs no network.
set -euo pipefail
cd "$(dirname "$0")/.."
# The versions of `make check-programs` come first, because CI uses them and other versions have other rules.
PATH=${XDG_CACHE_HOME:-$HOME/.cache}/ironlb/bin/${KUBERNETES:-default}:$PATH

need() {
    command -v "$1" >/dev/null || { echo "  skipped: no $1 in PATH; make check-programs downloads it" && exit 0; }
}

case ${1:-} in
shell)
    need shellcheck
    shellcheck .ci/run scripts/*.sh tests/*/*.sh
    ;;
python)
    need ruff
    ruff check --quiet --no-cache
    ;;
spelling)
    need typos
    typos
    ;;
links)
    need lychee
    lychee=(lychee --offline --include-fragments --no-progress)
    "${lychee[@]}" --extensions md .
    need mdbook
    site=$(mktemp -d)
    trap 'rm -rf "$site"' EXIT
    MDBOOK_LOG=warn mdbook build --dest-dir "$site"
    "${lychee[@]}" --extensions html "$site"
    ;;
workflows)
    need actionlint
    actionlint .github/workflows/*.yaml
    ;;
*) echo 'usage: linters.sh CHECK; the checks are listed at the top of this script' >&2 && exit 1 ;;
esac
