#!/usr/bin/env bash
# Runs tests and ends with the list of those that were skipped (src/skip.rs): list-skips.sh COMMAND [ARGUMENT…]
#
# If HSRAFT_ALLOWED_SKIPS names a file, a skip that the file does not list with a reason is a failure.
set -euo pipefail

HSRAFT_SKIPS=$(mktemp)
export HSRAFT_SKIPS
trap 'rm -f "$HSRAFT_SKIPS"' EXIT
allowed=${HSRAFT_ALLOWED_SKIPS:-}

status=0
"$@" || status=$?

# The file has each skip as it is listed here, followed by indented lines with the reason.
reason_for() {
    SKIP=$1 awk '!/^ / { found = $0 == ENVIRON["SKIP"] } found && /^ +[^ ]/' "$allowed"
}

mapfile -t skips < <(sort -u "$HSRAFT_SKIPS")
printf '\nskipped tests: %d\n' "${#skips[@]}"
for skip in "${skips[@]}"; do
    echo "$skip"
    [ -n "$allowed" ] || continue
    if ! reason_for "$skip" | grep .; then
        echo "    error: this skip is not allowed; install what is missing, or add it with a reason to $allowed"
        [ "$status" -ne 0 ] || status=1
    fi
done
exit "$status"
