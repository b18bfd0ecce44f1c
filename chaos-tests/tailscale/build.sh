#!/usr/bin/env bash
# Builds tailscaled and tailscale, in the version that go.mod pins, once into the cache, and prints their folder.
#
# Needs any Go from 1.19 on, which is Debian 12's. If it is not the toolchain that go.mod names, it only downloads that
# one, as a Go module like all the others: GOPROXY decides from where.
set -euo pipefail
cd "$(dirname "$0")"

say() { printf 'hsraft: %s\n' "$*" >&2; }
die() { say "$*"; exit 1; }

writable() { mkdir -p "$1" 2>/dev/null && [ -w "$1" ]; }
cache=${HSRAFT_CACHE:-${XDG_CACHE_HOME:-${HOME:-/nowhere}/.cache}/hsraft}
writable "$cache" || cache=$(cd ../.. && pwd)/target/cache
writable "$cache" || die "no folder to build tailscaled in; set HSRAFT_CACHE to one that can be written"

version=$(awk '$1 == "tailscale.com" { print substr($2, 2) }' go.mod)
toolchain=$(awk '$1 == "toolchain" { print $2 }' go.mod)
if [ -z "$version" ] || [ -z "$toolchain" ]; then
    die "$PWD/go.mod must name tailscale.com and a toolchain"
fi
folder=$cache/tailscale-$version-$(cat go.mod go.sum | sha256sum | cut -c 1-8)

# Sets `go` to the pinned toolchain. An old Go cannot read go.mod, so it is run outside this folder.
find_toolchain() {
    command -v go >/dev/null || die "cannot build tailscaled: Go is missing; install it (Debian: golang-go)"
    go=go
    [ "$(cd "$work" && go env GOVERSION)" != "$toolchain" ] || return 0
    local module answer
    module=golang.org/toolchain@v0.0.1-$toolchain.$(cd "$work" && go env GOHOSTOS GOHOSTARCH | paste -s -d -)
    say "downloading $toolchain"
    answer=$(cd "$work" && go mod download -json "$module") ||
        die "cannot download $toolchain; set GOPROXY to a proxy that this machine reaches, or install that version: $answer"
    # Files of a module are read-only and not executable.
    cp -R "$(sed -n 's/^[[:space:]]*"Dir": "\(.*\)",$/\1/p' <<<"$answer")" "$work/go"
    chmod -R u+w "$work/go"
    chmod -R u+x "$work/go/bin" "$work/go/pkg/tool"
    # A module cannot contain other modules, so their go.mod files have another name.
    find "$work/go" -name _go.mod -exec sh -c 'mv "$1" "${1%_go.mod}go.mod"' sh {} \;
    go=$work/go/bin/go
    unset GOROOT
}

if [ ! -d "$folder" ]; then
    exec 9>"$cache/tailscale.lock"
    flock 9
fi
if [ ! -d "$folder" ]; then
    work=$(mktemp -d "$cache/tailscale-build.XXXXXX")
    trap 'rm -rf "$work"' EXIT
    export GOTOOLCHAIN=local GOWORK=off
    find_toolchain
    say "compiling tailscaled $version once into $folder"
    # Static, so that the programs also run on the tests' bare machines; stamped, so that they report their version.
    stamps="-X tailscale.com/version.shortStamp=$version -X tailscale.com/version.longStamp=$version"
    CGO_ENABLED=0 "$go" build -mod=readonly -buildvcs=false -trimpath -ldflags "-s -w $stamps" -o "$work/bin/" tool >&2 ||
        die "tailscaled did not compile; the lines above say why"
    mv "$work/bin" "$folder"
fi
echo "$folder"
