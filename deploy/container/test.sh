#!/usr/bin/env bash
# Drives the start script of the image with a stub in place of hsraft: members that start in any order, with and without their
# volumes, come to one cluster. test.sh [ROUNDS [SEED]]; needs socat and openssl, and is skipped without them.
# A round takes some seconds. deploy/container/orders.sh does the same with the real image; volumes.sh tests volumes and backups.
set -euo pipefail
cd "$(dirname "$0")"
for tool in socat openssl; do
    command -v "$tool" >/dev/null || { echo "skipped: $tool is not installed"; exit 0; }
done
rounds=${1:-1}
RANDOM=${2:-$$}
orders=("hs1 hs2 hs3" "hs1 hs3 hs2" "hs2 hs1 hs3" "hs2 hs3 hs1" "hs3 hs1 hs2" "hs3 hs2 hs1")
# Each shell that a member may meet.
shells=(sh)
! busybox sh -c : 2>/dev/null || shells+=("busybox sh")

work=$(mktemp -d)
# Free ports below those that the kernel hands out.
base=$((20000 + $$ % 10 * 30))
while grep -qsE ":($(printf '%04X|' $((base + 1)) $((base + 11)) $((base + 21)) $((base + 26)))none) " /proc/net/tcp{,6}; do
    base=$((base + 30))
done
members="hs1=127.0.0.1:$base hs2=127.0.0.1:$((base + 10)) hs3=127.0.0.1:$((base + 20))"
declare -A running=()
finish() {
    for name in "${!running[@]}"; do stop "$name"; done
    rm -rf "$work"
}
trap finish EXIT
fail() {
    echo "FAILED: $*" >&2
    tail -n 20 "$work"/*.log >&2
    exit 1
}

# What the script needs of hsraft. A cluster is a file with the names of its members.
mkdir "$work/bin" "$work/clusters"
cat >"$work/bin/hsraft" <<'PROGRAM'
#!/bin/sh
set -eu
data=$HSRAFT_CLUSTER_DATA_DIR name=$HSRAFT_CLUSTER_NAME
cluster() { cat "$data/identity"; }
settle() { echo "$1" >"$data/identity.new" && mv "$data/identity.new" "$data/identity"; }
[ "$1" != --config ] || shift 2
case "$1 ${2:-}" in
configtest*) exit ;;
"member data")
    if [ -s "$data/identity" ]; then
        printf '{"state":"member","member":"%s","cluster_id":"%s"}\n' "$name" "$(cluster)"
    else
        echo '{"state":"empty","member":null,"cluster_id":null}'
    fi
    exit ;;
"backup list") echo '[]'; exit ;;
"member list") sed 's/.*/{"name":"&"}/' "$CLUSTERS/$(cluster)" | tr -d '\n' ; exit ;;
"member token") sleep 1; echo "hsr1.$(cluster).secret"; exit ;; # a slow disk
serve*) [ -s "$data/identity" ] || settle "$(tr -cd a-z </dev/urandom | head -c 8)" ;;
join*)
    id=$(echo "$HSRAFT_JOIN_TOKEN" | cut -d . -f 2)
    # A name that is taken needs --replace, and a free one must not have it.
    if grep -qx "$name" "$CLUSTERS/$id"; then [ "${3:-}" = --replace ]; else [ -z "${3:-}" ]; fi
    settle "$id" ;;
esac
grep -qsx "$name" "$CLUSTERS/$(cluster)" || echo "$name" >>"$CLUSTERS/$(cluster)"
exec sleep 1000
PROGRAM
chmod +x "$work/bin/hsraft"
printf 'server_url: http://127.0.0.1\n' >"$work/config.yaml"
./member secret >"$work/join.pem"

