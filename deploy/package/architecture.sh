# shellcheck shell=bash disable=SC2034 # the scripts that source this use the variables
# What the released program is built for.

# That of EL 8. Debian 11 and Ubuntu 20.04 have 2.31.
oldest_glibc=2.28

# set_architecture NAME sets `machine` as the kernel and rpm call it, `debian` as dpkg does, and the path of the `loader`.
set_architecture() {
    case $1 in
    amd64 | x86_64) machine=x86_64 debian=amd64 loader=/lib64/ld-linux-x86-64.so.2 ;;
    arm64 | aarch64) machine=aarch64 debian=arm64 loader=/lib/ld-linux-aarch64.so.1 ;;
    *) echo "hsraft: packages are made for amd64 and arm64, not for $1" >&2; return 1 ;;
    esac
}

# The same for the architecture that PROGRAM is built for.
set_architecture_of() {
    local name
    name=$(LC_ALL=C readelf --file-header "$1" | sed -n 's/^ *Machine: *//p') || return
    case $name in
    *X86-64) set_architecture amd64 ;;
    AArch64) set_architecture arm64 ;;
    *) set_architecture "$name" ;;
    esac
}
