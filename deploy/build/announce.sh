#!/usr/bin/env bash
# Says what a target of the Makefile installs and how long it takes, before it begins: announce.sh run|check|test
set -euo pipefail
cd "$(dirname "$0")/../.."
# shellcheck source=deploy/build/common.sh
source deploy/build/common.sh

if [ "$1" = test ]; then deploy/build/check-system.sh --tests; else deploy/build/check-system.sh; fi

packages="g++, make, libclang" cached=RocksDB
case $1 in
run)
    time="7 to 18 minutes the first time, then seconds"
    remains="three members on this machine, until you run: make stop"
    ;;
check)
    time="12 to 45 minutes the first time, then 3 to 6"
    packages+=", Python" cached+=", cargo-nextest"
    ;;
test)
    time="13 to 55 minutes the first time, then 4 to 10"
    packages+=", Python, Go, iproute2, procps, ssh, openssl"
    cached+=", cargo-nextest, tailscaled"
    ;;
esac
cat >&2 <<END
hsraft: make $1
  Time on two cores   $time
  System packages     $packages (with apt-get or sudo apt-get, if missing)
  Installed once      $cached (in $(cache_directory))
  Left running        ${remains:-nothing}
END
