#!/usr/bin/env bash
# Compiles the RocksDB that Cargo.lock names into the cache, once, and prints the folder of librocksdb.a.
#
#   rocksdb.sh [debug]       for the development build
#   rocksdb.sh release       for `cargo build --release`
#   rocksdb.sh ZIG_TARGET    for packages, with the zig on the PATH; for example aarch64-linux-gnu.2.28
#
# The crate librocksdb-sys would compile 343 sources one by one, and every one reads the same headers again. Here
# neighbours are compiled in units, which takes a quarter of the time. How far it is goes to standard error.
set -euo pipefail
cd "$(dirname "$0")/../.."
# shellcheck source=deploy/build/common.sh
source deploy/build/common.sh

version=$(awk '/^name = "librocksdb-sys"$/ { getline; gsub(/version = |"/, ""); print; exit }' Cargo.lock)
[ -n "$version" ] || die "Cargo.lock does not name librocksdb-sys; is the checkout complete?"
folder=$(cache_directory)/rocksdb-$version
kind=${1:-debug}
per_unit=${ROCKSDB_UNIT:-20} optimisation=-O1 unused='^$' checksums=/crc32c
if [ "$kind" = debug ]; then
    # These features are only referred to by functions of the C API that the linker discards.
    per_unit=${ROCKSDB_UNIT:-39} optimisation=-Og
    unused='^(tools|utilities/(backup|blob_db|cassandra|persistent_cache|simulator_cache))/'
    unused+='|^utilities/transactions/[^s]|transaction_test_util' # All but snapshot_checker.cc.
    # It does not compile with -Og.
    checksums+='|/xxhash'
fi
if [[ $kind = *-* ]]; then
    # Each version of zig brings its own C++ runtime, and the library fits only that one.
    folder+=/$1-zig-$(zig version)
    # Unless told otherwise, zig writes debug information and keeps frame pointers. It takes -O1 for -O2.
    compiler="zig c++ -target $1 -g0 -fomit-frame-pointer" archiver=(zig ar) machine=${1%%-*}
    arm_checksum_flags=-mcpu=generic+crc+crypto
else
    folder+=/$kind
    compiler=${CXX:-g++} archiver=(ar) machine=$(uname -m)
    arm_checksum_flags=-march=armv8-a+crc+crypto
fi

target=$folder/librocksdb.a
mkdir -p "$folder"
echo "$folder"
exec 9>"$folder.lock"
flock 9
[ ! -s "$target" ] || exit 0
say "compiling RocksDB once into $folder"

# Where Cargo keeps the sources, whatever registry or mirror they came from.
manifest=$(cargo metadata --locked --format-version 1 --filter-platform host-tuple | grep -o '"manifest_path":"[^"]*/librocksdb-sys-[^"]*"' | head -n 1 | cut -d '"' -f 4)
[ -f "$manifest" ] || die "Cargo did not fetch librocksdb-sys"
cd "$(dirname "$manifest")"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# -O1 is enough: the state is in memory, and RocksDB takes a few per cent of a member's time even while it only writes.
# The defines of librocksdb-sys: they decide about the layout of classes, which the simulation's faults rely on.
flags=(-std=c++20 "$optimisation" -fPIC -w -ffunction-sections -fdata-sections -include cstdint
    -I rocksdb/include -I rocksdb -I . -I rocksdb/third-party/gtest-1.8.1/fused-src
    -DNDEBUG=1 -DHAVE_ALIGNED_NEW -DHAVE_UINT128_EXTENSION -DOS_LINUX -DROCKSDB_PLATFORM_POSIX -DROCKSDB_LIB_IO_POSIX
    -DROCKSDB_SCHED_GETCPU_PRESENT -DROCKSDB_AUXV_GETAUXVAL_PRESENT -DROCKSDB_FALLOCATE_PRESENT -DROCKSDB_RANGESYNC_PRESENT)
# Checksums use the processor's instructions. Only their own sources may: the rest runs before anybody has looked whether
# the processor knows them.
case $machine in
x86_64) checksum_flags="-msse4.2 -mpclmul" ;;
aarch64) checksum_flags=$arm_checksum_flags ;;
*) checksum_flags="" ;;
esac

tr -d ' \t\r' <rocksdb_lib_sources.txt | grep . | grep -vE "^util/build_version.cc$|$unused" | sed 's#^#rocksdb/#' >"$work/sources"
echo build_version.cc >>"$work/sources"
grep -E "$checksums" "$work/sources" >"$work/unit.checksums"
grep -vE "$checksums" "$work/sources" | split -l "$per_unit" -d -a 3 - "$work/unit."

# zig would keep a copy of every object, which no later build can use.
export ZIG_LOCAL_CACHE_DIR=$work/zig
export work compiler flags_text="${flags[*]}" checksum_flags
compile() { # sources that do not go together are compiled by halves
    local list=$1 count extra=""
    count=$(wc -l <"$list")
    case $list in */unit.checksums*) extra="-O2 $checksum_flags" ;; esac
    sed "s#.*#\#include \"$PWD/&\"#" "$list" >"$list.cc"
    # shellcheck disable=SC2086 # several flags in one text
    if $compiler $flags_text $extra -c "$list.cc" -o "$list.o" 2>"$list.log"; then
        echo "$count"
        return
    fi
    [ "$count" -gt 1 ] || { cat "$list.log" >&2; return 255; }
    rm -f "$list.o"
    split -n l/2 -d -a 1 "$list" "$list-"
    compile "$list-0" && compile "$list-1"
}
export -f compile

all=$(wc -l <"$work/sources")
# The largest units come first, so that no processor waits long for another at the end.
for unit in "$work"/unit.*; do
    printf '%s %s\n' "$(xargs cat <"$unit" | wc -c)" "$unit"
done | sort -rn | cut -d ' ' -f 2 | xargs -P "$(nproc)" -I{} bash -c 'compile {}' | {
    done=0
    began=$SECONDS
    while read -r count; do
        done=$((done + count))
        printf 'hsraft: RocksDB %d of %d sources, %d s\n' "$done" "$all" $((SECONDS - began)) >&2
    done
}
"${archiver[@]}" crs "$target.tmp" "$work"/*.o
# Cargo would run a build script again if a file that it watches is newer than its start.
touch --reference=Cargo.toml "$target.tmp"
mv "$target.tmp" "$target"
