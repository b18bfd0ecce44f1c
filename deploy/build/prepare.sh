#!/usr/bin/env bash
# Checks that this system can build hsraft, and installs the packages that are missing.
#
#   deploy/build/prepare.sh                  # a C++ compiler, make and libclang
#   deploy/build/prepare.sh rpmbuild=rpm     # also another command, from the Debian package that has it
#   deploy/build/prepare.sh /PATH=PACKAGE    # also a file
#
# It installs with apt-get, through sudo when not root. On other systems it names what is missing.
set -euo pipefail
cd "$(dirname "$0")/../.."
# shellcheck source=deploy/build/common.sh
source deploy/build/common.sh

deploy/build/check-system.sh
compiler=${CXX:-g++}

# bindgen reads RocksDB's header with libclang. libclang-cpp is another library, which it cannot use.
have_libclang() {
    [ -n "${LIBCLANG_PATH:-}" ] && return 0
    local library
    for library in /usr/lib{,64}/{,*/,llvm*/lib*/}libclang[.-]*; do
        case $library in
        *libclang-cpp* | *.a) ;;
        *.so*) [ -e "$library" ] && return 0 ;;
        esac
    done
    return 1
}

missing=()
command -v "${compiler%% *}" >/dev/null || missing+=(g++)
have_libclang || missing+=(libclang-dev)
for tool in make=make flock=util-linux xargs=findutils "$@"; do
    case $tool in
    /*) [ -e "${tool%%=*}" ] ;;
    *) PATH=$PATH:/usr/sbin command -v "${tool%%=*}" >/dev/null ;;
    esac || missing+=("${tool#*=}")
done
[ ${#missing[@]} -gt 0 ] || exit 0

if ! command -v apt-get >/dev/null; then
    command -v dnf >/dev/null || die "install what these Debian packages provide, then run this again: ${missing[*]}"
    declare -A rpm_names=([g++]=gcc-c++ [libclang-dev]=clang-devel [golang-go]=golang [iproute2]=iproute
        [openssh-client]=openssh-clients [procps]=procps-ng [rpm]=rpm-build)
    for index in "${!missing[@]}"; do missing[index]=${rpm_names[${missing[index]}]:-${missing[index]}}; done
    die "packages are missing. Install them, then run this again: sudo dnf install ${missing[*]}"
fi

as_root=()
if [ "$(id -u)" -ne 0 ]; then
    command -v sudo >/dev/null || die "packages are missing. Run this as root: apt-get install ${missing[*]}"
    as_root=(sudo)
fi
say "installing these packages with ${as_root[*]:+sudo }apt-get: ${missing[*]}"
"${as_root[@]}" deploy/build/install-packages.sh "${missing[@]}" >&2
deploy/build/check-system.sh
