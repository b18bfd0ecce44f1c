#!/bin/sh
# Cargo calls rustc through this for our own crates: it adds the coverage counters of libFuzzer. Dependencies stay as
# `make test` built them, and a stable compiler is enough.
case ${CARGO_CRATE_NAME:-} in
    # Linked, but not fuzzed.
    '' | build_script_build | admin | bucket | netmap) exec "$@" -C opt-level=0 ;;
    # Large, and their parsers are small.
    server | raft) level=0 ;;
    *) level=1 ;;
esac
exec "$@" -C opt-level="$level" -C overflow-checks -C passes=sancov-module \
    -C llvm-args=-sanitizer-coverage-level=4 \
    -C llvm-args=-sanitizer-coverage-inline-8bit-counters \
    -C llvm-args=-sanitizer-coverage-pc-table \
    -C llvm-args=-sanitizer-coverage-trace-compares
