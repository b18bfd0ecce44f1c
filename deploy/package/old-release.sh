#!/usr/bin/env bash
# Builds the .deb of an earlier release from the history, once, into the cache, and prints its path: old-release.sh COMMIT
# With --program before the commit, it prints the path of the unpacked program.
set -euo pipefail
cd "$(dirname "$0")/../.."
# shellcheck source=deploy/build/common.sh
source deploy/build/common.sh

[ "$1" != --program ] || { unpack=yes && shift; }
commit=$(git rev-parse --verify --quiet "$1^{commit}") || die "this clone has no commit $1; fetch it, or set OLD_DEB to a package"
package=$(cache_directory)/releases/$commit.deb
if [ ! -s "$package" ]; then
    say "building the package of $1 once into $package"
    work=$(mktemp -d)
    trap 'rm -rf "$work"' EXIT
    git clone --quiet --shared --no-checkout . "$work"
    git -C "$work" switch --quiet --detach "$commit"
    env -u CARGO_TARGET_DIR make -C "$work" package >&2
    install -D -m 644 "$work"/dist/*.deb "$package.tmp"
    mv "$package.tmp" "$package"
fi
if [ -n "${unpack:-}" ]; then
    dpkg-deb --extract "$package" "${package%.deb}"
    echo "${package%.deb}/usr/bin/hsraft"
else
    echo "$package"
fi
