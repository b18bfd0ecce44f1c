#!/usr/bin/env bash
# run.sh [SECONDS [TARGET...]]: fuzzes each target, or all of them, for that long (600) under libFuzzer.
# The corpus stays in the target folder for the next run. An input that fails is saved beside it; pass that file to
# the target's program to repeat the failure.
set -euo pipefail
cd "$(dirname "$0")/../.."

seconds=${1:-600}
targets=("${@:2}")
programs=${CARGO_TARGET_DIR:-target}/debug/examples
corpus=${CARGO_TARGET_DIR:-target}/fuzz

cargo build --workspace --example fuzz_seeds
all=$("$programs/fuzz_seeds" "$corpus")
[ ${#targets[@]} -gt 0 ] || mapfile -t targets <<<"$all"
RUSTC_WORKSPACE_WRAPPER=$PWD/chaos-tests/fuzz/instrument.sh \
    cargo build --workspace --features fuzz/libfuzzer "${targets[@]/#/--example=fuzz_}"

failed=()
for target in "${targets[@]}"; do
    "$programs/fuzz_$target" -max_total_time="$seconds" -seed="$(($(chaos-tests/seed.sh) % 2 ** 32))" -max_len=16384 -timeout=20 \
        -rss_limit_mb=1024 -print_final_stats=1 -artifact_prefix="$corpus/$target-" "$corpus/$target" || failed+=("$target")
done
if [ ${#failed[@]} -gt 0 ]; then
    echo "failed: ${failed[*]}; the inputs are in $corpus" >&2
    exit 1
fi
