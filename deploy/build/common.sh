# shellcheck shell=bash
# What the build scripts share. Source it in the root of the repository.

say() { printf 'hsraft: %s\n' "$*" >&2; }
die() {
    say "$*"
    exit 1
}

# Prints the directory for what is built or downloaded once and serves every clone.
cache_directory() {
    local directory
    for directory in "${HSRAFT_CACHE:-${XDG_CACHE_HOME:-${HOME:-/nowhere}/.cache}/hsraft}" target/cache; do
        if mkdir -p "$directory" 2>/dev/null && [ -w "$directory" ]; then
            realpath "$directory"
            return
        fi
    done
    die "cannot write to the cache; set HSRAFT_CACHE to a directory that can be written"
}

# is_older 1.9 1.10
is_older() { ! printf '%s\n' "$2" "$1" | sort --version-sort --check=silent; }
