name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    # The tests need Debian 12 and root, and create network namespaces, loop devices and systemd machines.
    container:
      image: rust:1.95-bookworm
      options: --privileged --init --cgroupns=host --volume /dev:/dev
    env:
      HSRAFT_CACHE: /var/cache/hsraft
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      # The seeds of the tests come from the commit.
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/setup-node@v4
        with:
          node-version: 22
      # RocksDB, the Tailscale client and the tools; the Rust build is too large for the cache.
      - uses: actions/cache@v4
        with:
          path: |
            /var/cache/hsraft/rocksdb-*
            /var/cache/hsraft/tailscale-*
            /var/cache/hsraft/cargo-*
            /var/cache/hsraft/helm-*
            /var/cache/hsraft/actionlint-*
          key: tools-${{ hashFiles('Cargo.lock', 'chaos-tests/tailscale/go.*', 'deploy/build/*.sh') }}
      - run: rustup component add clippy rustfmt
      - run: .ci/run
      - run: make audit
