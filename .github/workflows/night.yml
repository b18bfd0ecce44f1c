name: Night

on:
  schedule:
    - cron: "17 18 * * *"
  workflow_dispatch:

permissions:
  contents: read

# Each night continues the record of the one before.
concurrency: night

jobs:
  night:
    runs-on: ubuntu-24.04
    timeout-minutes: 355
    # The tests need Debian 12 and root, and create network namespaces, loop devices and systemd machines.
    container:
      image: rust:1.95-bookworm
      options: --privileged --init --cgroupns=host --volume /dev:/dev
    env:
      HSRAFT_CACHE: /var/cache/hsraft
      HSRAFT_ALLOWED_SKIPS: .ci/allowed-skips.txt
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/setup-node@v4
        with:
          node-version: 22
      - run: rustup component add clippy rustfmt
      - uses: actions/cache/restore@v4
        with:
          path: |
            test-results/night.jsonl
            target/fuzz
          key: night-${{ github.run_id }}-${{ github.run_attempt }}
          restore-keys: night-
      - run: make night MINUTES=330
      - if: always()
        uses: actions/cache/save@v4
        with:
          path: |
            test-results/night.jsonl
            target/fuzz
          key: night-${{ github.run_id }}-${{ github.run_attempt }}
      - if: always()
        run: cat night.md >>"$GITHUB_STEP_SUMMARY"
      - if: always()
        uses: actions/upload-artifact@v4
        with:
          name: night
          path: test-results/
