#!/usr/bin/env bash
# Builds the client that go.mod pins for another platform, once into the cache, and prints its folder:
#
#     platforms.sh windows    tailscaled.exe, and the libraries that it needs under Wine 8
#     platforms.sh browser    tailscale.wasm and Go's wasm_exec.js
set -euo pipefail
cd "$(dirname "$0")/../.."
# shellcheck source=deploy/build/common.sh
source deploy/build/common.sh
cache=$(cache_directory)
repository=$PWD
cd chaos-tests/tailscale

platform=${1:-}
case $platform in
    windows) "$repository/deploy/build/prepare.sh" wine=wine objdump=binutils >&2 ;;
    browser) "$repository/deploy/build/prepare.sh" chromium=chromium >&2 ;;
    *) die "usage: platforms.sh windows|browser" ;;
esac
version=$(awk '$1 == "tailscale.com" { print substr($2, 2) }' go.mod)
folder=$cache/tailscale-$platform-$version-$(cat go.mod go.sum platforms.sh | sha256sum | cut -c 1-8)

build() {
    local stamps="-X tailscale.com/version.shortStamp=$version -X tailscale.com/version.longStamp=$version"
    CGO_ENABLED=0 "$go" build -mod=readonly -buildvcs=false -trimpath -ldflags "-s -w $stamps" "$@" >&2
}

# A library that only forwards: link NAME, with lines "FUNCTION = LIBRARY.FUNCTION" on standard input.
link() {
    { echo EXPORTS; cat; } >"$work/$1.def"
    ld -m i386pep --shared --entry 0 -o "$work/out/$1.dll" "$work/$1.def"
}

windows() {
    # Wine 8 does not know this option of UDP sockets. The change is in Go's library, not in Tailscale's code.
    local socket_code wine_library source
    socket_code=$("$go" env GOROOT)/src/net/fd_windows.go
    sed '/SIO_UDP_NETRESET/{n;s/err != nil/err != nil \&\& err != syscall.Errno(10045)/}' "$socket_code" >"$work/fd.go"
    echo "{\"Replace\": {\"$socket_code\": \"$work/fd.go\"}}" >"$work/overlay.json"
    GOOS=windows GOARCH=amd64 build -overlay "$work/overlay.json" -o "$work/out/" tailscale.com/cmd/tailscaled

    echo "ProcessPrng = advapi32.SystemFunction036" | link bcryptprimitives
    # Wine loads a copy of its own library under another name only without its marker.
    wine_library=$(echo /usr/lib/*/wine/x86_64-windows/iphlpapi.dll)
    LC_ALL=C sed 's/Wine builtin DLL/Copy of Wine DLL/' "$wine_library" >"$work/out/wineiphlp.dll"
    objdump -p "$wine_library" | sed -n '/Name Pointer\] Table/,/^$/s/^\t\[ *[0-9]*\] //p' | sort >"$work/present"
    source=$(GOOS=windows "$go" list -f '{{.Dir}}' golang.zx2c4.com/wireguard/windows/tunnel/winipcfg)
    sed -n 's/.*modiphlpapi.NewProc("\(.*\)").*/\1/p' "$source"/*.go | sort -u | comm -23 - "$work/present" >"$work/missing"
    # Wine's AddIPAddress does nothing but return "not supported".
    { sed 's/.*/& = wineiphlp.&/' "$work/present"; sed 's/$/ = wineiphlp.AddIPAddress/' "$work/missing"; } | link iphlpapi
}

browser() {
    cat >"$work/tags.go" <<'GO'
package main

import "tailscale.com/cmd/tsconnect/wasmbuild"

func main() { println(wasmbuild.Tags()) }
GO
    "$go" build -mod=readonly -o "$work/tags" "$work/tags.go" >&2
    GOOS=js GOARCH=wasm build -tags "$("$work/tags" 2>&1)" -o "$work/out/tailscale.wasm" tailscale.com/cmd/tsconnect/wasm
    cp "$("$go" env GOROOT)/lib/wasm/wasm_exec.js" "$work/out/"
}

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
    mkdir "$work/out"
    say "compiling Tailscale $version for $platform once into $folder"
    if [ "$platform" = windows ]; then windows; else browser; fi
    mv "$work/out" "$folder"
fi
echo "$folder"