start() { # NAME [VARIABLE=VALUE …]
    local name=$1 shell=${shells[RANDOM % ${#shells[@]}]}
    mkdir -p "$work/$name"
    # shellcheck disable=SC2086 # "busybox sh" is two words
    env PATH="$work/bin:$PATH" CLUSTERS="$work/clusters" HSRAFT_CONFIG="$work/config.yaml" HSRAFT_JOIN_SECRET="$work/join.pem" \
        HSRAFT_MEMBERS="$members" HSRAFT_CLUSTER_NAME="$name" HSRAFT_CLUSTER_DATA_DIR="$work/$name" "${@:2}" \
        setsid $shell "$PWD/member" >>"$work/$name.log" 2>&1 &
    running[$name]=$!
}
stop() {
    # It may not have its own process group yet.
    kill -KILL -- "${running[$1]}" "-${running[$1]}" 2>/dev/null || true
    wait "${running[$1]}" 2>/dev/null || true
    unset "running[$1]"
}
ends() { # CODE TEXT COMMAND…: it refuses with this code and one line that says so
    local code=0 said
    timeout 120 "${@:3}" >"$work/said" 2>&1 &
    wait $! || code=$?
    # As the end of a container does: a listener that was just starting can miss the script's signal.
    kill -KILL -- "-$!" 2>/dev/null || true
    said=$(<"$work/said")
    [[ $code = "$1" && $said = *"$2"* && $(wc -l <<<"$said") = 1 ]] || fail "${*:3}: exit $code, $said"
}
are_one() {
    local clusters=("$work"/clusters/*)
    [ ${#clusters[@]} = 1 ] && [ "$(sort "${clusters[0]}" 2>/dev/null | xargs)" = "hs1 hs2 hs3" ] &&
        [ -s "$work/hs1/identity" ] && [ -s "$work/hs2/identity" ] && [ -s "$work/hs3/identity" ]
}
becomes_one() {
    for ((i = 0; i < 1200; i++)); do
        if are_one; then return; fi
        sleep 0.1
    done
    fail "round $round, $1: $(cd "$work/clusters" && grep -c . ./* | xargs)"
}

for ((round = 1; round <= rounds; round++)); do
    rm -rf "$work"/hs? "$work"/*.log "$work"/clusters/*
    # Any order; some are stopped in the middle, and come back.
    for name in ${orders[RANDOM % 6]}; do
        start "$name"
        sleep "0.$((RANDOM % 10))"
        if ((RANDOM % 3 == 0)); then
            stop "$name"
            sleep "0.$((RANDOM % 10))"
            start "$name"
        fi
    done
    becomes_one "from nothing"
    # One loses its volume while the others are wherever they are.
    lost=hs$((RANDOM % 3 + 1))
    for name in hs1 hs2 hs3; do stop "$name"; done
    rm -rf "${work:?}/$lost"
    for name in ${orders[RANDOM % 6]}; do
        start "$name"
        sleep "0.$((RANDOM % 10))"
    done
    becomes_one "after $lost lost its volume"
    for name in hs1 hs2 hs3; do stop "$name"; done
done

# Two that are both called hs1 do not both create a cluster, however long they wait.
rm -rf "$work"/hs? "$work"/*.log "$work"/clusters/*
start twin HSRAFT_CLUSTER_NAME=hs1 HSRAFT_MEMBERS="${members/:$base/:$((base + 25))}"
for name in hs1 hs2 hs3; do start "$name"; done
for ((i = 0; i < 1200; i++)); do [ -z "$(ls "$work/clusters")" ] || break; sleep 0.1; done
touch -d '-10 minutes' "$work"/hs?/granted
sleep 3
[ "$(find "$work/clusters" -type f | wc -l)" = 1 ] || fail "two members called hs1 created two clusters, or none"
for name in twin hs1 hs2 hs3; do stop "$name"; done

here=(env PATH="$work/bin:$PATH" CLUSTERS="$work/clusters" HSRAFT_CONFIG="$work/config.yaml" HSRAFT_CLUSTER_NAME=hs1)

# One that is alone creates no cluster, until somebody says so.
rm -rf "$work"/hs? "$work"/*.log "$work"/clusters/*
start hs1
for ((i = 0; i < 1200; i++)); do ! grep -qs 'unreachable: hs2 hs3' "$work/hs1.log" || break; sleep 0.1; done
sleep 1.5
[ -z "$(ls "$work/clusters")" ] || fail "hs1 created a cluster while the others were unreachable"
"${here[@]}" HSRAFT_CLUSTER_DATA_DIR="$work/hs1" ./member create-cluster --ignore-unreachable 2>/dev/null
for ((i = 0; i < 1200; i++)); do [ ! -s "$work/hs1/identity" ] || break; sleep 0.1; done
[ -s "$work/hs1/identity" ] || fail "hs1 created no cluster though somebody said so"
stop hs1

mkdir "$work/empty"
ends 2 "usage: member create-cluster" "${here[@]}" HSRAFT_CLUSTER_DATA_DIR="$work/empty" ./member create-cluster --now
ends 2 "hs1 creates the cluster" "${here[@]}" HSRAFT_MEMBERS="$members" HSRAFT_CLUSTER_NAME=hs2 HSRAFT_CLUSTER_DATA_DIR="$work/empty" \
    ./member create-cluster --ignore-backups
ends 14 "is not empty" "${here[@]}" HSRAFT_CLUSTER_DATA_DIR="$work/hs1" ./member create-cluster --ignore-unreachable
ends 2 "must be true or false" "${here[@]}" HSRAFT_MEMBERS=hs1 HSRAFT_CLUSTER_DATA_DIR="$work/empty" HSRAFT_RESTORE=yes ./member
ends 2 "need HSRAFT_RESTORE=true" "${here[@]}" HSRAFT_MEMBERS=hs1 HSRAFT_CLUSTER_DATA_DIR="$work/empty" HSRAFT_RESTORE_FROM=/backup ./member
ends 2 "HSRAFT_SERVER_URL=" "${here[@]}" HSRAFT_CONFIG="$work/none" HSRAFT_CLUSTER_DATA_DIR="$work/empty" ./member
ends 2 "HSRAFT_MEMBERS=" "${here[@]}" HSRAFT_CLUSTER_DATA_DIR="$work/empty" ./member
ends 2 "hs1 is not in HSRAFT_MEMBERS (a b)" "${here[@]}" HSRAFT_MEMBERS="a b" HSRAFT_CLUSTER_DATA_DIR="$work/empty" ./member
ends 16 "cannot write to /proc/hsraft" "${here[@]}" HSRAFT_MEMBERS="$members" HSRAFT_CLUSTER_DATA_DIR=/proc/hsraft ./member
echo "$rounds rounds with three members, each time one cluster"
