#!/usr/bin/env bash
# Builds the released program and prints its path: release.sh [amd64|arm64], by default for this machine's architecture.
# Further arguments name tools to install as well, as for prepare.sh.
#
# zig compiles the C and C++ and links, because it can do so against an older glibc than this machine's and for another
# architecture. It links its own C++ runtime statically.
set -euo pipefail
cd "$(dirname "$0")/../.."
die() { echo "hsraft: $*" >&2; exit 1; }

# shellcheck source=deploy/package/architecture.sh
source deploy/package/architecture.sh
set_architecture "${1:-$(uname -m)}"
triple=$machine-unknown-linux-gnu

# Before RocksDB takes its minutes. Without any Rust, prepare.sh says what to do.
if command -v rustc >/dev/null && [ ! -d "$(rustc --print target-libdir --target "$triple")" ]; then
    rustup target add "$triple" >&2 || die "Rust's standard library for $triple is missing, and rustup did not add it"
fi
prepared=$(deploy/build/prepare.sh --zig "$machine-linux-gnu.$oldest_glibc" "${@:2}")
eval "$prepared"

# Symbols are kept for the file beside the packages: whoever reads a crash needs them, whoever runs a member does not.
# zig's runtime library is left out: it would replace glibc's memcpy and memcmp, which are tuned to each processor, with
# its own. Rust brings the helpers that compiled code calls.
cargo-zigbuild rustc --locked --release --target "$triple.$oldest_glibc" -p node --bin hsraft -- \
    -C strip=none -C link-arg=-Wl,--build-id=sha1 -C link-arg=-rtlib=none >&2
realpath "${CARGO_TARGET_DIR:-target}/$triple/release/hsraft"
