#!/usr/bin/env bash
# Packs a program: pack.sh PROGRAM FOLDER [KIND …] writes a .deb, an .rpm, a .tar.gz (or those of them that are named: deb,
# rpm, tar) and the program's symbols into FOLDER. All hold the same tree and do the same steps (steps.sh).
# The packages depend on what the program needs (needs.sh). pack.sh --portable … refuses a program that needs more than the
# oldest supported system has.
set -euo pipefail
if [ "$1" = --portable ]; then
    shift
    "$(dirname "$0")/needs.sh" portable "$1"
fi
program=$(realpath "$1")
mkdir -p "$2"
dist=$(cd "$2" && pwd)
kinds=" ${*:3} "
[ $# -gt 2 ] || kinds=" deb rpm tar "
cd "$(dirname "$0")/../.."
here=deploy/package
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# A later commit is a later version, so that package managers take it for one.
version=$(awk -F '"' '/^version = / { print $2; exit }' Cargo.toml)
release=$version
if ! git describe --tags --exact-match --match "v$version" >/dev/null 2>&1; then
    release=$version+$(TZ=UTC git log -1 --date=format-local:%Y%m%d%H%M --format=%cd.%h 2>/dev/null || echo local)
fi
# shellcheck source=deploy/package/architecture.sh
source "$here/architecture.sh"
set_architecture_of "$program"
name=hsraft-$release-$machine
run=("$program") binutils=""
if [ "$machine" != "$(uname -m)" ]; then
    run=("qemu-$machine" -L "/usr/$machine-linux-gnu" "$program") binutils=$machine-linux-gnu-
fi

# The tree.
tree=$work/tree
install -D -m 0755 "$program" "$tree/usr/bin/hsraft"
if readelf -S "$program" | grep -q '\.debug_line'; then
    "${binutils}objcopy" --only-keep-debug --compress-debug-sections "$program" "$dist/$name.debug"
    "${binutils}strip" "$tree/usr/bin/hsraft"
    "${binutils}objcopy" --add-gnu-debuglink="$dist/$name.debug" "$tree/usr/bin/hsraft"
fi
install -D -m 0644 -t "$tree/usr/lib/systemd/system" deploy/systemd/hsraft.service deploy/systemd/hsraft-relay.service
install -D -m 0644 "$here/sysusers.conf" "$tree/usr/lib/sysusers.d/hsraft.conf"
install -D -m 0644 "$here/tmpfiles.conf" "$tree/usr/lib/tmpfiles.d/hsraft.conf"
mkdir -p "$tree/usr/share/man/man1"
"${run[@]}" generate manual "$tree/usr/share/man/man1" >/dev/null
gzip -9n "$tree"/usr/share/man/man1/*.1
for shell in bash:bash-completion/completions/hsraft zsh:zsh/site-functions/_hsraft fish:fish/vendor_completions.d/hsraft.fish; do
    file=$tree/usr/share/${shell#*:}
    mkdir -p "$(dirname "$file")"
    "${run[@]}" completion "${shell%%:*}" >"$file"
done
"$here/manual.sh" "$tree/usr/share/doc/hsraft"
chmod -R u=rwX,go=rX "$tree"

# The three are compressed at the same time.
packers=()

# The archive: for machines without a package manager, and for looking.
if [[ $kinds = *" tar "* ]]; then
    mkdir "$work/$name"
    cp -r "$tree/usr" "$work/$name/"
    {
        cat "$here/steps.sh"
        # A program that runs cannot be written to, only replaced.
        printf '\numask 022\ncp -r --remove-destination "$(dirname "$0")/usr" /\nafter_install first\n'
    } | sed '1i #!/bin/sh\n# Installs this archive, as root. Run again with a newer one to upgrade.\nset -e\n' >"$work/$name/install.sh"
    chmod 0755 "$work/$name/install.sh"
    tar -C "$work" --owner=0 --group=0 --numeric-owner -czf "$dist/$name.tar.gz" "$name"
fi &
packers+=($!)

about="Control server for Tailscale clients that does not go down: three or five members replicate the tailnet by Raft."

if [[ $kinds = *" deb "* ]]; then
    depends=$("$here/needs.sh" deb "$program")
    mkdir -p "$tree/DEBIAN"
    cat >"$tree/DEBIAN/control" <<CONTROL
Package: hsraft
Version: $release
Architecture: $debian
Maintainer: hsraft
Depends: $depends
Recommends: ca-certificates
Section: net
Priority: optional
Installed-Size: $(du -sk "$tree" | cut -f 1)
Description: Tailscale control server on several machines
 $about
CONTROL
    script() { # $1: which; standard input: the steps of that moment
        { printf '#!/bin/sh\nset -e\n\n'; cat "$here/steps.sh"; printf '\n'; cat; } >"$tree/DEBIAN/$1"
        chmod 0755 "$tree/DEBIAN/$1"
    }
    script postinst <<'STEPS'
if [ "$1" = configure ]; then
    if [ -z "$2" ]; then after_install first; else after_install upgrade; fi
fi
STEPS
    script prerm <<'STEPS'
if [ "$1" = remove ]; then before_remove; fi
STEPS
    script postrm <<'STEPS'
case "$1" in
remove) after_remove ;;
purge) after_purge ;;
esac
STEPS
    # Debian 11's dpkg does not read zstd, which Ubuntu's would choose.
    dpkg-deb --root-owner-group -Zxz --build "$tree" "$dist/hsraft_${release}_$debian.deb" >/dev/null
fi &
packers+=($!)

if [[ $kinds = *" rpm "* ]]; then
    requires=$("$here/needs.sh" rpm "$program")
    section() { printf '\n%%%s\n' "$1"; cat "$here/steps.sh"; printf '\n%s\n' "$2"; }
    {
        cat <<SPEC
Name: hsraft
Version: ${release//-/_}
Release: 1
Summary: Tailscale control server on several machines
License: MIT OR Apache-2.0
AutoReqProv: no
Requires: $requires
Requires(post): coreutils, (systemd or shadow-utils)
Recommends: ca-certificates
%description
$about
%install
cp -a "$tree/usr" "%{buildroot}/"
%files
%defattr(-,root,root)
/usr/bin/hsraft
/usr/lib/systemd/system/hsraft.service
/usr/lib/systemd/system/hsraft-relay.service
/usr/lib/sysusers.d/hsraft.conf
/usr/lib/tmpfiles.d/hsraft.conf
/usr/share/bash-completion/completions/hsraft
/usr/share/zsh/site-functions/_hsraft
/usr/share/fish/vendor_completions.d/hsraft.fish
/usr/share/doc/hsraft
/usr/share/man/man1/*
SPEC
        section post 'if [ "$1" = 1 ]; then after_install first; else after_install upgrade; fi'
        section preun 'if [ "$1" = 0 ]; then before_remove; fi'
        section postun 'if [ "$1" = 0 ]; then after_remove; fi'
    } >"$work/hsraft.spec"
    # Format and compression are those that the rpm 4.14 of EL 8 reads, whatever this machine's would choose.
    rpmbuild -bb --quiet --target "$machine-linux" --define "_topdir $work/rpm" --define '_build_id_links none' \
        --define '_rpmformat 4' --define '_binary_payload w6.xzdio' --define '_binary_filedigest_algorithm 8' \
        --define '__os_install_post %{nil}' --define 'debug_package %{nil}' "$work/hsraft.spec"
    cp "$work"/rpm/RPMS/*/*.rpm "$dist/"
fi &
packers+=($!)

failed=0
for packer in "${packers[@]}"; do wait "$packer" || failed=1; done
[ "$failed" = 0 ] || exit 1
(cd "$dist" && ls -l | awk 'NR > 1 { printf "%4d MB  %s\n", $5 / 1000000, $9 }')
