#!/usr/bin/env bash
# Runs a command in a new network namespace that has nothing but a loopback interface:
#
#     isolate.sh [--own-internet | --interface] COMMAND [ARGUMENT…]
#
# With --own-internet, the command can listen on any port of 203.0.113.0/24 (RFC 5737), and its /etc/resolv.conf names
# 203.0.113.53. The machine's own file stays as it is.
#
# With --interface, there is also an interface that leads nowhere. Without one, Tailscale 1.80 thinks that it is offline.
#
# A user other than root gets the namespace through a user namespace, where the kernel allows that, and keeps the same
# user id. If there can be no namespace, the command is not run.
set -euo pipefail

PATH=$PATH:/usr/sbin:/sbin
namespaces=(--net)
begin='set -e; ip link set lo up'
if [ "${1:-}" = --own-internet ]; then
    shift
    namespaces+=(--mount)
    # shellcheck disable=SC2016 # The shell in the namespace expands the variable.
    begin+='
        ip route add local 203.0.113.0/24 dev lo
        echo 0 > /proc/sys/net/ipv4/ip_unprivileged_port_start
        file=$(mktemp)
        echo "nameserver 203.0.113.53" > "$file"
        mount --no-mtab --bind "$file" /etc/resolv.conf
        rm "$file"'
elif [ "${1:-}" = --interface ]; then
    shift
    begin+='
        ip link add eth0 up type veth peer name eth1
        ip link set eth1 up
        ip address add 192.0.2.1/24 dev eth0'
fi
begin+='; exec "$@"'
if [ "$(id -u)" -eq 0 ]; then
    exec unshare "${namespaces[@]}" sh -c "$begin" sh "$@"
fi
PATH=$(cd "$(dirname "$0")" && pwd)/unprivileged:$PATH
# The capabilities are needed only to set the namespace up.
exec unshare "${namespaces[@]}" --map-current-user --keep-caps sh -c "$begin" sh setpriv --inh-caps=-all --ambient-caps=-all "$@"
