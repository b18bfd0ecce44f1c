#!/usr/bin/env bash
# Lints what is not Rust: shell scripts with shellcheck, the network scenarios with ruff and mypy.
#
# ruff and mypy are installed once into the cache, in the versions of lint-requirements.txt.
set -euo pipefail
cd "$(dirname "$0")/../.."

# Scripts that are older than this check. A new script is checked without being named anywhere.
exempt=(
    deploy/ansible/tests/machines.sh
    deploy/build/{prepare,rocksdb,rustc}.sh
    deploy/container/{build,orders,rootfs,test}.sh
    deploy/kubernetes/{render,test}.sh
    deploy/package/{build,pack,steps}.sh
)
mapfile -t scripts < <(
    find admin chaos-tests deploy derp node raft state-machine -name node_modules -prune -o -name '*.sh' -print |
        grep -vxFf <(printf '%s\n' "${exempt[@]}")
)
shellcheck .ci/run chaos-tests/tailscale/unprivileged/id "${scripts[@]}"

writable() { mkdir -p "$1" 2>/dev/null && [ -w "$1" ]; }
cache=${HSRAFT_CACHE:-${XDG_CACHE_HOME:-${HOME:-/nowhere}/.cache}/hsraft}
writable "$cache" || cache=$PWD/target/cache
mkdir -p "$cache"

requirements=deploy/build/lint-requirements.txt
tools=$cache/python-lint-$(sha256sum "$requirements" | cut -c 1-8)
exec 9>"$cache/python-lint.lock"
flock 9
if [ ! -e "$tools/complete" ]; then
    echo "hsraft: installing ruff and mypy once into $tools" >&2
    rm -rf "$tools"
    PIP_ROOT_USER_ACTION=ignore pip3 install --quiet --target "$tools" --requirement "$requirements"
    touch "$tools/complete"
fi
"$tools/bin/ruff" format --check --no-cache chaos-tests/network
"$tools/bin/ruff" check --no-cache chaos-tests/network
PYTHONPATH=$tools "$tools/bin/mypy" --strict --cache-dir "$tools/mypy-cache" chaos-tests/network
