#!/usr/bin/env bash
# Prints the changelog section of a release, after checking that the sources are of that version: notes.sh v1.2.3
set -euo pipefail
cd "$(dirname "$0")/../.."
die() { echo "hsraft: $*" >&2; exit 1; }

tag=${1:?usage: notes.sh TAG}
version=$(awk -F '"' '/^version = / { print $2; exit }' Cargo.toml)
[ "$tag" = "v$version" ] || die "the tag is $tag, but Cargo.toml has version $version; see docs/development/releasing.md"
chart=deploy/kubernetes/hsraft/Chart.yaml
grep -qxF "appVersion: \"$version\"" "$chart" || die "appVersion in $chart is not $version"

notes=$(awk -v version="$version" '/^## / { inside = $2 == version; next } inside' CHANGELOG.md)
[ -n "$notes" ] || die "CHANGELOG.md has no section \"## $version\""
printf '%s\n' "$notes"
