#!/usr/bin/env bash
# Reads off a program which libraries and symbol versions it needs.
#
#   needs.sh portable PROGRAM     fails, with every reason, unless the oldest supported system has them all
#   needs.sh deb PROGRAM          prints them as the Depends of a .deb
#   needs.sh rpm PROGRAM          prints them as the Requires of an .rpm
set -euo pipefail
export LC_ALL=C
die() { echo "hsraft: $*" >&2; exit 1; }
[ $# -eq 2 ] || die "usage: needs.sh portable|deb|rpm PROGRAM"
program=$2
# shellcheck source=deploy/package/architecture.sh
source "$(dirname "$0")/architecture.sh"
set_architecture_of "$program"

# Lines of "LIBRARY" and of "LIBRARY VERSION INDEX"; symbols refer to their version by the index.
needs=$(readelf --wide --dynamic --version-info "$program" | awk '
    /\(NEEDED\)/ { print substr($NF, 2, length($NF) - 2) }
    /^Version / { is_needed = /^Version needs/ }
    is_needed && $4 == "File:" { library = $5 }
    is_needed && $2 == "Name:" { print library, $3, $NF }' | sort -Vu)
[ -n "$needs" ] || die "$program is not a dynamically linked program"
symbols=$(readelf --wide --dyn-syms "$program")

# The symbols that the program takes from the version with this index, as NAME@VERSION.
symbols_of() { awk -v suffix="($1)" '$NF == suffix { print $(NF - 1) }' <<<"$symbols"; }

is_glibc() {
    case $1 in
    libc.so.6 | libm.so.6 | libdl.so.2 | libpthread.so.0 | librt.so.1 | libutil.so.1 | libresolv.so.2 | "${loader##*/}") ;;
    *) return 1 ;;
    esac
}

# The release of glibc that a symbol version names. GLIBC_PRIVATE and GLIBC_ABI_DT_RELR name none.
glibc_release() { [[ $1 =~ ^GLIBC_([0-9.]+)$ ]] && echo "${BASH_REMATCH[1]}"; }

is_in_oldest() {
    local release
    is_glibc "$1" || return
    [ -n "$2" ] || return 0
    release=$(glibc_release "$2") && printf '%s\n' "$release" "$oldest_glibc" | sort -VC
}

# Why the program would not start on the oldest system, a reason a line.
obstacles() {
    local library version index names headers interpreter alignment
    while read -r library version index; do
        is_in_oldest "$library" "$version" && continue
        names=$(symbols_of "$index" | awk -F @ 'NR <= 2 { printf " %s", $1 } NR == 3 { printf " …" }')
        echo "needs ${version:+$version of }$library${names:+:$names}"
    done <<<"$needs"

    headers=$(readelf --wide --program-headers "$program")
    interpreter=$(sed -n 's/.*program interpreter: \(.*\)]$/\1/p' <<<"$headers")
    [ "$interpreter" = "$loader" ] || echo "is loaded by ${interpreter:-nothing}, not by $loader"
    if [ "$machine" = aarch64 ]; then
        alignment=$(awk '$1 == "LOAD" { print $NF; exit }' <<<"$headers")
        ((alignment >= 65536)) || echo "is aligned for pages of $((alignment)) bytes, and EL 8 on arm64 has 65536"
    fi
}

# Lines of "PACKAGE VERSION" for a line of the needs. Beyond glibc's numbers, this machine's dpkg knows.
debian_package() {
    local release
    if is_glibc "$1" && { [ -z "$2" ] || release=$(glibc_release "$2"); }; then
        echo "libc6 ${release:-0}"
        return
    fi
    awk -v library="$1" -v version="$2" -v wanted="$2@$2 $(symbols_of "$3" | tr '\n' ' ')" '
        BEGIN { for (count = split(wanted, names); count > 0; count--) is_wanted[names[count]] = 1 }
        /^[^ |*#]/ { package = $1 == library ? $2 : "" }
        package && version == "" { print package, 0; found = 1; exit }
        package && $1 in is_wanted { print package, $2; found = 1 }
        END { exit !found }' /var/lib/dpkg/info/*:"$debian".symbols ||
        die "$program needs $1${2:+ with $2}, and no package of this machine says that it has that"
}

case $1 in
portable)
    found=$(obstacles)
    [ -z "$found" ] || die "$program would not start on a system with only glibc $oldest_glibc. It
    ${found//$'\n'/$'\n'    }
\`make package\` builds a program that does."
    ;;
deb)
    packages=$(while read -r library version index; do debian_package "$library" "$version" "$index"; done <<<"$needs")
    # Of each package the highest version.
    sort -k 1,1 -k 2,2Vr <<<"$packages" |
        awk '!seen[$1]++ { printf "%s%s%s", (NR > 1 ? ", " : ""), $1, ($2 == "0" ? "" : " (>= " $2 ")") } END { print "" }'
    ;;
rpm)
    awk '{ printf "%s%s(%s)(64bit)", (NR > 1 ? ", " : ""), $1, $2 } END { print "" }' <<<"$needs"
    ;;
*) die "usage: needs.sh portable|deb|rpm PROGRAM" ;;
esac
