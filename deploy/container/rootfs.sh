#!/usr/bin/env bash
# Lays out the files of the image: rootfs.sh PACKAGE FOLDER. The program is that of the package; what the start script needs
# beside it (socat, busybox, openssl, tini) comes from the Debian this runs on, with its libraries. As root, for the owner of the data.
set -euo pipefail
package=$(realpath "$1")
mkdir -p "$2"
root=$(realpath "$2")
cd "$(dirname "$0")"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

mkdir -p "$root"/usr/{bin,sbin,lib,lib64} "$root"/{dev,proc,sys,etc/ssl/certs}
for name in bin sbin lib lib64; do ln -s "usr/$name" "$root/$name"; done
install -d -m 1777 "$root/tmp"

taken=()
take() { # FILE…: with the libraries they are linked to
    local file library
    for file; do
        install -D -m 0755 "$file" "$root$file"
        taken+=("$file")
        while read -r library; do
            [ ! -e "$root$library" ] || continue
            install -D -m 0755 "$library" "$root$library"
            taken+=("$library")
        done < <(ldd "$file" 2>/dev/null | grep -o '/[^ ]*')
    done
}
dpkg-deb -x "$package" "$work"
install -m 0755 "$work/usr/bin/hsraft" "$root/usr/bin/hsraft"
# Scripts for Headscale find it under that name.
ln -s hsraft "$root/usr/bin/headscale"
while read -r library; do take "$library"; done < <(ldd "$work/usr/bin/hsraft" | grep -o '/[^ ]*')
take "$(command -v busybox)" "$(command -v socat)" "$(command -v openssl)" "$(command -v tini)"
for word in $(busybox --list); do
    [ -e "$root/usr/bin/$word" ] || ln -s busybox "$root/usr/bin/$word"
done
install -D -m 0755 -t "$root/usr/lib/hsraft" member
install -m 0644 -t "$root/usr/lib/hsraft" backups.sh commands.sh
ln -s ../lib/hsraft/member "$root/usr/bin/member"

# Scanners know by these what Debian's packages the files are of; their licences come along.
mkdir -p "$root/var/lib/dpkg/status.d"
for file in "${taken[@]}"; do
    dpkg -S "$file" 2>/dev/null || dpkg -S "${file#/usr}" 2>/dev/null || dpkg -S "/usr$file" 2>/dev/null || true
done | cut -d : -f 1 | cat - <(echo ca-certificates) | sort -u | while read -r name; do
    dpkg-query -s "$name" >"$root/var/lib/dpkg/status.d/$name"
    install -D -m 0644 "/usr/share/doc/$name/copyright" "$root/usr/share/doc/$name/copyright"
done
install -D -m 0644 -t "$root/usr/share/doc/hsraft" "$work"/usr/share/doc/hsraft/{config.yaml,LICENSE-*}

# The package's own certificates, and not those that somebody added to this machine.
cat /usr/share/ca-certificates/mozilla/*.crt >"$root/etc/ssl/certs/ca-certificates.crt"
install -m 0644 /etc/ssl/openssl.cnf "$root/etc/ssl/"
mkdir -p "$root/usr/lib/ssl"
ln -s /etc/ssl/openssl.cnf "$root/usr/lib/ssl/openssl.cnf"
install -m 0644 "$(realpath /etc/os-release)" "$root/etc/os-release"
echo 'hosts: files dns' >"$root/etc/nsswitch.conf"
printf '%s\n' root:x:0:0::/:/bin/sh hsraft:x:10001:10001::/var/lib/hsraft:/bin/sh >"$root/etc/passwd"
printf '%s\n' root:x:0: hsraft:x:10001: >"$root/etc/group"
install -D -m 0644 config.yaml "$root/etc/hsraft/config.yaml"
install -d -o 10001 -g 10001 -m 0700 "$root/var/lib/hsraft" "$root/etc/hsraft/join"
du -sh "$root" | cut -f 1
