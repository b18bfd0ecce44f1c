#!/usr/bin/env bash
# Resets tailscaled's connections to a member that has stopped answering; tailscaled itself would wait for 120 seconds.
# Usage: hsraft-watchdog SERVER_URL [ADDRESS...]. The members are the DNS records of the URL, and the given addresses.
set -u
export LC_ALL=C
readonly interval=2 connect_timeout=2 resolve_every=60

if [[ ! ${1:-} =~ ^https://(\[[0-9a-fA-F:]+\]|[a-zA-Z0-9.-]+)(:([0-9]+))?/*$ ]]; then
    # A client of a plain HTTP URL that reconnects twice tries only HTTPS from then on.
    echo "usage: hsraft-watchdog https://HOST[:PORT] [ADDRESS...]" >&2
    exit 2
fi
host=$(tr -d '[]' <<<"${BASH_REMATCH[1]}") port=${BASH_REMATCH[3]:-443}
shift
command -v ss >/dev/null || { echo "ss is missing; install iproute" >&2; exit 2; }
# An address stays known: a DNS health check removes exactly the one that matters.
declare -A members=()

resolve() {
    local address
    for address in $(timeout 2 getent ahosts "$host" "$@" | cut -d ' ' -f 1); do
        [ -n "${members[$address]:-}" ] || echo "watching $address"
        members[$address]=known
    done
    [ ${#members[@]} -gt 1 ] || echo "fewer than two members are known for $host; add their addresses to the command line" >&2
}

# A refusal is an answer: members close their port on purpose, for example without a quorum.
answers() {
    local error
    # shellcheck disable=SC2016 # expanded by the inner shell
    error=$(timeout $connect_timeout bash -c ': <>"/dev/tcp/$0/$1"' "$1" "$port" 2>&1) || [[ $error = *refused* ]]
}

another_answers() {
    local address
    read -r < <(for address in "${!members[@]}"; do
        { [ "$address" != "$1" ] && answers "$address" && echo; } 2>/dev/null &
    done)
}

connections() { ss --no-header --tcp --numeric "${@:2}" state established dst "[$1]"; }

check() {
    local from to
    if [ -z "$(connections "$1")" ] || answers "$1"; then return; fi
    # Before the second attempt, which would succeed if only this host's own network had been down.
    if ! another_answers "$1" || answers "$1"; then return; fi
    connections "$1" --processes | grep -F '(("tailscaled",' | while read -r _ _ from to _; do
        if [ -n "$(ss --no-header --tcp --numeric --kill src "$from" dst "$to")" ]; then
            echo "$1 does not answer; reset the connection from $from to $to"
        else
            echo "cannot reset the connection to $to; that needs CAP_NET_ADMIN and CONFIG_INET_DIAG_DESTROY" >&2
        fi
    done
}

resolve_at=0
while sleep $interval; do
    if [ $SECONDS -ge $resolve_at ]; then
        resolve "$@"
        resolve_at=$((SECONDS + resolve_every))
    fi
    for member in "${!members[@]}"; do check "$member" & done
    wait
done
