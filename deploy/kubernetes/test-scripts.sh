#!/usr/bin/env bash
# Tests the chart's readiness probe and preStop hook. Files stand in for DNS, the members and the clock.
set -euo pipefail
cd "$(dirname "$0")/hsraft/scripts"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir "$work/bin"
export RUN_DIR=$work LOG=$work/log POD_IP=10.0.0.1 HSRAFT_CLUSTER_NAME=hsraft-1 PATH=$work/bin:$PATH

fake() { # NAME, with its text on standard input
    { echo '#!/bin/sh' && echo "cd $work" && cat; } >"$work/bin/$1"
    chmod +x "$work/bin/$1"
}
fake hostname <<<'echo hsraft-members.tailnet.svc.cluster.local'
fake date <<<'cat now'
# A minute passes at once; after ten of them the member gets its turn.
fake sleep <<'FAKE'
now=$(($(cat now) + 60))
echo $now >now
[ $now != 600 ] || echo 0 >result
FAKE
fake member <<'FAKE'
read -r status <result
exit "$status"
FAKE
# The replies are those of BusyBox.
fake nslookup <<'FAKE'
[ ! -e dns-down ] || { echo ';; connection timed out; no servers could be reached'; exit 1; }
printf 'Server:\t\t10.96.0.10\nAddress:\t10.96.0.10:53\n\n'
addresses=$(cat "${1%.tailnet.svc.cluster.local.}")
[ -n "$addresses" ] || { echo "** server can't find $1: NXDOMAIN"; exit 1; }
for address in $addresses; do printf 'Name:\t%s\nAddress: %s\n' "$1" "$address"; done
FAKE
fake wget <<'FAKE'
for url; do :; done
host=${url#http://}
status=$(cat "http-${host%:9090*}-${url#*=}" 2>/dev/null) || exit 1
echo "  HTTP/1.1 $status Text" >&2
FAKE

given() { # FILE=TEXT…
    for pair; do echo "${pair#*=}" >"$work/${pair%%=*}"; done
}
# Ends what COMMAND leaves running, as the end of a container does: it would take the next case's reply or move its clock.
# Those processes inherit descriptor 3, so the output ends only when they are gone.
contained() { # COMMAND…
    local code=0
    timeout 120 "$@" 2>&1 3>&1 &
    wait $! || code=$?
    kill -KILL -- -$! 2>/dev/null || true
    return "$code"
}
expect() { # CODE TEXT WHAT COMMAND…
    local code=0 said
    : >"$LOG"
    said=$(contained "${@:4}") || code=$?
    said+=$(<"$LOG")
    [[ $code = "$1" && $said = *"$2"* ]] || { echo "FAILED: $3: exit $code, $said" >&2; exit 1; }
}
probe() { expect "$@" sh ready.sh 2; }
hook() { expect "$@" sh stop.sh 1h; }

all="10.0.0.1 10.0.0.2 10.0.0.3"
given now=0 hsraft-members="$all" hsraft-ready="$all"
probe 1 "serves no clients" "a member that does not reply"
given http-127.0.0.1-quorum=200
probe 0 "" "a member with a quorum"
given http-127.0.0.1-quorum=404 http-127.0.0.1-client=200 http-10.0.0.2-quorum=200
probe 1 "another one has a quorum" "a member that Raft does not reach"
given http-10.0.0.2-quorum=404
probe 0 "" "no member has a quorum"
given now=1000
probe 0 "" "no member has had a quorum for long"
rm "$work/http-10.0.0.2-quorum"
probe 0 "" "the others have just fallen silent"
given now=1129
probe 0 "" "hsraft-0 gives way first"
given now=1130
probe 1 "none of them replies" "the others are silent, and stay ready"
given dns-down=
probe 0 "" "DNS is down"
rm "$work/dns-down"
given hsraft-ready="10.0.0.1 10.0.0.2" now=2000
probe 0 "" "too few others are ready"
given now=3000
probe 0 "" "too few others have been ready for long"

new_pod() { # TIME
    rm -f "$work/result"
    mkfifo "$work/result"
    given now="$1"
}
waits() { # WHAT
    new_pod 0
    hook 0 "" "$1"
    [ ! -s "$LOG" ] || { echo "FAILED: $1: $(<"$LOG")" >&2; exit 1; }
}
gives_up() { # TEXT WHAT
    new_pod 0
    hook 0 "$@"
}
waits "another pod is ready"
given hsraft-ready= dns-down=
waits "DNS is down"
rm "$work/dns-down"
gives_up "no pod has been ready" "all pods are deleted"
given hsraft-members= hsraft-ready=10.0.0.2
gives_up "was deleted" "the release is uninstalled"
given hsraft-members="$all"
new_pod 1000
echo 20 >"$work/result" &
hook 20 "member stop failed (exit 20)" "the member does not get its turn"
