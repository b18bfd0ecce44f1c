#!/usr/bin/env bash
# The roles against real machines with systemd and SSH, by the real ansible-playbook:
#   deploy/ansible/tests/machines.sh target/debug/hsraft
#
# Nothing is founded while a machine is missing; three bare machines become a cluster; a second run changes nothing; a fourth
# comes in while another is away; a dead one is replaced; another program reaches all in turn, and no acknowledged write is lost;
# after the loss of all members the cluster is restored. Data folders are ext4 volumes.
# Needs root, debootstrap, systemd-nspawn, ip, ssh, openssl, curl, jq and ansible-playbook. With TAILSCALE_DEB, a package of
# Tailscale, a machine becomes a node as well. WORK names a folder that stays, KEEP=1 lets the machines run on.
set -euo pipefail
program=$(realpath "$1")
here=$(cd "$(dirname "$0")/.." && pwd)
repository=$(cd "$here/../.." && pwd)
work=${WORK:-$(mktemp -d /var/tmp/hsraft-ansible.XXXXXX)}
mkdir -p "$work"
export MACHINES=$work/disks MACHINES_NET=${MACHINES_NET:-10.79.0}
export MACHINES_VOLUME=/var/lib/hsraft MACHINES_SHARED=/backup
export HSRAFT_CACHE=${HSRAFT_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/hsraft}/ansible
network=hsraft-${MACHINES_NET//./-}
export ANSIBLE_NOCOLOR=1 ANSIBLE_PIPELINING=1 ANSIBLE_HOST_KEY_CHECKING=False

machines() { "$repository/chaos-tests/machines.sh" "$@"; }
say() { printf '%(%T)T  %s\n' -1 "$*"; }
fail() {
    say "FAILED: $*"
    [ ! -e "$work/play.log" ] || tail -n 60 "$work/play.log"
    exit 1
}
finish() {
    touch "$work/stop"
    wait
    [ -z "${KEEP:-}" ] || { say "the machines stay: MACHINES=$MACHINES MACHINES_NET=$MACHINES_NET chaos-tests/machines.sh sh hs1 'hsraft status'"; return; }
    machines down
    [ -n "${WORK:-}" ] || rm -rf "$work"
}
trap finish EXIT

# The machine of chaos-tests/machines.sh, with what Ansible needs on the other side.
make_base() {
    local base=$HSRAFT_CACHE/debian-machine plain=${HSRAFT_CACHE%/*}
    [ ! -e "$base/.complete" ] || return 0
    HSRAFT_CACHE=$plain machines up
    rm -rf "$base"
    mkdir -p "$HSRAFT_CACHE"
    cp -a --reflink=auto "$plain/debian-machine" "$base"
    rm "$base/.complete"
    install /dev/stdin "$base/usr/sbin/policy-rc.d" <<<$'#!/bin/sh\nexit 101'
    env -u TMPDIR chroot "$base" sh -c 'apt-get update && apt-get install -y --no-install-recommends openssh-server python3 python3-apt && apt-get clean' \
        </dev/null >"$base.log" 2>&1 || { tail -n 5 "$base.log" >&2; return 1; }
    # Ansible reads the lists of packages at each run, which takes seconds.
    rm -r "$base/usr/sbin/policy-rc.d" "$base"/var/lib/apt/lists/*_*
    : >"$base/etc/machine-id"
    rm -f "$HSRAFT_CACHE"/key "$HSRAFT_CACHE"/key.pub
    ssh-keygen -q -t ed25519 -N '' -f "$HSRAFT_CACHE/key"
    install -D -m 600 "$HSRAFT_CACHE/key.pub" "$base/root/.ssh/authorized_keys"
    touch "$base/.complete"
}

# An authority of our own, and what it says for the name that clients look for.
make_certificate() {
    cd "$work"
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout ca.key -out ca.pem -days 30 -subj '/CN=test authority' 2>/dev/null
    openssl req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout key.pem -out request.pem -subj '/CN=hs.example.com' 2>/dev/null
    openssl x509 -req -in request.pem -CA ca.pem -CAkey ca.key -CAcreateserial -days 30 -out cert.pem \
        -extfile <(echo 'subjectAltName=DNS:hs.example.com') 2>/dev/null
    cd - >/dev/null
}

write_inventory() { # the members
    local name
    {
        echo "hsraft:"
        echo "  hosts:"
        for name; do echo "    $name: { ansible_host: $MACHINES_NET.${name//[!0-9]/} }"; done
        cat <<VARS
  vars:
    hsraft_url: https://hs.example.com
    hsraft_package: $package
    hsraft_certificate: $work/cert.pem
    hsraft_certificate_key: $work/key.pem
    hsraft_config:
      metrics_listen_addr: 0.0.0.0:9090
      cluster: { timing_check: warn, backup_dir: /backup/hsraft }
    hsraft_restart_wait: 5m
all:
  vars:
    ansible_user: root
    ansible_ssh_private_key_file: $HSRAFT_CACHE/key
    ansible_ssh_common_args: -o UserKnownHostsFile=/dev/null -o ConnectTimeout=10 -o ServerAliveInterval=5 -o LogLevel=ERROR
    ansible_python_interpreter: /usr/bin/python3
VARS
    } >"$work/inventory.yml"
}

play() { # what ansible-playbook is told besides the inventory; its exit code
    local began=$SECONDS code=0
    ip netns exec "$network" ansible-playbook -i "$work/inventory.yml" "$@" >"$work/play.log" 2>&1 </dev/null || code=$?
    say "ansible-playbook ${*##*/}: exit $code after $((SECONDS - began)) s"
    cat "$work/play.log" >>"$work/all.log"
    return $code
}
recap() { sed -n '/^PLAY RECAP/,$p' "$work/play.log"; }
changed() { recap | awk -F 'changed=' 'NF > 1 { sum += $2 + 0 } END { print sum + 0 }'; }
voters() { machines sh "$1" 'hsraft member list -o json' | jq '[.members[] | select(.role == "voter" and .state != "unreachable")] | length'; }
answering() { machines sh "$1" 'hsraft member list -o json' | jq '[.members[] | select(.state != "unreachable")] | length'; }

make_base
make_certificate
DPKG_DEB_COMPRESSOR_LEVEL=0 "$repository/deploy/package/pack.sh" "$program" "$work/dist" deb >/dev/null
package=$(ls "$work"/dist/*.deb)

machines up hs1 hs3
ip -n "$network" address add "$MACHINES_NET.254/24" dev bridge
ip -n "$network" link set lo up
write_inventory hs1 hs2 hs3
machines sh hs1 'install -d -m 777 /backup/hsraft'

play "$here/hsraft.yml" && fail "a cluster was founded though hs2 is missing"
grep -q 'not reached: hs2; a cluster may exist there' "$work/play.log" || fail "nobody says why nothing was founded"
for name in hs1 hs3; do machines sh $name 'test ! -e /var/lib/hsraft/identity' || fail "$name has a member"; done
say "nothing is founded while hs2 is missing"

machines up hs2
play "$here/hsraft.yml" || fail "three bare machines"
[ "$(voters hs2)" = 3 ] || fail "there are not three voters"
say "three bare machines are a cluster"
play "$here/hsraft.yml" || fail "the second run"
[ "$(changed)" = 0 ] || fail "the second run changed something"
say "the second run changes nothing"

machines up hs5
machines sh hs5 "echo $MACHINES_NET.1 hs.example.com >>/etc/hosts"
echo "hsraft_relays: { hosts: { hs5: { ansible_host: $MACHINES_NET.5 } } }" >>"$work/inventory.yml"
play "$here/hsraft.yml" --limit hs5 -e '{"hsraft_relay_arguments": ["--listen", "0.0.0.0:22"]}' && fail "a relay on a port in use"
grep -q 'cannot listen on' "$work/play.log" || fail "the reason why the relay host did not join is missing"
play "$here/hsraft.yml" --limit hs5 || fail "a relay host"
[ "$(machines sh hs2 'hsraft cluster relays list -o json' | jq -r '.[].state')" = up ] || fail "the relay host is not up"
play "$here/hsraft.yml" --limit hs5 || fail "the second run for a relay host"
[ "$(changed)" = 0 ] || fail "the second run changed the relay host"
machines sh hs1 'hsraft cluster relays delete hs5'
machines destroy hs5
say "a relay host joined"

# A fourth, while one of the three loses power in the middle of the run.
machines up hs4
write_inventory hs1 hs2 hs3 hs4
: >"$work/play.log"
(
    until grep -qE 'Write the configuration file|PLAY RECAP|ERROR' "$work/play.log"; do sleep 0.5; done
    machines kill hs2
) &
play "$here/hsraft.yml" && fail "hs2 is away, and nobody says so"
# Ansible counts a machine that dies during a task as failed, and one that dies between two as unreachable.
recap | grep -qE '^hs2 .*(unreachable|failed)=1' || fail "the loss of hs2 is not reported"
[ "$(answering hs4)" = 3 ] || fail "hs4 did not come in"
machines up hs2
say "a fourth came in while hs2 was lost"

# hs3 burns down; another machine has its name and address.
machines destroy hs3
machines up hs3
play "$here/hsraft.yml" && fail "hs3 was replaced though nobody said so"
grep -q 'replace it with this one: -e hsraft_replace=hs3' "$work/play.log" || fail "nobody says how hs3 is replaced"
play "$here/hsraft.yml" -e hsraft_replace=hs3 || fail "hs3 is not replaced"
[ "$(answering hs1) $(voters hs1)" = "4 3" ] || fail "there are not three voters and a learner again"
say "a dead machine was replaced"

machines sh hs3 'systemctl stop hsraft && echo "the disk is damaged" >/var/lib/hsraft/quarantine.txt'
until [ "$(answering hs1)" = 3 ]; do sleep 1; done
play "$here/hsraft.yml" -e hsraft_replace=hs3 || fail "the quarantined hs3 is not replaced"
machines sh hs3 'test -e /var/lib/hsraft/set-aside/*/quarantine.txt' || fail "the old data of hs3 was not kept"
say "a quarantined member was replaced on its own volume"

# Another program, while somebody keeps writing.
key=$(machines sh hs1 'hsraft apikeys create 2>/dev/null' | tail -n 1)
write() { # one user after the other, at whichever member answers
    local number=0 member code
    while [ ! -e "$work/stop" ]; do
        number=$((number + 1))
        sleep 0.2
        for member in 1 2 3 4 1 2 3 4; do
            code=$(ip netns exec "$network" curl -s -o /dev/null -w '%{http_code}' --max-time 5 --cacert "$work/ca.pem" \
                --resolve "hs.example.com:443:$MACHINES_NET.$member" -H "Authorization: Bearer $key" \
                -d "{\"name\": \"writer$number\"}" https://hs.example.com/api/v1/user) || true
            # 409: the answer to an earlier try was lost, not the write.
            case $code in 200 | 409) echo "writer$number $EPOCHREALTIME $code" >>"$work/acknowledged"; break ;; esac
            echo "writer$number $EPOCHREALTIME hs$member $code" >>"$work/refused"
        done
    done
}
rm -f "$work/stop" "$work/acknowledged"
: >"$work/refused"
write &
writer=$!
rm -rf "$work/later"
dpkg-deb -R "$package" "$work/later"
sed -i 's/^Version: .*/&.later/' "$work/later/DEBIAN/control"
package=$work/later.deb
dpkg-deb --root-owner-group -Znone -b "$work/later" "$package" >/dev/null
write_inventory hs1 hs2 hs3 hs4
before=$(machines sh hs1 'hsraft member list -o json' | jq -c '[.members[] | {name, incarnation}] | sort')
play "$here/hsraft.yml" || fail "the upgrade"
touch "$work/stop"
wait "$writer"
after=$(machines sh hs1 'hsraft member list -o json' | jq -c '[.members[] | {name, incarnation}] | sort')
[ "$(jq -n --argjson a "$before" --argjson b "$after" '[$a, $b] | transpose | map(select(.[0].incarnation + 1 == .[1].incarnation)) | length')" = 4 ] ||
    fail "not every member restarted once: $before $after"
for name in hs1 hs2 hs3 hs4; do
    machines sh $name 'hsraft users list -o json' | jq -r '.[].name' | sort >"$work/users"
    lost=$(cut -d' ' -f1 "$work/acknowledged" | sort | comm -23 - "$work/users" | wc -l)
    [ "$lost" = 0 ] || fail "$name lost $lost acknowledged writes"
done
longest=$(awk 'NR > 1 && $2 - last > most { most = $2 - last } { last = $2 } END { printf "%.1f", most }' "$work/acknowledged")
say "another program runs everywhere: $(wc -l <"$work/acknowledged") writes acknowledged, none lost, $(wc -l <"$work/refused") tries had to go to another member, the longest pause $longest s"
# A member that was replaced is not replaced again.
play "$here/hsraft.yml" -e hsraft_replace=hs3 || fail "after the upgrade"
[ "$(changed)" = 0 ] || fail "a run after the upgrade changed something"

if [ -n "${TAILSCALE_DEB:-}" ]; then
    machines up hs6
    machines put hs6 "$work/ca.pem" /usr/local/share/ca-certificates/test.crt
    machines sh hs6 'update-ca-certificates >/dev/null 2>&1'
    cat >>"$work/inventory.yml" <<CLIENTS
tailscale_clients:
  hosts:
    hs6: { ansible_host: $MACHINES_NET.6 }
  vars:
    headscale_url: https://hs.example.com
    headscale_authkey: $(machines sh hs1 'hsraft preauthkeys create --user ops 2>/dev/null')
    tailscale_client_package: $(realpath "$TAILSCALE_DEB")
    tailscale_client_metrics: true
CLIENTS
    play "$here/clients.yml" || fail "a node"
    machines sh hs1 'hsraft nodes list -o json' | jq -e '.[] | select(.given_name == "hs6") | .online' >/dev/null || fail "hs6 is not online"
    play "$here/clients.yml" || fail "a node, again"
    [ "$(changed)" = 0 ] || fail "the second run changed something on a node"
    say "a machine is a node, and a second run changes nothing"
    play "$here/clients.yml" -e '{"tailscale_client_tags": ["tag:web"]}' || fail "a node with other tags"
    grep -q 'tailscale_client_tags was not applied' "$work/play.log" || fail "changed tags are ignored in silence"
fi

machines sh hs1 'tee key.txt </root/hsraft-recovery-key.txt' >"$work/key.txt"
machines sh hs1 'hsraft users list -o json' >"$work/users"
# shellcheck disable=SC2016 # expanded on the machine
machines sh hs1 'until hsraft backup verify --restore-dry-run --recovery-key-file key.txt >/dev/null 2>&1; do
    [ $SECONDS -lt 180 ] || exit 1; sleep 1; done' || fail "no backup has the recovery key"
for name in hs1 hs2 hs3 hs4; do machines destroy $name; done
machines up hs1 hs2 hs3
write_inventory hs1 hs2 hs3
play "$here/hsraft.yml" && fail "an empty cluster was created beside the backups"
grep -q 'there are backups in /backup/hsraft/' "$work/play.log" || fail "the backups are not named"
machines sh hs1 'test ! -e /var/lib/hsraft/identity' || fail "hs1 has a member"
restore=("$here/hsraft.yml" -e hsraft_restore=true -e "hsraft_recovery_key_file=$work/key.txt")
play "${restore[@]}" || fail "the restore"
[ "$(voters hs2)" = 3 ] || fail "there are not three voters after the restore"
machines sh hs3 'hsraft users list -o json' | cmp - "$work/users" || fail "the restored users differ"
if [ -n "${TAILSCALE_DEB:-}" ]; then
    machines sh hs1 'hsraft nodes rename restored --identifier 1' >/dev/null
    # shellcheck disable=SC2016 # expanded on the machine
    machines sh hs6 'until tailscale status | grep -q restored; do [ $SECONDS -lt 180 ] || exit 1; sleep 1; done' ||
        fail "the node did not return"
fi
play "${restore[@]}" || fail "the second run with hsraft_restore"
[ "$(changed)" = 0 ] || fail "the second run with hsraft_restore changed something"
! grep -qF -f "$work/key.txt" "$work/all.log" || fail "the recovery key was printed"
say "the cluster was restored on new machines"
say "all is well"
