#!/usr/bin/env bash
# Prints the first seed of the randomized tests: HSRAFT_TEST_SEED, or the first 32 bits of the commit's hash, or 1 without Git.
set -euo pipefail

if [ -z "${HSRAFT_TEST_SEED:-}" ]; then
    hash=$(git -C "$(dirname "$0")" rev-parse --verify --quiet HEAD 2>/dev/null) || hash=1
    echo $((16#${hash:0:8}))
elif [[ $HSRAFT_TEST_SEED =~ ^[0-9]{1,15}$ ]]; then
    echo $((10#$HSRAFT_TEST_SEED))
else
    echo "HSRAFT_TEST_SEED must be a number of at most 15 digits; correct it, or unset it" >&2
    exit 2
fi
