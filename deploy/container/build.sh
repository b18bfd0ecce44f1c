#!/usr/bin/env bash
# Builds the image without Docker, a registry or a network: build.sh [PACKAGE [NAME]] takes the newest package of dist/ and
# calls the image hsraft. Needs buildah, busybox, openssl, socat and tini, all of them Debian's.
set -euo pipefail
cd "$(dirname "$0")/../.."
missing=()
for tool in buildah busybox openssl socat tini; do command -v "$tool" >/dev/null || missing+=("$tool"); done
[ -d /usr/share/ca-certificates/mozilla ] || missing+=(ca-certificates)
if [ ${#missing[@]} -gt 0 ]; then
    echo "hsraft: please install, as root: apt-get install ${missing[*]}" >&2
    exit 1
fi
package=${1:-$(find dist -name "hsraft_*_$(dpkg --print-architecture).deb" -printf '%T@ %p\n' 2>/dev/null | sort -rn | head -n 1 | cut -d ' ' -f 2)}
if [ ! -e "$package" ]; then
    echo "hsraft: there is no package ${package:-in dist/}; build one with: make package" >&2
    exit 1
fi
# Files of the image belong to other users than whoever builds it.
[ "$(id -u)" = 0 ] || exec buildah unshare "$0" "$package" "${2:-hsraft}"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

deploy/container/rootfs.sh "$package" "$work/image"
tar -C "$work/image" --numeric-owner -cf "$work/image.tar" .
rm -r "$work/image"
sed -n '/^FROM scratch/,$p' deploy/container/Dockerfile | sed 's|^COPY --from=build /image |ADD image.tar |' >"$work/Dockerfile"
# The format of Docker has health checks.
buildah build --format docker --tag "${2:-hsraft}" --file "$work/Dockerfile" "$work"
