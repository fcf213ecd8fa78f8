#!/usr/bin/env bash
# earlier-build.sh COMMIT: builds the lab's image of ironlb from a commit or tag of this repository. Prints the directory that has
# the image `ironlb.tar`, and the commit's chart in `charts/ironlb`. A second call for the same commit builds nothing.
set -euo pipefail
cd "$(dirname "$0")/.."
commit=$(git rev-parse --verify --quiet --end-of-options "$1^{commit}") \
    || { echo "This clone has no commit or tag '$1'. If it is a shallow clone, run: git fetch --unshallow --tags" >&2 && exit 1; }
cache=${XDG_CACHE_HOME:-$HOME/.cache}/ironlb/earlier
directory=$cache/$commit

if [[ ! -f $directory/ironlb.tar ]]; then
    mkdir -p "$directory"
    # All commits share one target directory, and cargo compares only the times of the sources. So the files get the current time.
    git archive "$commit" | tar --extract --touch --directory "$directory"
    # The image must run in the lab of this clone, so this clone's scripts write it.
    cp scripts/images.sh scripts/oci-image.py "$directory/scripts/"
    CARGO_TARGET_DIR=$cache/target "$directory/scripts/images.sh" dev "$directory" ironlb >&2
fi
echo "$directory"
