#!/bin/sh
# The readiness probe: ready.sh QUORUM. A member that is cut off from a working cluster is not ready, so that the disruption
# budget counts it. If no member has a quorum they stay ready, because clients must still be served.
set -u
since=${RUN_DIR:-/dev/shm}/hsraft-cut-off-since

ready() {
    rm -f "$since"
    exit 0
}
not_ready() {
    echo "$*"
    exit 1
}
status() { # HOST MODE: the HTTP status, or nothing
    # Not wget -T, which crashes in the BusyBox of Debian 12.
    timeout 2 wget -Y off -S -O /dev/null "http://$1:9090/readyz?mode=$2" 2>&1 | awk '$1 ~ /^HTTP/ { print $2; exit }'
}

[ "$(status 127.0.0.1 quorum)" != 200 ] || ready
[ "$(status 127.0.0.1 client)" = 200 ] || not_ready "the member serves no clients; see /readyz?mode=client"

# DNS lists the pods that Kubernetes considers ready. Without an answer the list is empty, and this pod stays ready.
others=$(timeout 3 nslookup "$(hostname -d | sed 's/-members\./-ready./')." 2>/dev/null |
    awk '/^Name:/ { getline; print $2 }' | grep -vxF "$POD_IP")
replies=$(for address in $others; do
    case $address in *:*) address="[$address]" ;; esac
    echo "status=$(status "$address" quorum)" &
done)
case $replies in *status=200*) not_ready "the member is cut off: another one has a quorum" ;; esac
[ "$(echo "$replies" | grep -cx status=)" -ge "$1" ] || ready

# Enough pods for a quorum are ready, but none replies. They may be dead, which takes up to 80 s to show in DNS. Or all are cut
# off from each other: then the first to give way must be seen by the next (DNS caches for 30 s), so that the rest stay ready.
[ -s "$since" ] || date +%s >"$since" || exit 0
[ $(($(date +%s) - $(cat "$since"))) -lt $((90 + 40 * ${HSRAFT_CLUSTER_NAME##*-})) ] ||
    not_ready "the member is cut off: a quorum of other pods is ready, and none of them replies"
