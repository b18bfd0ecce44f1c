#!/usr/bin/env bash
# Runs the image's entry point with the real program ($HSRAFT_BIN) as a pod does: as user 10001, in its own process namespace,
# on an ext4 volume as fsGroup leaves it. Covers the stop hook, a replaced volume, recovery, restore, and unusable volumes.
# Needs root, loop devices, mkfs.ext4, ip, socat and openssl, and is skipped without them.
set -euo pipefail
PATH=$PATH:/usr/sbin:/sbin
program=$(realpath "${HSRAFT_BIN:?set HSRAFT_BIN to the program}")
script=$(realpath "$0")

if [ "${1:-}" != --inside ]; then
    for tool in unshare nsenter setpriv mkfs.ext4 ip socat openssl; do
        command -v "$tool" >/dev/null || { echo "skipped: $tool is not installed"; exit 0; }
    done
    work=$(mktemp -d)
    trap 'rm -rf "$work"' EXIT
    # No process, port, mount or loop device outlives these namespaces.
    isolated=(unshare --mount --net --pid --fork --mount-proc --kill-child)
    truncate -s 8M "$work/probe"
    mkfs.ext4 -q "$work/probe"
    "${isolated[@]}" mount -o loop "$work/probe" "$work" 2>/dev/null || { echo "skipped: needs root and loop devices"; exit 0; }
    "${isolated[@]}" "$script" --inside "$work"
    exit
fi

work=$2
cd "$work"
chmod 0755 .
ip link set lo up
mkdir bin
cp "$(dirname "$script")"/{member,backups.sh,commands.sh} bin/
touch bin/hsraft
mount --bind "$program" bin/hsraft
install -d -o 10001 backup
bin/member secret >join.pem
cat >config.yaml <<CONFIG
server_url: http://127.0.0.1
dns: {base_domain: tailnet.internal}
cluster: {timing: cautious, timing_check: warn, backup_dir: $work/backup, disk_low_mib: 8, disk_reserve_mib: 1}
CONFIG
chmod -R a+rX bin join.pem config.yaml

