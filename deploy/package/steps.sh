# What the packages do besides copying files. The .deb, the .rpm and the archive's install.sh share these steps.
# POSIX sh: these lines become part of the maintainer scripts.

# $1: first or upgrade.
after_install() {
    if command -v systemd-sysusers >/dev/null; then
        systemd-sysusers hsraft.conf
        systemd-tmpfiles --create hsraft.conf
    else
        id hsraft >/dev/null 2>&1 || useradd --system --user-group --home-dir /var/lib/hsraft --shell /usr/sbin/nologin hsraft
        install -d -m 0750 -o root -g hsraft /etc/hsraft /etc/hsraft/tls
    fi
    if [ -d /run/systemd/system ]; then systemctl daemon-reload || true; fi
    # The service starts only on a host that has created or joined a cluster, so enabling it starts nothing.
    if [ "$1" = first ] && command -v systemctl >/dev/null; then systemctl --quiet enable hsraft.service || true; fi

    if [ -d /run/systemd/system ] && systemctl --quiet is-active hsraft.service; then
        # Several hosts may be upgraded at the same time, so a restart here could cost the quorum.
        echo "hsraft: the member is still running the previous version. To restart it safely, run: hsraft member restart"
    elif [ -e /var/lib/hsraft-relay/relay.json ]; then
        echo "hsraft: this is a relay host. To use this version, run: systemctl restart hsraft-relay"
    elif [ -e /var/lib/hsraft/identity ]; then
        echo "hsraft: this host has a member's data. To start the member, run: systemctl enable --now hsraft"
    else
        echo "hsraft: nothing is running yet. To create a cluster, run on the first host: hsraft init https://hs.example.com"
        echo "hsraft: on the other hosts, run the command that it prints: hsraft join ..."
    fi
}

before_remove() {
    if [ -d /run/systemd/system ]; then
        systemctl --quiet disable --now hsraft.service hsraft-relay.service || true
    elif command -v systemctl >/dev/null; then
        systemctl --quiet disable hsraft.service hsraft-relay.service || true
    fi
}

after_remove() {
    if [ -d /run/systemd/system ]; then systemctl daemon-reload || true; fi
    if [ -e /var/lib/hsraft/identity ]; then
        echo "hsraft: the member's data remains in /var/lib/hsraft. To remove the member permanently, run on another"
        echo "hsraft: member: hsraft member remove NAME"
    fi
}

after_purge() {
    rm -rf /etc/hsraft
}
