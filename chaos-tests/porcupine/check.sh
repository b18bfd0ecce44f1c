#!/usr/bin/env bash
# Prints for each set in a history whether its operations are linearizable: check.sh /ABSOLUTE/PATH/HISTORY.json
set -euo pipefail
cd "$(dirname "$0")"
GOTOOLCHAIN=local GOWORK=off CGO_ENABLED=0 exec go run -mod=readonly -buildvcs=false . "$1"
