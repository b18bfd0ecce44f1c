#!/usr/bin/env bash
# Debian machines with systemd as PID 1, for running the commands of the manual: containers of systemd-nspawn on an
# isolated bridge. Needs root, debootstrap, systemd-nspawn and ip.
#
#   machines.sh up hs1 hs2 hs3       start machines; the number in a name is the last part of its address (10.77.0.1, …)
#   machines.sh sh hs1 'COMMAND'     run a command there, as root
#   machines.sh put hs1 FILE PATH    copy a file there
#   machines.sh root hs1             print where this system sees its files, also those in /run, while it is up
#   machines.sh reboot hs1           stop in order and start again
#   machines.sh kill hs1             as if the power failed; `up` starts it again
#   machines.sh destroy hs1          the same, and its disks are lost; `up` starts a new machine
#   machines.sh down                 end all of them and forget their disks
#
# MACHINES is the directory of their disks, and MACHINES_NET the first three parts of their addresses. Networks that exist
# at the same time need different addresses, or different names in MACHINES_NAME. The first start downloads Debian (two
# minutes) into HSRAFT_CACHE.
#
# MACHINES_VOLUME=/var/lib/hsraft mounts an ext4 volume of its own there on each machine (needs loop devices), and
# MACHINES_SHARED=/backup one folder that all machines have and that outlives each, as an NFS export does.
#
# Network namespaces that exist already (hsraft-10-77-0 for the bridge, hsraft-10-77-0-hs1, …) are used as they are, so a
# caller can wire the machines differently; `down` removes them as well.
set -euo pipefail
folder=${MACHINES:-${TMPDIR:-/var/tmp}/hsraft-machines}
net=${MACHINES_NET:-10.77.0}
bridge_space=hsraft-${MACHINES_NAME:-${net//./-}}
base=${HSRAFT_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/hsraft}/debian-machine

make_base() (
    [ ! -e "$base/.complete" ] || return 0
    # Several networks may start at the same time.
    mkdir -p "$(dirname "$base")"
    exec 9>"$base.lock"
    flock 9
    [ ! -e "$base/.complete" ] || return 0
    local mirror
    # The one this machine installs from.
    mirror=$(grep -rhoE 'https?://[^ ]+/debian/?( |$)' /etc/apt/sources.list /etc/apt/sources.list.d 2>/dev/null | head -n 1 | tr -d ' ' || true)
    rm -rf "$base"
    debootstrap --variant=minbase --include=systemd,systemd-sysv,dbus,iproute2,curl,ca-certificates,openssl,procps,libstdc++6 \
        bookworm "$base" "$mirror" >"$base.log" || { tail -n 5 "$base.log" >&2; return 1; }
    local unit
    for unit in systemd-networkd systemd-resolved systemd-timesyncd getty.target console-getty apt-daily.timer \
        apt-daily-upgrade.timer e2scrub_all.timer fstrim.timer dpkg-db-backup.timer; do
        chroot "$base" systemctl --quiet mask "$unit" 2>/dev/null || true
    done
    : >"$base/etc/machine-id"
    touch "$base/.complete"
)

make_network() {
    [ ! -e "/run/netns/$bridge_space" ] || return 0
    ip netns add "$bridge_space"
    ip -n "$bridge_space" link add bridge type bridge
    ip -n "$bridge_space" link set bridge up
}

number() { echo "${1//[!0-9]/}"; }
space() { echo "$bridge_space-$1"; }

plug_in() {
    local space
    space=$(space "$1")
    [ ! -e "/run/netns/$space" ] || return 0
    ip netns add "$space"
    ip -n "$space" link add eth0 type veth peer name "port$(number "$1")" netns "$bridge_space"
    ip -n "$bridge_space" link set "port$(number "$1")" master bridge up
    ip -n "$space" address add "$net.$(number "$1")/24" dev eth0
    ip -n "$space" link set lo up
    ip -n "$space" link set eth0 up
    ip -n "$space" route add default via "$net.254"
}

# Machines in one control group would share the group of each unit too, and stopping hsraft.service on one would stop it on
# all. So each gets its own, below the caller's, in the hierarchies that systemd manages.
new_control_groups() {
    local mount
    if mount=$(findmnt -rnf -t cgroup2 -o TARGET); then
        echo "$mount$(sed -n 's/^0:://p' /proc/self/cgroup)/$(space "$1")"
    fi
    if mount=$(findmnt -rnf -t cgroup -O name=systemd -o TARGET); then
        echo "$mount$(sed -n 's/^[0-9]*:name=systemd://p' /proc/self/cgroup)/$(space "$1")"
    fi
}

remove_control_groups() {
    local group
    [ -e "$folder/$1.groups" ] || return 0
    while read -r group; do
        # The kernel refuses while the last processes are still exiting; the next start then uses the group again.
        find "$group" -depth -type d -delete 2>/dev/null || true
    done <"$folder/$1.groups"
}

# The machine's systemd, as this system numbers it.
init_of() { pgrep -P "$(cat "$folder/$1.pid")" | head -n 1 | grep .; }

run_in() {
    local machine=$1
    shift
    nsenter -t "$(init_of "$machine")" -a env -i PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin HOME=/root \
        LANG=C.UTF-8 TERM=dumb bash -c "cd; $*"
}

start() {
    local disk=$folder/$1 state group _
    if [ -e "$disk.pid" ] && kill -0 "$(cat "$disk.pid")" 2>/dev/null; then return; fi
    if [ ! -e "$disk" ]; then
        cp -a --reflink=auto "$base" "$disk"
        echo "$1" >"$disk/etc/hostname"
        {
            echo "127.0.0.1 localhost"
            for i in 1 2 3 4 5 6 7 8 9; do echo "$net.$i hs$i hs$i.example.com"; done
            # What DNS answers when each member has an address record.
            for i in 1 2 3; do echo "$net.$i hs.example.com"; done
        } >"$disk/etc/hosts"
    fi
    local launcher=() binds=()
    if [ -n "${MACHINES_VOLUME:-}" ]; then
        [ -e "$disk.volume" ] || { truncate -s 1G "$disk.volume" && mkfs.ext4 -q "$disk.volume"; }
        mkdir -p "$disk$MACHINES_VOLUME"
        # In a mount namespace of the machine's own, so that the mount ends with it.
        # shellcheck disable=SC2016 # expanded by the inner shell
        launcher=(unshare --mount sh -ec 'mount -o loop "$1" "$2"; shift 2; exec "$@"' sh "$disk.volume" "$disk$MACHINES_VOLUME")
    fi
    if [ -n "${MACHINES_SHARED:-}" ]; then
        mkdir -p "$folder/shared"
        binds=("--bind=$folder/shared:$MACHINES_SHARED")
    fi
    plug_in "$1"
    new_control_groups "$1" >"$disk.groups"
    (
        while read -r group; do
            mkdir -p "$group"
            echo "$BASHPID" >"$group/cgroup.procs"
        done <"$disk.groups"
        exec setsid "${launcher[@]}" systemd-nspawn "${binds[@]}" --quiet --boot --keep-unit --register=no --machine="$1" --directory="$disk" \
            --network-namespace-path="/run/netns/$(space "$1")" --resolv-conf=off --timezone=off --console=read-only \
            --link-journal=no
    ) </dev/null >>"$disk.console" 2>&1 &
    echo $! >"$disk.pid"
    for _ in $(seq 150); do
        state=$(run_in "$1" 'systemctl is-system-running' 2>/dev/null || true)
        case $state in running | degraded) return ;; esac
        sleep 0.2
    done
    echo "machines.sh: $1 did not come up; see $disk.console" >&2
    return 1
}

stop() { # $2: the signal; systemd takes SIGRTMIN+4 for "power off"
    local init outer
    [ -e "$folder/$1.pid" ] || return 0
    outer=$(cat "$folder/$1.pid")
    if init=$(init_of "$1" 2>/dev/null); then kill -s "$2" "$init"; fi
    while kill -0 "$outer" 2>/dev/null; do sleep 0.1; done
    rm -f "$folder/$1.pid"
    remove_control_groups "$1"
}

what=$1
shift
case $what in
up)
    mkdir -p "$folder"
    make_base
    make_network
    for machine; do start "$machine"; done
    ;;
sh) run_in "$@" ;;
put) install -D -m "$(stat -c %a "$2")" "$2" "$folder/$1/${3#/}" ;;
root)
    init=$(init_of "$1")
    echo "/proc/$init/root"
    ;;
reboot)
    stop "$1" RTMIN+4
    start "$1"
    ;;
kill) stop "$1" KILL ;;
destroy)
    stop "$1" KILL
    rm -rf "${folder:?}/$1" "$folder/$1.volume"
    ;;
down)
    for pid in "$folder"/*.pid; do
        [ -e "$pid" ] || continue
        machine=$(basename "$pid" .pid)
        stop "$machine" KILL
    done
    # Those of killed machines as well.
    for space in /run/netns/"$bridge_space" /run/netns/"$bridge_space"-*; do
        [ ! -e "$space" ] || ip netns del "$(basename "$space")"
    done
    rm -rf "$folder"
    ;;
*)
    echo "machines.sh: unknown command: $what" >&2
    exit 2
    ;;
esac
