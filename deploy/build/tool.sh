#!/usr/bin/env bash
# Installs a tool that Debian 12 does not have into the cache, once, and prints its path: tool.sh NAME
#
# conda-forge has most of them as binaries. Without micromamba, they are compiled.
set -euo pipefail
cd "$(dirname "$0")/../.."
# shellcheck source=deploy/build/common.sh
source deploy/build/common.sh

name=$1 conda_package=$1 go_package=""
case $name in
cargo-deny) version=0.19.0 ;;
cargo-hakari) version=0.9.39 conda_package="" ;;
cargo-nextest) version=0.9.132 ;;
actionlint) version=1.7.12 go_package=github.com/rhysd/actionlint/cmd/actionlint ;;
helm) version=4.2.0 conda_package=kubernetes-helm go_package=helm.sh/helm/v4/cmd/helm ;;
*) die "unknown tool $name; $0 lists the known ones" ;;
esac
cache=$(cache_directory)
prefix=$cache/$name-$version

download() {
    [ -n "$conda_package" ] && command -v micromamba >/dev/null &&
        micromamba create --yes --quiet --prefix "$prefix" --override-channels --channel conda-forge "$conda_package=$version"
}

compile() {
    rm -rf "$prefix"
    if [ -z "$go_package" ]; then
        # Without optimization it compiles in a fraction of the time, and is still fast enough.
        env -u CARGO_TARGET_DIR CARGO_PROFILE_DEV_DEBUG=false cargo install --locked --debug --root "$prefix" "$name@$version"
    else
        deploy/build/prepare.sh go=golang-go
        mkdir -p "$prefix/work"
        go=$(deploy/build/go.sh "$prefix/work")
        env -u GOROOT GOBIN="$prefix/bin" CGO_ENABLED=0 "$go" install "$go_package@v$version"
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
