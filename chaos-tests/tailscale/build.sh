#!/usr/bin/env bash
# Builds tailscaled and tailscale, in the version that go.mod pins, once into the cache, and prints their folder.
# `build.sh oldest` does the same for oldest/go.mod.
set -euo pipefail
cd "$(dirname "$0")/../.."
# shellcheck source=deploy/build/common.sh
source deploy/build/common.sh
cache=$(cache_directory)
repository=$PWD
cd "chaos-tests/tailscale/${1:-}"

version=$(awk '$1 == "tailscale.com" { print substr($2, 2) }' go.mod)
[ -n "$version" ] || die "$PWD/go.mod must name tailscale.com"
folder=$cache/tailscale-$version-$(cat go.mod go.sum | sha256sum | cut -c 1-8)

if [ ! -d "$folder" ]; then
    exec 9>"$cache/tailscale.lock"
    flock 9
fi
if [ ! -d "$folder" ]; then
    work=$(mktemp -d "$cache/tailscale-build.XXXXXX")
    trap 'rm -rf "$work"' EXIT
    export GOTOOLCHAIN=local GOWORK=off
    go=$("$repository/deploy/build/go.sh" "$work" go.mod)
    unset GOROOT
    say "compiling tailscaled $version once into $folder"
    # Static, so that the programs also run on the tests' bare machines; stamped, so that they report their version.
    stamps="-X tailscale.com/version.shortStamp=$version -X tailscale.com/version.longStamp=$version"
    CGO_ENABLED=0 "$go" build -mod=readonly -buildvcs=false -trimpath -ldflags "-s -w $stamps" -o "$work/bin/" tool >&2 ||
        die "tailscaled did not compile; the lines above say why"
    mv "$work/bin" "$folder"
fi
echo "$folder"
