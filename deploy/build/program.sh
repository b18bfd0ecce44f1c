#!/usr/bin/env bash
# Brings a program of the development build up to date, and prints its path: program.sh hsraft|sim|bench|torture|rust-client
set -euo pipefail
cd "$(dirname "$0")/../.."

# Cargo sets these for a test that it runs. Some build scripts watch them, and would be compiled again each time.
unset OUT_DIR "${!CARGO_PKG_@}" "${!CARGO_MANIFEST_@}"

# --workspace selects the features of the tests, so nothing is compiled twice. Only what the program needs is compiled.
case $1 in
hsraft) what=(--workspace --bin hsraft) ;;
rust-client) what=(--package rust-client --features client --example rust-client --profile rust-client) ;;
*) what=(--workspace --example "$1") ;;
esac
cargo build "${what[@]}" --message-format json-render-diagnostics | sed -n 's/.*"executable":"\([^"]*\)".*/\1/p' | grep .
