#!/usr/bin/env bash
# fuzz.sh SECONDS [TARGET...]: runs each fuzz target for SECONDS. Inputs that cause a crash go to fuzz/artifacts, and
# the run fails. Each target contains libFuzzer, and the stable compiler adds the coverage counters. So no other
# toolchain is needed.
set -euo pipefail
cd "$(dirname "$0")/../fuzz"
seconds=$1
shift
host=$(rustc -vV | sed -n 's/^host: //p')
# LLVM's SanitizerCoverage. One codegen unit, so that each part of the code is counted once. Build scripts must not have the
# counters, so `cargo build` gets an explicit --target.
flags='-Cpasses=sancov-module -Cllvm-args=-sanitizer-coverage-level=4 -Cllvm-args=-sanitizer-coverage-inline-8bit-counters'
flags+=' -Cllvm-args=-sanitizer-coverage-pc-table -Cllvm-args=-sanitizer-coverage-trace-compares -Ccodegen-units=1 --cfg fuzzing'
export CARGO_TARGET_DIR=${IRONLB_FUZZ_TARGET_DIR:-$PWD/target}
CARGO_BUILD_RUSTFLAGS=$flags cargo build --quiet --locked --release --target "$host" --bins
# shellcheck disable=SC2046 # One argument for each name.
if (($# == 0)); then set -- $(sed -n 's/^name = "\([a-z0-9]*_[a-z]*\)"$/\1/p' Cargo.toml); fi
for target; do
    mkdir -p "artifacts/$target" "corpus/$target"
    echo "$target: $seconds s"
    "$CARGO_TARGET_DIR/$host/release/$target" -max_total_time="$seconds" -max_len=4096 -timeout=10 -rss_limit_mb=1024 -print_final_stats=1 \
        -artifact_prefix="artifacts/$target/" "corpus/$target" 2> >(tail -n 12 >&2)
done
