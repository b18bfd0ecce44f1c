#!/bin/sh
# The preStop hook: stop.sh SPAN. Waits up to SPAN until the quorum holds without this member, unless all pods are being removed.
set -u
# Kubernetes keeps no output of a hook, so it goes to the container's log.
log=${LOG:-/proc/1/fd/2}
[ -w "$log" ] || log=/dev/null
members=$(hostname -d)

# Only a definite answer counts: an outage of DNS must not end the wait.
has_no_pods() { timeout 3 nslookup "$1." 2>&1 | grep -q NXDOMAIN; }

# Returns when no pod is going to come back, and says why. Terminating pods are not ready.
until_all_are_removed() {
    last_ready=$(date +%s)
    while sleep 2; do
        if has_no_pods "$members"; then
            echo "hsraft: stopping without waiting: the Service $members was deleted"
            return
        elif ! has_no_pods "$(echo "$members" | sed 's/-members\./-ready./')"; then
            last_ready=$(date +%s)
        elif [ $(($(date +%s) - last_ready)) -ge 90 ]; then
            echo "hsraft: stopping without waiting: no pod has been ready for 90 s"
            return
        fi
    done
}

trap 'exit 0' USR1
{ until_all_are_removed && kill -USR1 $$; } >>"$log" 2>&1 &
watcher=$!
member stop "$1" >>"$log" 2>&1 &
wait $!
status=$?
kill "$watcher"
[ $status = 0 ] || echo "hsraft: member stop failed (exit $status); the pod stops anyway, which may cost the quorum" | tee -a "$log" >&2
exit $status
