#!/usr/bin/env bash
# Lints what is not Rust: shell scripts with shellcheck, Python with ruff and mypy.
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
    deploy/package/{pack,steps}.sh
)
mapfile -t scripts < <(
    find admin chaos-tests deploy derp node raft state-machine -name node_modules -prune -o -name '*.sh' -print |
        grep -vxFf <(printf '%s\n' "${exempt[@]}")
)
shellcheck --external-sources .ci/run chaos-tests/tailscale/unprivileged/id "${scripts[@]}"

tools=$(deploy/build/python-tools.sh lint deploy/build/lint-requirements.txt)
"$tools/bin/ruff" format --check --no-cache chaos-tests/network chaos-tests/openapi
"$tools/bin/ruff" check --no-cache chaos-tests/network chaos-tests/openapi
PYTHONPATH=$tools "$tools/bin/mypy" --strict --cache-dir "$tools/mypy-cache" chaos-tests/network
schemathesis=$(deploy/build/python-tools.sh schemathesis chaos-tests/openapi/requirements.txt)
PYTHONPATH=$tools:$schemathesis "$tools/bin/mypy" --strict --cache-dir "$schemathesis/mypy-cache" chaos-tests/openapi
