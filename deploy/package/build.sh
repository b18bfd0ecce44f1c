#!/usr/bin/env bash
# Builds the released program and writes its packages into dist/: build.sh [amd64|arm64].
set -euo pipefail
cd "$(dirname "$0")/../.."
# shellcheck source=deploy/package/architecture.sh
source deploy/package/architecture.sh
set_architecture "${1:-$(uname -m)}"

tools=(dpkg-deb=dpkg rpmbuild=rpm)
if [ "$machine" != "$(uname -m)" ]; then
    # pack.sh strips the program, and runs it for its manual.
    tools+=("$machine-linux-gnu-objcopy=binutils-${machine/_/-}-linux-gnu" "qemu-$machine=qemu-user"
        "/usr/$machine-linux-gnu$loader=libc6-$debian-cross")
fi
program=$(deploy/build/release.sh "$debian" "${tools[@]}")
deploy/package/pack.sh --portable "$program" dist
