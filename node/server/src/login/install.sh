#!/bin/sh
# Installs Tailscale if it is missing, and logs in to this server. Arguments are passed to `tailscale up`.
set -eu
server='' mirror=''

fail() {
    echo "install.sh: $*" >&2
    exit 1
}

from_mirror() {
    case $(uname -m) in
    x86_64) arch=amd64 ;;
    aarch64 | arm64) arch=arm64 ;;
    arm*) arch=arm ;;
    i?86) arch=386 ;;
    *) arch=$(uname -m) ;;
    esac
    [ -d /run/systemd/system ] || fail "this system does not run systemd; install Tailscale by hand, and run this again"
    url=$mirror/tailscale_latest_$arch.tgz
    echo "Downloading $url" >&2
    curl -fL --progress-bar -o "$folder/tailscale.tgz" "$url" || fail "cannot download $url; check clients.download_url"
    tar -xzf "$folder/tailscale.tgz" -C "$folder" --strip-components=1
    for file in tailscale tailscaled systemd/tailscaled.service systemd/tailscaled.defaults; do
        [ -f "$folder/$file" ] || fail "$url does not contain $file; nothing was installed"
    done
    install -D -m 755 "$folder/tailscaled" /usr/sbin/tailscaled
    install -D -m 644 "$folder/systemd/tailscaled.service" /etc/systemd/system/tailscaled.service
    [ -e /etc/default/tailscaled ] || install -D -m 644 "$folder/systemd/tailscaled.defaults" /etc/default/tailscaled
    systemctl daemon-reload
    systemctl enable --now tailscaled
    # Last, because it tells the next run that nothing is missing.
    install -D -m 755 "$folder/tailscale" /usr/bin/tailscale
}

from_tailscale() {
    url=https://tailscale.com/install.sh
    curl -fsSL -o "$folder/install.sh" "$url" || fail "cannot download $url; an administrator can set clients.download_url"
    sh "$folder/install.sh"
}

# In a function, so that a download that breaks off runs nothing.
main() {
    [ "$(id -u)" = 0 ] || fail "run this as root"
    if ! command -v tailscale >/dev/null; then
        folder=$(mktemp -d)
        trap 'rm -rf "$folder"' EXIT
        if [ -n "$mirror" ]; then from_mirror; else from_tailscale; fi
    fi
    tailscale up --login-server="$server" "$@"
}

main "$@" </dev/null
