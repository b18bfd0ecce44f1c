#!/usr/bin/env bash
# Lints what is not Rust: shell scripts with shellcheck, Python with ruff and mypy, Go with vet, workflows with actionlint.
#
# ruff and mypy are installed once into the cache, in the versions of lint-requirements.txt.
set -euo pipefail
cd "$(dirname "$0")/../.."

# Scripts that are older than this check. A new script is checked without being named anywhere.
exempt=(
    deploy/ansible/tests/machines.sh
    deploy/build/{rocksdb,rustc}.sh
    deploy/container/{build,orders,rootfs,test}.sh
    deploy/kubernetes/{render,test}.sh
    deploy/package/{pack,steps}.sh
    deploy/ansible/{roles/hsraft/filter_plugins/hsraft_plan,tests/plan}.py
    deploy/grafana/{boards,pictures}.py
)
new_files() {
    find .ci .github admin chaos-tests deploy derp docs node raft state-machine -name node_modules -prune -o -name "$1" -print |
        grep -vxFf <(printf '%s\n' "${exempt[@]}")
}
mapfile -t scripts < <(new_files '*.sh')
mapfile -t python < <(new_files '*.py')
shellcheck --external-sources .ci/run chaos-tests/tailscale/unprivileged/id "${scripts[@]}"

tools=$(deploy/build/python-tools.sh lint deploy/build/lint-requirements.txt)
"$tools/bin/ruff" format --check --no-cache "${python[@]}"
"$tools/bin/ruff" check --no-cache "${python[@]}"
PYTHONPATH=$tools "$tools/bin/mypy" --strict --cache-dir "$tools/mypy-cache" chaos-tests/network
PYTHONPATH=$tools "$tools/bin/mypy" --strict --cache-dir "$tools/mypy-cache" --exclude /tests/ chaos-tests/suites
schemathesis=$(deploy/build/python-tools.sh schemathesis chaos-tests/openapi/requirements.txt)
PYTHONPATH=$tools:$schemathesis "$tools/bin/mypy" --strict --cache-dir "$schemathesis/mypy-cache" chaos-tests/openapi
for script in "${python[@]}"; do
    case $script in
    # Checked above with their modules; tests need no annotations.
    chaos-tests/network/* | chaos-tests/openapi/* | chaos-tests/suites/* | */tests/*) ;;
    *) PYTHONPATH=$tools "$tools/bin/mypy" --strict --cache-dir "$tools/mypy-cache" "$script" ;;
    esac
done

(cd chaos-tests/porcupine && go vet . && ! gofmt -l . ../tailscale/lock | grep .)

actionlint=$(deploy/build/tool.sh actionlint)
"$actionlint" .github/workflows/*.yml
