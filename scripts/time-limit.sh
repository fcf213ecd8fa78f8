#!/usr/bin/env bash
# time-limit.sh PROGRAM ARGUMENT...: runs a test program. If the program hangs, this script names it, stops it, and fails.
# TEST_TIMEOUT changes the limit, for example to 30s or 3h. 0 means no limit.
set -euo pipefail
# The longest program needs about 25 minutes on two cores, and may first wait as long for a slot of the lab.
# The limit is below that of a job in ci.yaml, so that the log has the name.
limit=90m
# `make soak` repeats each step many times.
[[ ${IRONLB_SOAK:-} != 1 ]] || limit=8h
# Without --foreground, Ctrl-C would not reach the program.
exec timeout --foreground --verbose --kill-after=30s "${TEST_TIMEOUT:-$limit}" "$@"
