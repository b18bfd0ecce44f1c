#!/usr/bin/env bash
# Fails at once on a system that cannot build hsraft, or with --tests on one that cannot run all tests.
set -euo pipefail
cd "$(dirname "$0")/../.."
# shellcheck source=deploy/build/common.sh
source deploy/build/common.sh

supported="Use Debian 12, Ubuntu 22.04, Rocky 9 or a later version, on x86-64 or arm64; a virtual machine or a container will do."
case $(uname -sm) in
"Linux x86_64" | "Linux aarch64") ;;
*) die "cannot build on $(uname -sm). $supported" ;;
esac
getconf GNU_LIBC_VERSION >/dev/null 2>&1 || die "cannot build on a system without glibc. $supported"

oldest_rust=$(sed -n 's/^rust-version = "\(.*\)"/\1/p' Cargo.toml)
rust=$(cargo --version 2>/dev/null | cut -d ' ' -f 2) || die "Rust is missing. Install $oldest_rust or later with rustup."
! is_older "$rust" "$oldest_rust" || die "Rust $rust is too old. Install $oldest_rust or later: rustup update stable"

# What is missing will be installed, and checked then.
if compiler=$(${CXX:-g++} -dumpversion 2>/dev/null) && is_older "$compiler" 11; then
    die "${CXX:-g++} $compiler is too old: RocksDB needs 11 or later. $supported"
fi
if [ "${1:-}" = --tests ] && python=$(python3 --version 2>/dev/null) && is_older "${python#* }" 3.11; then
    die "make test needs Python 3.11, as in Debian 12, and this system has $python. make run and make check do not need it."
fi
