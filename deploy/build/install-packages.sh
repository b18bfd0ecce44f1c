#!/usr/bin/env bash
# Installs Debian packages without starting or enabling their services: install-packages.sh PACKAGE… (as root)
#
# Tests start the servers that they need by themselves, on other ports.
set -euo pipefail

enabled_units() { find /etc/systemd/system/{multi-user,timers,sockets}.target.wants -type l 2>/dev/null | sort || true; }
enabled_before=$(enabled_units)

# Packages ask this program before they start a service. The administrator's own is left to decide.
policy=/usr/sbin/policy-rc.d
if [ ! -e "$policy" ]; then
    trap 'rm -f "$policy"' EXIT
    printf '#!/bin/sh\nexit 101\n' >"$policy"
    chmod +x "$policy"
fi

apt-get update -q
# On a new host, the automatic upgrades often hold the lock.
DEBIAN_FRONTEND=noninteractive apt-get -o DPkg::Lock::Timeout=600 install -y -q --no-install-recommends "$@"

comm -13 <(echo "$enabled_before") <(enabled_units) | while read -r link; do
    # Targets start no server.
    [[ $link != *.target ]] || continue
    echo "hsraft: disabling ${link##*/}"
    rm "$link"
done
