#!/usr/bin/env bash
# Prints the path of the Go toolchain that a go.mod pins, by default that of chaos-tests/tailscale: go.sh WORK_DIRECTORY [FILE]
#
# Needs any Go from 1.19 on, which is Debian 12's. If that is another version, it only downloads the pinned one into the
# work directory, as a Go module: GOPROXY decides from where.
set -euo pipefail
die() { echo "hsraft: $*" >&2; exit 1; }

file=${2:-$(dirname "$0")/../../chaos-tests/tailscale/go.mod}
toolchain=$(awk '$1 == "toolchain" { print $2 }' "$file")
[ -n "$toolchain" ] || die "$file must name a toolchain"
command -v go >/dev/null || die "Go is missing; install it (Debian: golang-go)"

# An old Go cannot read that go.mod, so it runs elsewhere.
cd "$1"
export GOTOOLCHAIN=local GOWORK=off
if [ "$(go env GOVERSION)" = "$toolchain" ]; then
    command -v go
    exit
fi
module=golang.org/toolchain@v0.0.1-$toolchain.$(go env GOHOSTOS GOHOSTARCH | paste -s -d -)
echo "hsraft: downloading $toolchain" >&2
answer=$(go mod download -json "$module") ||
    die "cannot download $toolchain; set GOPROXY to a proxy that this machine reaches, or install that version: $answer"
# Files of a module are read-only and not executable.
cp -R "$(sed -n 's/^[[:space:]]*"Dir": "\(.*\)",$/\1/p' <<<"$answer")" go
chmod -R u+w go
chmod -R u+x go/bin go/pkg/tool
# A module cannot contain other modules, so their go.mod files have another name.
find go -name _go.mod -exec sh -c 'mv "$1" "${1%_go.mod}go.mod"' sh {} \;
echo "$PWD/go/bin/go"
