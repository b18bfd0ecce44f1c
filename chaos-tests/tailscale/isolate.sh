#!/usr/bin/env bash
# Runs a command in a new network namespace that has nothing but a loopback interface: isolate.sh COMMAND [ARGUMENT…]
#
# A user other than root gets it through a user namespace, where the kernel allows that, and keeps the same user id.
# If there can be no namespace, the command is not run.
set -euo pipefail

PATH=$PATH:/usr/sbin:/sbin
begin='ip link set lo up && exec "$@"'
if [ "$(id -u)" -eq 0 ]; then
    exec unshare --net sh -c "$begin" sh "$@"
fi
PATH=$(cd "$(dirname "$0")" && pwd)/unprivileged:$PATH
# The capabilities are needed only to bring the interface up.
exec unshare --net --map-current-user --keep-caps sh -c "$begin" sh setpriv --inh-caps=-all --ambient-caps=-all "$@"
