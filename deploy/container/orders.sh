#!/usr/bin/env bash
# Starts the real image in any order: orders.sh [ROUNDS [SEED]]. Each round three containers with empty volumes start, and some
# are stopped or killed meanwhile; they must form one cluster of three voters. In every fifth round one then loses its volume while
# all are down, and must get back into the same cluster. Needs root, curl, podman ($ENGINE: docker) and the image hsraft ($IMAGE).
set -euo pipefail
cd "$(dirname "$0")"
engine=${ENGINE:-podman} image=${IMAGE:-hsraft}
rounds=${1:-100}
RANDOM=${2:-$$}
run=hsraft-orders-$$
names=(hs1 hs2 hs3)
containers=("${names[@]/#/$run-}")
orders=("hs1 hs2 hs3" "hs1 hs3 hs2" "hs2 hs1 hs3" "hs2 hs3 hs1" "hs3 hs1 hs2" "hs3 hs2 hs1")
# All share the network of this host, so that no feature of the kernel is needed; each has its own ports.
base=$((20000 + $$ % 60 * 15))
members="hs1=127.0.0.1:$base hs2=127.0.0.1:$((base + 5)) hs3=127.0.0.1:$((base + 10))"
work=$(mktemp -d)
"$engine" run --rm --no-healthcheck --network host "$image" secret >"$work/join.pem"
chmod 0755 "$work"
chmod 0444 "$work/join.pem"

finish() {
    "$engine" kill "${containers[@]}" >/dev/null 2>&1 || true
    "$engine" rm --force "${containers[@]}" >/dev/null
    rm -rf "$work"
}
trap finish EXIT
port_of() { echo $((base + 5 * (${1#hs} - 1))); }
create() {
    local port
    port=$(port_of "$1")
    install -d -o 10001 -g 10001 -m 0700 "$work/$1"
    "$engine" create --name "$run-$1" --network host --read-only --cap-drop all --security-opt no-new-privileges \
        --no-healthcheck --restart on-failure --volume "$work/$1:/var/lib/hsraft" --volume "$work/join.pem:/etc/hsraft/join/join.pem:ro" \
        --env HSRAFT_MEMBERS="$members" --env HSRAFT_CLUSTER_NAME="$1" --env HSRAFT_SERVER_URL=http://127.0.0.1 \
        --env HSRAFT_LISTEN_ADDR="127.0.0.1:$((port + 2))" --env HSRAFT_METRICS_LISTEN_ADDR="127.0.0.1:$((port + 3))" \
        --env HSRAFT_CLUSTER_TIMING=cautious --env HSRAFT_CLUSTER_TIMING_CHECK=warn "$image" >/dev/null
}
begin() { "$engine" start "$run-$1" >/dev/null; }
kill_all() {
    "$engine" kill "${containers[@]}" >/dev/null
    "$engine" wait "${containers[@]}" >/dev/null
}
wipe() { find "$work/$1" -mindepth 1 -delete; }
cluster_of() { [ ! -s "$work/$1/identity" ] || LC_ALL=C tr -cd 'a-z0-9_' <"$work/$1/identity" | cut -c 11-18; }
fail() {
    echo "FAILED in round $round: $*" >&2
    for name in "${names[@]}"; do
        echo "--- $name ($(cluster_of "$name"))" >&2
        "$engine" logs --tail 15 "$run-$name" >&2
    done
    exit 1
}

# Each is ready (it votes, has caught up and reads through a leader), and counts three voters.
is_one() {
    local name url seen
    for name in "${names[@]}"; do [ -s "$work/$name/identity" ] || return 1; done
    for name in "${names[@]}"; do
        url=http://127.0.0.1:$(($(port_of "$name") + 3))
        seen=$(curl --silent --fail --fail-early --noproxy '*' --max-time 5 "$url/readyz" "$url/metrics") || return 1
        [[ $seen = *$'\nhsraft_raft_voters 3\n'* ]] || return 1
    done
}
becomes_one() {
    local begun=$SECONDS
    until is_one; do
        ((SECONDS - begun < 120)) || fail "no cluster of three after 120 s, $1"
        sleep 1
    done
    [ "$(for name in "${names[@]}"; do cluster_of "$name"; done | sort -u | wc -w)" = 1 ] || fail "two clusters"
    took+=($((SECONDS - begun)))
}

took=()
for name in "${names[@]}"; do create "$name"; done
for ((round = 1; round <= rounds; round++)); do
    for name in ${orders[RANDOM % 6]}; do
        begin "$name"
        sleep "$((RANDOM % 3)).$((RANDOM % 10))"
        # Any of them, also the first while it creates the cluster; one that has not started yet starts early.
        victim=${names[RANDOM % 3]}
        case $((RANDOM % 6)) in
        0) "$engine" restart -t 0 "$run-$victim" >/dev/null ;;
        1) "$engine" restart -t 20 "$run-$victim" >/dev/null ;;
        esac
    done
    becomes_one "from nothing"
    if ((round % 5 == 0)); then
        before=$(cluster_of hs1)
        lost=${names[RANDOM % 3]}
        kill_all
        wipe "$lost"
        for name in ${orders[RANDOM % 6]}; do
            begin "$name"
            sleep "$((RANDOM % 3)).$((RANDOM % 10))"
        done
        becomes_one "after $lost lost its volume"
        [ "$(cluster_of "$lost")" = "$before" ] || fail "$lost created another cluster"
    fi
    echo "round $round: cluster $(cluster_of hs1)"
    kill_all
    for name in "${names[@]}"; do wipe "$name"; done
done
printf '%s\n' "${took[@]}" | sort -n | awk -v rounds="$rounds" '{ seconds[NR] = $1 } END {
    printf "%d rounds, each time one cluster of three voters; whole again after: median %d s, most %d s\n", rounds, seconds[int((NR + 1) / 2)], seconds[NR]
}'
