#!/usr/bin/env bash
# Makes a bare Debian 12 with Rust ready to build hsraft, and prints the environment Cargo needs as `export` lines.
#
#   eval "$(deploy/build/prepare.sh)"                  # to build
#   eval "$(deploy/build/prepare.sh rpmbuild=rpm)"     # another command that is needed, and the package that has it
#   eval "$(deploy/build/prepare.sh --zig x86_64-linux-gnu.2.28)"     # to build with cargo-zigbuild for that target
#
# Installs what is missing (g++, libclang, make) with apt-get, through sudo when not root, and compiles RocksDB once
# into a cache outside the target folder: every profile and every target folder would compile it again otherwise.
# Everything it does is told on standard error; running it again costs nothing.
set -euo pipefail
cd "$(dirname "$0")/../.."

say() { printf 'hsraft: %s\n' "$*" >&2; }
die() { say "$*"; exit 1; }

command -v cargo >/dev/null || die "Rust is missing. Install it (Debian's rustup package, or your mirror of rustup), then run this again."

zig_target=""
if [ "${1:-}" = --zig ]; then
    zig_target=${2:?--zig needs a target}
    shift 2
    set -- "$@" pip3=python3-pip
fi

# libclang-cpp is another library: Debian brings it along with much else, and bindgen cannot use it.
have_libclang() {
    [ -n "${LIBCLANG_PATH:-}" ] && return 0
    local library
    for library in /usr/lib/llvm-*/lib/libclang[.-]* /usr/lib/*/libclang[.-]*; do
        case $library in
        *libclang-cpp* | *.a) ;;
        *.so*) [ -e "$library" ] && return 0 ;;
        esac
    done
    return 1
}
missing=()
command -v g++ >/dev/null || missing+=(g++)
command -v make >/dev/null || missing+=(make)
command -v flock >/dev/null || missing+=(util-linux)
# bindgen reads RocksDB's header with libclang; clang's own headers come along.
have_libclang || missing+=(libclang-dev)
for tool in "$@"; do
    PATH=$PATH:/usr/sbin command -v "${tool%%=*}" >/dev/null || missing+=("${tool#*=}")
done
if [ ${#missing[@]} -gt 0 ]; then
    command -v apt-get >/dev/null || die "please install: ${missing[*]} (this system has no apt-get)"
    sudo=""
    if [ "$(id -u)" -ne 0 ]; then
        command -v sudo >/dev/null || die "please install as root: apt-get install ${missing[*]}"
        sudo=sudo
    fi
    say "installing ${missing[*]}"
    $sudo apt-get update -q >&2
    DEBIAN_FRONTEND=noninteractive $sudo apt-get install -y -q --no-install-recommends "${missing[@]}" >&2
fi

# The version in Cargo.lock decides which RocksDB; a new one gets a folder of its own.
version=$(awk '/^name = "librocksdb-sys"$/ { getline; gsub(/version = |"/, ""); print; exit }' Cargo.lock)
[ -n "$version" ] || die "Cargo.lock does not name librocksdb-sys; is the checkout complete?"

writable() { mkdir -p "$1" 2>/dev/null && [ -w "$1" ]; }
cache=${HSRAFT_CACHE:-${XDG_CACHE_HOME:-${HOME:-/nowhere}/.cache}/hsraft}
writable "$cache" || cache=$PWD/target/cache
writable "$cache" || die "no folder to build RocksDB in; set HSRAFT_CACHE to one that can be written"

lib=$cache/rocksdb-$version/lib
lock=$cache/rocksdb.lock
if [ -n "$zig_target" ]; then
    tools=$(deploy/build/python-tools.sh package deploy/build/package-requirements.txt)
    export PATH=$tools/ziglang:$tools/bin:$PATH ZIG_GLOBAL_CACHE_DIR=$cache/zig
    printf 'export PATH=%q ZIG_GLOBAL_CACHE_DIR=%q\n' "$PATH" "$ZIG_GLOBAL_CACHE_DIR"
    # cargo-zigbuild would prefer any ziglang that Python can import.
    printf 'export PYTHONPATH=%q\n' "$tools"
    # Each version of zig brings its own C++ runtime, and the library fits only that one.
    lib=$cache/rocksdb-$version/$zig_target-zig-$(zig version)
    lock=$cache/rocksdb-$zig_target.lock
fi
if [ ! -s "$lib/librocksdb.a" ]; then
    exec 9>"$lock"
    flock 9
fi
if [ ! -s "$lib/librocksdb.a" ]; then
    say "compiling RocksDB once (librocksdb-sys $version) into $lib"
    deploy/build/rocksdb.sh "$lib" ${zig_target:+"$zig_target"} || die "RocksDB did not compile; the lines above say why"
fi

printf 'export ROCKSDB_LIB_DIR=%q\n' "$lib"
printf 'export ROCKSDB_STATIC=1\n'
# Compiling for the next change costs more than compiling once, and whoever types `make` wants it once.
printf 'export CARGO_INCREMENTAL=%q\n' "${CARGO_INCREMENTAL:-0}"
