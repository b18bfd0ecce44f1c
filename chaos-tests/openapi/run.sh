#!/usr/bin/env bash
# Compares a running cluster with its OpenAPI document: run.sh HSRAFT [OPTION OF SCHEMATHESIS…]
#
# Generated requests create webhooks with arbitrary URLs, so everything runs in a network namespace that leads nowhere.
set -euo pipefail
program=$(realpath "$1")
cd "$(dirname "$0")"

PYTHONPATH=$(../../deploy/build/python-tools.sh schemathesis "$PWD/requirements.txt")
export PYTHONPATH PYTHONDONTWRITEBYTECODE=1
exec ../tailscale/isolate.sh python3 check.py "$program" "${@:2}"
