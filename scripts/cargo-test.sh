#!/usr/bin/env bash
# cargo-test.sh ARGUMENTS...: runs `cargo test ARGUMENTS`. Continues after a crate has failed. The last line has the total
# numbers of tests.
set -uo pipefail
log=$(mktemp)
trap 'rm -f "$log"' EXIT

runner="target.'cfg(all())'.runner = ['$(realpath "$(dirname "$0")")/time-limit.sh']"
cargo test --locked --no-fail-fast --config "$runner" "$@" 2>&1 | tee "$log"
status=${PIPESTATUS[0]}

# "test result: ok. 12 passed; 0 failed; 0 ignored; ..."
awk '/^test result: / {
        for (i = 2; i <= NF; i++) {
            if ($i ~ /^passed/) passed += $(i - 1)
            if ($i ~ /^failed/) failed += $(i - 1)
            if ($i ~ /^ignored/) ignored += $(i - 1)
        }
        lines++
     }
     END {
        printf "%d passed, %d failed, %d ignored in %d runs\n", passed, failed, ignored, lines
        if (passed == 0 || ignored > 0) exit 1
     }' "$log"
counted=$?
if ((status == 0 && counted != 0)); then
    echo 'no test ran, or a test is marked ignored: this counts as a failure' >&2
    exit 1
fi
exit "$status"
