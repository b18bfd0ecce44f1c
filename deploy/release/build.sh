#!/usr/bin/env bash
# Builds the files of a release for this machine's architecture in dist/release/: packages, symbols and the container
# image. The checked-out commit must have the release's tag.
set -euo pipefail
cd "$(dirname "$0")/../.."
die() { echo "hsraft: $*" >&2; exit 1; }

tag=$(git describe --tags --exact-match --match 'v*' 2>/dev/null) ||
    die "this commit has no release tag; see docs/development/releasing.md, or run: make package"
[ -z "$(git status --porcelain)" ] || die "the checkout differs from $tag; commit or remove the changes"
deploy/release/notes.sh "$tag" >/dev/null
version=${tag#v}
architecture=$(dpkg --print-architecture)

program=$(deploy/build/release.sh "$architecture" dpkg-deb=dpkg rpmbuild=rpm buildah=buildah busybox=busybox \
    openssl=openssl socat=socat tini=tini update-ca-certificates=ca-certificates)
rm -rf dist/release
deploy/package/pack.sh --portable "$program" dist/release

# An archive for `docker load` needs no registry, and so also reaches hosts that cannot pull from one.
image=hsraft:$version
archive=dist/release/hsraft-image-$version-$architecture.tar
deploy/container/build.sh "dist/release/hsraft_${version}_$architecture.deb" "$image"
buildah push "$image" "docker-archive:$archive:$image"
gzip -9n "$archive"
ls dist/release
