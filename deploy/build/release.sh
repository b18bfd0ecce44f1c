#!/usr/bin/env bash
# Builds the released program and prints its path: release.sh [amd64|arm64], by default for this machine's architecture.
# Further arguments name tools to install as well, as for prepare.sh.
#
# zig compiles the C and C++ and links, because it can do so against an older glibc than this machine's and for another
# architecture. It links its own C++ runtime statically.
set -euo pipefail
cd "$(dirname "$0")/../.."
# shellcheck source=deploy/build/common.sh
source deploy/build/common.sh
# shellcheck source=deploy/package/architecture.sh
source deploy/package/architecture.sh
set_architecture "${1:-$(uname -m)}"
triple=$machine-unknown-linux-gnu

deploy/build/prepare.sh pip3=python3-pip "${@:2}"
# Before RocksDB takes its minutes.
if [ ! -d "$(rustc --print target-libdir --target "$triple")" ]; then
    rustup target add "$triple" >&2 || die "Rust's standard library for $triple is missing, and rustup did not add it"
fi
tools=$(deploy/build/python-tools.sh package deploy/build/package-requirements.txt)
cache=$(cache_directory)
# cargo-zigbuild would prefer any ziglang that Python can import.
export PATH=$tools/ziglang:$tools/bin:$PATH PYTHONPATH=$tools ZIG_GLOBAL_CACHE_DIR=$cache/zig
ROCKSDB_LIB_DIR=$(deploy/build/rocksdb.sh "$machine-linux-gnu.$oldest_glibc")
export ROCKSDB_LIB_DIR ROCKSDB_STATIC=1 CARGO_INCREMENTAL=0

# Symbols are kept for the file beside the packages: whoever reads a crash needs them, whoever runs a member does not.
# zig's runtime library is left out: it would replace glibc's memcpy and memcmp, which are tuned to each processor, with
# its own. Rust brings the helpers that compiled code calls.
cargo-zigbuild rustc --locked --release --target "$triple.$oldest_glibc" -p node --bin hsraft -- \
    -C strip=none -C link-arg=-Wl,--build-id=sha1 -C link-arg=-rtlib=none >&2
realpath "${CARGO_TARGET_DIR:-target}/$triple/release/hsraft"
