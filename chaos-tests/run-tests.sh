#!/usr/bin/env bash
# Runs tiers of tests, and stops after one that fails: run-tests.sh quick [slow]
set -euo pipefail
cd "$(dirname "$0")/.."
# shellcheck source=deploy/build/common.sh
source deploy/build/common.sh

# Members and machines leave the process group of their test, so they would survive one that is killed. This variable
# identifies them. Its name must not start with HSRAFT_: `hsraft lab` does not pass such variables to its members.
marker=TEST_RUN_ID=$$-$RANDOM$RANDOM
leftovers() { grep -lsxzF "$marker" /proc/[0-9]*/environ | cut -d / -f 3 || true; }
stop_leftovers() {
    local signal processes
    for signal in TERM KILL; do
        mapfile -t processes < <(leftovers)
        [ ${#processes[@]} -gt 0 ] || return 0
        say "sending SIG$signal to processes that tests left running: ${processes[*]}"
        kill -s "$signal" "${processes[@]}" 2>/dev/null || true
        for _ in {1..100}; do
            [ -n "$(leftovers)" ] || return 0
            sleep 0.1
        done
    done
}
# Tests that run together reserve gigabytes, and /tmp may be in memory. Some of them start processes as other users.
scratch=$(mktemp -d "${TMPDIR:-/var/tmp}/hsraft.XXXX")
chmod 1777 "$scratch"
trap 'stop_leftovers; rm -rf --one-file-system "$scratch"' EXIT

if cargo fmt --version >/dev/null 2>&1; then
    cargo fmt --all --check
else
    echo "formatting: rustfmt is not installed" >>"${HSRAFT_SKIPS:-/dev/stderr}"
fi
nextest=$(deploy/build/tool.sh cargo-nextest)

cargo build --workspace --tests --bin hsraft --example sim
HSRAFT_BIN=$(deploy/build/program.sh hsraft)
HSRAFT_TEST_SIM=$(deploy/build/program.sh sim)
export HSRAFT_BIN HSRAFT_TEST_SIM

# A test would install these itself, but at the expense of its time limit and of the tests beside it.
prepare_slow_tier() {
    HSRAFT_TEST_RUST_CLIENT=$(deploy/build/program.sh rust-client)
    export HSRAFT_TEST_RUST_CLIENT
    [ -n "${TAILSCALED:-}" ] || chaos-tests/tailscale/build.sh
    chaos-tests/tailscale/build.sh oldest
    chaos-tests/tailscale/lock/build.sh
    chaos-tests/porcupine/check.sh /dev/stdin <<<"[]"
    deploy/build/tool.sh helm
    deploy/build/python-tools.sh schemathesis chaos-tests/openapi/requirements.txt
    deploy/build/python-tools.sh kubernetes deploy/build/kubernetes-requirements.txt
}

# Each test is in exactly one tier.
quick='not (binary_id(chaos-tests::*) or binary_id(node::process) or binary_id(policy::oracle) or test(an_unedited_file_changes_nothing) or test(impact_why_and_the_maps))
    or binary_id(chaos-tests::manual)
    or (binary_id(chaos-tests::house) and not test(/^(operators::the_|packages::|alerts::promtool)/))
    or test(/^(first_seeds|console_unit_tests|console_dist)/)'

for tier; do
    selection=$quick
    if [ "$tier" = slow ]; then
        prepare_slow_tier >/dev/null
        selection="not ($quick)"
    fi
    env "$marker" TMPDIR="$scratch" "$nextest" nextest run --workspace --tests --profile "$tier" --filterset "$selection"
done
