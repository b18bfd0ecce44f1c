#!/usr/bin/env bash
# Installs Keycloak from Maven Central into the cache, once, and prints its folder. Maven's settings choose the mirror.
set -euo pipefail
cd "$(dirname "$0")/.."
# shellcheck source=deploy/build/common.sh
source deploy/build/common.sh

version=26.4.7
sha256=aca60ab72ae4d67adc6b8fe7fca5e08d16a6bb5e4a4f2ebb54050e3f5503fd2b
cache=$(cache_directory)
folder=$cache/keycloak-$version

exec 9>"$cache/keycloak.lock"
flock 9
deploy/build/prepare.sh java=default-jre-headless mvn=maven curl=curl >&2
if [ ! -d "$folder" ]; then
    work=$(mktemp -d "$cache/keycloak-install.XXXXXX")
    trap 'rm -rf "$work"' EXIT
    cd "$work"
    say "installing Keycloak $version once into $folder"
    mvn --batch-mode --quiet org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy -DoutputDirectory="$work" \
        -Dartifact="org.keycloak:keycloak-quarkus-dist:$version:tar.gz" >&2
    echo "$sha256 keycloak-quarkus-dist-$version.tar.gz" | sha256sum --check --quiet >&2
    tar -xf "keycloak-quarkus-dist-$version.tar.gz"
    mv "keycloak-$version" "$folder"
fi
echo "$folder"
