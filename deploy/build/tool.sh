#!/usr/bin/env bash
# Installs a linter that Debian 12 does not have into the cache, once, and prints its path: tool.sh cargo-deny|actionlint
#
# conda-forge has both as binaries. Without micromamba, they are compiled.
set -euo pipefail
cd "$(dirname "$0")/../.."
name=$1
case $name in
cargo-deny) version=0.19.0 ;;
actionlint) version=1.7.12 ;;
*)
    echo "hsraft: unknown tool $name; choose cargo-deny or actionlint" >&2
    exit 2
    ;;
esac

writable() { mkdir -p "$1" 2>/dev/null && [ -w "$1" ]; }
cache=${HSRAFT_CACHE:-${XDG_CACHE_HOME:-${HOME:-/nowhere}/.cache}/hsraft}
writable "$cache" || cache=$PWD/target/cache
mkdir -p "$cache"
prefix=$cache/$name-$version

download() {
    command -v micromamba >/dev/null &&
        micromamba create --yes --quiet --prefix "$prefix" --override-channels --channel conda-forge "$name=$version"
}

compile() {
    rm -rf "$prefix"
    if [ "$name" = cargo-deny ]; then
        # Without optimization it compiles in a fraction of the time, and still checks in seconds.
        env -u CARGO_TARGET_DIR CARGO_PROFILE_DEV_DEBUG=false cargo install --locked --debug --root "$prefix" "cargo-deny@$version"
    else
        deploy/build/prepare.sh go=golang-go >/dev/null
        mkdir -p "$prefix/work"
        go=$(deploy/build/go.sh "$prefix/work")
        env -u GOROOT GOBIN="$prefix/bin" CGO_ENABLED=0 "$go" install "github.com/rhysd/actionlint/cmd/actionlint@v$version"
        rm -r "$prefix/work"
    fi
}

exec 9>"$cache/$name.lock"
flock 9
if [ ! -e "$prefix/complete" ]; then
    echo "hsraft: installing $name $version once into $prefix" >&2
    rm -rf "$prefix"
    download >&2 || compile >&2
    touch "$prefix/complete"
fi
echo "$prefix/bin/$name"
