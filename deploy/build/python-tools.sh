#!/usr/bin/env bash
# Installs Python packages once into the cache, and prints their folder: python-tools.sh NAME REQUIREMENTS_FILE
set -euo pipefail
cd "$(dirname "$0")/../.."
name=$1 requirements=$2

# shellcheck source=deploy/build/common.sh
source deploy/build/common.sh
cache=$(cache_directory)

tools=$cache/python-$name-$(sha256sum "$requirements" | cut -c 1-8)
exec 9>"$cache/python-$name.lock"
flock 9
if [ ! -e "$tools/complete" ]; then
    echo "hsraft: installing $requirements once into $tools" >&2
    rm -rf "$tools"
    PIP_ROOT_USER_ACTION=ignore python3 -m pip install --quiet --target "$tools" --requirement "$requirements" >&2
    touch "$tools/complete"
fi
echo "$tools"