members="hs1=127.0.0.1:7010 hs2=127.0.0.1:7020 hs3=127.0.0.1:7030"
declare -A running=()
fail() {
    echo "FAILED: $*" >&2
    tail -n 15 ./*.log >&2
    exit 1
}
eventually() { # COMMAND…
    local deadline=$((SECONDS + 180))
    until "$@"; do
        ((SECONDS < deadline)) || fail "never: $*"
        sleep 0.2
    done
}

new_volume() { # NAME
    ! mountpoint -q "$1" || umount "$1"
    rm -f "$1.img"
    mkdir -p "$1"
    truncate -s 400M "$1.img"
    mkfs.ext4 -q -m 0 "$1.img"
    mount -o loop "$1.img" "$1"
    chown 0:10001 "$1"
    chmod 2775 "$1"
}
# Sets pod to the command prefix that gives a process the user and the variables of this member.
as_pod() { # NAME
    local port=$((7000 + 10 * ${1#hs}))
    pod=(setpriv --reuid 10001 --regid 10001 --clear-groups --no-new-privs env -i PATH="$work/bin:$PATH"
        HSRAFT_CONFIG="$work/config.yaml" HSRAFT_JOIN_SECRET="$work/join.pem" HSRAFT_RESTORE_KEY_FILE="$work/key"
        HSRAFT_MEMBERS="$members" HSRAFT_CLUSTER_NAME="$1" HSRAFT_CLUSTER_DATA_DIR="$work/$1" HSRAFT_UNIX_SOCKET="$work/$1/hsraft.sock"
        HSRAFT_LISTEN_ADDR="127.0.0.1:$((port + 2))" HSRAFT_METRICS_LISTEN_ADDR="127.0.0.1:$((port + 3))")
}
start() { # NAME [VARIABLE=VALUE …]
    as_pod "$1"
    : >"$1.log"
    unshare --pid --fork "${pod[@]}" "${@:2}" member >>"$1.log" 2>&1 &
    running[$1]=$!
    eventually init_of "$1" >/dev/null
}
init_of() { grep -o '[0-9]*' "/proc/${running[$1]}/task/${running[$1]}/children"; }
ended() {
    wait "${running[$1]}" || true
    unset "running[$1]"
}
stop() { # NAME…
    for name; do
        kill -KILL "$(init_of "$name")"
        ended "$name"
    done
}
lose() { # NAME…
    stop "$@"
    for name; do new_volume "$name"; done
}
in_pod() { # NAME COMMAND…
    as_pod "$1"
    nsenter --pid --target "$(init_of "$1")" "${pod[@]}" "${@:2}"
}
hsraft() { in_pod "$1" hsraft --config "$work/config.yaml" "${@:2}"; }
logs() { grep -qF -e "$2" "$1.log"; }
prints() { [[ $("${@:2}" 2>&1) = *"$1"* ]]; }
exits() { # CODE TEXT COMMAND…
    local code=0 said
    said=$("${@:3}" 2>&1) || code=$?
    [[ $code = "$1" && $said = *"$2"* ]] || fail "${*:3}: exit $code, $said"
}
cluster_of() { bin/hsraft member data status --data-dir "$1" --output json-line | sed -n 's/.*"cluster_id":"\([^"]*\)".*/\1/p'; }
has_no_cluster() { prints '"state":"empty"' bin/hsraft member data status --data-dir "$1" --output json-line || fail "$1 is not empty"; }
is_whole() {
    local name
    for name in hs1 hs2 hs3; do prints '"can_lose":1' hsraft "$name" status --output json-line || return 1; done
    ! prints '"draining":true' hsraft hs1 member list --output json-line
}
is_backed_up() { prints "$(cluster_of hs1)" bin/hsraft backup list "$work/backup" --output json-line; }
# The entry point ends with this code and text, and leaves the files of the volume as they were.
refuses() { # CODE TEXT NAME [VARIABLE=VALUE …]
    local before
    before=$(find "$3" -type f ! -name volume-id -printf '%p %s %T@\n' | sort)
    as_pod "$3"
    exits "$1" "$2" timeout -s KILL 180 unshare --pid --fork --kill-child "${pod[@]}" "${@:4}" member
    [ "$(find "$3" -type f ! -name volume-id -printf '%p %s %T@\n' | sort)" = "$before" ] || fail "the volume of $3 was changed: $2"
}
passed() { echo "$SECONDS s: $*"; }

for name in hs1 hs2 hs3; do
    new_volume "$name"
    start "$name"
done
eventually is_whole
hsraft hs1 users create alice >/dev/null
hsraft hs1 key recovery create --force 2>/dev/null | grep -o 'hsrk1-[A-Za-z0-9-]*' | head -n 1 >saved-key
first=$(cluster_of hs1)
passed "three empty volumes become one cluster"

lose hs3
eventually prints '"can_lose":0' hsraft hs2 status --output json-line
exits 20 "would lose the quorum" in_pod hs2 member stop 1s
in_pod hs2 member stop 3m >hook.log 2>&1 &
hook=$!
eventually logs hook "waiting: hs3 does not reply"
hsraft hs2 users create bob >/dev/null
kill -0 "$hook" || fail "the hook did not wait for hs3"
start hs3
wait "$hook" || fail "the hook failed although hs3 came back"
logs hook "hs2 may be stopped: it is drained" || fail "the hook did not drain hs2"
logs hs3 "replacing the former hs3" || fail "hs3 did not replace itself"
exits 20 "another hsraft member restart is running" in_pod hs2 member stop 1s
stop hs2
start hs2
eventually is_whole
passed "the hook waits for a member that replaces its volume, and keeps its turn"

lose hs2 hs3
exits 0 "not part of a quorum" in_pod hs1 member stop 3m
# The container can end before the command does.
in_pod hs1 member pause 2>/dev/null || [ -e hs1/entrypoint-paused ] || fail "hs1 was not paused"
ended hs1
start hs1
eventually logs hs1 "hs1 is paused"
exits 0 "not running" in_pod hs1 member stop
last=$(hsraft hs1 cluster recover plan --survivor "$work/hs1" | sed -n 's/.*--expect-last-log \([0-9]*\).*/\1/p')
exits 0 "" hsraft hs1 cluster recover --force-new-cluster --data-dir "$work/hs1" --expect-last-log "$last" --acknowledge-data-loss
in_pod hs1 member resume
start hs2
start hs3
eventually is_whole
prints bob hsraft hs3 users list || fail "the recovery lost a user"
recovered=$(cluster_of hs1)
[ "$recovered" != "$first" ] || fail "the recovery kept the cluster's id"
passed "a survivor stops without waiting, is paused and recovered, and the others join it"

eventually is_backed_up
lose hs1 hs2 hs3
for name in hs1 hs2 hs3; do start "$name"; done
eventually logs hs1 "the backup location holds cluster $recovered"
stop hs1
start hs1 HSRAFT_RESTORE=true HSRAFT_RESTORE_FROM="$work/backup/$first"
eventually logs hs1 "waiting for the recovery key"
install -m 0444 saved-key key
eventually logs hs1 "HSRAFT_RESTORE_REPLACES to $recovered"
stop hs1
has_no_cluster hs1
start hs1 HSRAFT_RESTORE=true
eventually is_whole
prints bob hsraft hs3 users list || fail "the restore lost a user"
! grep -qFf saved-key ./*.log || fail "the recovery key is in a log"
restored=$(cluster_of hs1)
rm key
lose hs1
start hs1 HSRAFT_RESTORE=true
eventually prints "\"cluster_id\":\"$restored\"" bin/hsraft member data status --data-dir hs1 --output json-line
stop hs1 hs2 hs3
passed "lost volumes are restored instead of replaced by a new cluster, and only once"

refuses 14 "belongs to member hs3 of cluster $restored" hs3 HSRAFT_CLUSTER_NAME=hs2
rm hs3/identity
refuses 14 "foreign volume" hs3
members=hs1=127.0.0.1:7010
new_volume hs1
mount -o remount,ro hs1
refuses 16 "Read-only file system" hs1
mount -o remount,rw hs1
# fallocate leaves a few blocks.
fallocate -l 400M hs1/filler 2>/dev/null || true
cat /dev/zero >hs1/rest 2>/dev/null || true
refuses 16 "0 MiB are free" hs1
passed "foreign, read-only and full volumes are named and left alone"

new_volume hs1
install -d -m 0700 unreadable
start hs1 HSRAFT_CLUSTER_BACKUP_DIR="$work/unreadable"
eventually logs hs1 "the backup location cannot be read"
stop hs1
start hs1 HSRAFT_CLUSTER_BACKUP_DIR="$work/backup/misspelled" HSRAFT_RESTORE=true
eventually logs hs1 "nothing to restore"
stop hs1
start hs1
eventually logs hs1 "the backup location holds cluster"
has_no_cluster hs1
in_pod hs1 member create-cluster --ignore-backups 2>/dev/null
eventually prints '"can_lose":0' hsraft hs1 status --output json-line
[ ! -e hs1/entrypoint-ignore-backups ] || fail "the request for a new cluster outlived it"
eventually is_backed_up
lose hs1
install -m 0444 saved-key key
refuses 41 "the key does not decrypt the newest backup" hs1 HSRAFT_RESTORE=true
start hs1 HSRAFT_RESTORE=true HSRAFT_RESTORE_FROM="$work/backup/$recovered"
eventually logs hs1 "HSRAFT_RESTORE_REPLACES to "
stop hs1
start hs1 HSRAFT_RESTORE=true HSRAFT_RESTORE_FROM="$work/backup/$recovered" \
    HSRAFT_RESTORE_REPLACES="$(sed -n 's/.*HSRAFT_RESTORE_REPLACES to \([a-z0-9]*\).*/\1/p' hs1.log)"
eventually prints bob hsraft hs1 users list
lose hs1
sed -i "s|backup_dir: [^,]*, ||" config.yaml
start hs1
eventually prints '"can_lose":0' hsraft hs1 status --output json-line
passed "a backup location that is unreadable, empty or holds another cluster is named"
