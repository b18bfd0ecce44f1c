#!/usr/bin/env bash
# Lints and builds main.go once into the cache, and prints the program's path. Both need the toolchain of ../go.mod.
set -euo pipefail
cd "$(dirname "$0")/../../.."
# shellcheck source=deploy/build/common.sh
source deploy/build/common.sh
cache=$(cache_directory)
program=$cache/lock-check-$(cat chaos-tests/tailscale/{go.mod,lock/main.go} | sha256sum | cut -c 1-8)

if [ ! -x "$program" ]; then
    work=$(mktemp -d "$cache/lock-build.XXXXXX")
    trap 'rm -rf "$work"' EXIT
    go=$(deploy/build/go.sh "$work")
    unset GOROOT
    export GOTOOLCHAIN=local GOWORK=off CGO_ENABLED=0 GOFLAGS="-mod=readonly -buildvcs=false -trimpath"
    cd chaos-tests/tailscale/lock
    "$go" vet .
    "$go" build -o "$work/program" .
    mv "$work/program" "$program"
fi
echo "$program"
