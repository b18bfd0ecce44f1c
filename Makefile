# Two commands: `make run` and `make test`. Both work on a bare Debian 12 with Rust.
SHELL := /bin/bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := help

# Where the lab cluster of `make run` lives, and the first of its ports.
LAB_DIR ?= lab
LAB_PORT ?= 8080
LAB_MEMBERS ?= 3

# Cargo chooses the features of dependencies by what it is asked to build. A test in the list makes it choose as `make test`
# does, so that nothing is compiled twice; this one is the smallest.
BUILD = cargo build --workspace --bin hsraft --test language

PREPARE = prepared="$$(deploy/build/prepare.sh)"; eval "$$prepared"
# The same, and the pinned tailscaled with what its tests need.
PREPARE_CLIENTS = prepared="$$(deploy/build/prepare.sh go=golang-go update-ca-certificates=ca-certificates ip=iproute2 \
	ssh=openssh-client $(1))"; eval "$$prepared"; \
	clients="$$(chaos-tests/tailscale/build.sh)"; \
	export TAILSCALED="$${TAILSCALED:-$$clients/tailscaled}" TAILSCALE="$${TAILSCALE:-$$clients/tailscale}"
TARGET = $${CARGO_TARGET_DIR:-target}

.PHONY: help run stop test lint lint-scripts lint-dependencies audit package release network bench sim night torture fuzz

help:
	@echo "make run      build hsraft and start a three-member cluster on this machine; a second run keeps its data"
	@echo "make stop     stop that cluster; its data stays in $(LAB_DIR)/"
	@echo "make test     install what the tests need and run them; ends with the list of skipped tests"
	@echo "make lint     check formatting, lints and the licenses of dependencies"
	@echo "make audit    check dependencies against the RustSec advisory database (needs the internet)"
	@echo "make package  build a .deb, an .rpm and a .tar.gz in dist/; ARCH=arm64 or ARCH=amd64 cross-compiles"
	@echo "make release  build the packages and the container image of the checked-out tag in dist/release/"
	@echo "make network  test the package with real clients on machines with delay, NAT and slow links (root; hours)"
	@echo "make bench    measure failover on limited uplinks, 10,000 clients, services and the relay (20 minutes)"
	@echo "make torture  kill, isolate and corrupt real members; the report is in torture.txt (about an hour)"
	@echo "make fuzz     run each parser under libFuzzer for ten minutes; FUZZ=\"60 policy\" sets the time and targets"
	@echo "make sim      run 200 seeds of the simulation (minutes)"
	@echo "make night    run $(NIGHT_SEEDS) seeds and every mutant; the report is in night.md (hours)"

run:
	@$(PREPARE); \
	$(BUILD); \
	"$(TARGET)/debug/hsraft" lab up --members $(LAB_MEMBERS) --dir "$(LAB_DIR)" --base-port $(LAB_PORT)

stop:
	@"$(TARGET)/debug/hsraft" lab down --dir "$(LAB_DIR)"

test:
	@$(call PREPARE_CLIENTS,pip3=python3-pip); \
	cargo test --workspace --no-run; \
	HSRAFT_BIN="$$(cd "$(TARGET)" && pwd)/debug/hsraft" chaos-tests/list-skips.sh cargo test --workspace --no-fail-fast

lint: lint-scripts lint-dependencies
	@$(PREPARE); \
	cargo fmt --all --check; \
	cargo clippy --workspace --all-targets -- --deny warnings

lint-scripts:
	@deploy/build/prepare.sh shellcheck=shellcheck pip3=python3-pip >/dev/null; \
	deploy/build/lint-scripts.sh

# Cargo itself must reach its registry. Only the advisories need another host, so they have their own target.
lint-dependencies:
	@deny="$$(deploy/build/tool.sh cargo-deny)"; \
	"$$deny" --locked check bans licenses sources

audit:
	@deny="$$(deploy/build/tool.sh cargo-deny)"; \
	"$$deny" --locked check advisories

package:
	@deploy/package/build.sh $(ARCH)

release:
	@deploy/release/build.sh

# The scenarios of chaos-tests/network/README.md: NETWORK="--runs 2 failover relay" chooses some. The scenario `upgrade`
# begins with the package of OLD_RELEASE, which is built once from the history; OLD_DEB=FILE names another.
NETWORK ?= --jobs 2 --report network.md all
OLD_RELEASE ?= d730167
OLD_DEB ?= $(if $(filter all upgrade join-older,$(NETWORK)),dist/old/$(OLD_RELEASE).deb)
NETWORK_TOOLS = python3=python3 dpkg-deb=dpkg debootstrap=debootstrap systemd-nspawn=systemd-container dnsmasq=dnsmasq-base \
	promtool=prometheus \
	nft=nftables ping=iputils-ping openssl=openssl pgrep=procps

network: $(OLD_DEB)
	@$(call PREPARE_CLIENTS,$(NETWORK_TOOLS)); \
	cargo build --release -p node --bin hsraft; \
	rm -rf dist/network; \
	deploy/package/pack.sh "$(TARGET)/release/hsraft" dist/network deb; \
	chaos-tests/network/run.py --deb dist/network/*.deb $(addprefix --old-deb ,$(OLD_DEB)) --tailscale "$$clients" $(NETWORK)

# In the same target folder, so that dependencies are compiled only once. Cargo would take the old build of our own crates
# for a current one, so that is removed.
dist/old/%.deb:
	@work="$$(mktemp -d)"; trap 'rm -rf "$$work"; cargo clean --release --workspace' EXIT; \
	git clone --quiet --shared --no-checkout . "$$work"; \
	git -C "$$work" switch --quiet --detach "$$(git rev-parse --verify '$*^{commit}')"; \
	prepared="$$("$$work/deploy/build/prepare.sh" dpkg-deb=dpkg)"; eval "$$prepared"; \
	export CARGO_TARGET_DIR="$$(realpath -m "$(TARGET)")"; \
	(cd "$$work" && cargo build --locked --release -p node --bin hsraft); \
	"$$work/deploy/package/pack.sh" "$$CARGO_TARGET_DIR/release/hsraft" "$$work/dist" deb; \
	install -D -m 644 "$$work"/dist/*.deb "$@"

# The released program is measured, or the one that HSRAFT_BIN names. BENCH=all runs every benchmark, and
# BASELINE=PROGRAM measures another hsraft beside it.
BENCH ?= failover capacity load services relay

bench:
	@prepared="$$(deploy/build/prepare.sh tc=iproute2 python3=python3)"; eval "$$prepared"; \
	$(BUILD) --example bench; \
	if [ -z "$${HSRAFT_BIN:-}" ]; then \
		HSRAFT_BIN="$$(deploy/build/release.sh)"; \
		export HSRAFT_BIN; \
	fi; \
	ulimit -n "$$(ulimit -H -n)"; \
	for what in $(BENCH); do "$(TARGET)/debug/examples/bench" $$what; done

fuzz:
	@$(PREPARE); \
	chaos-tests/fuzz/run.sh $(FUZZ)

sim:
	@$(PREPARE); \
	cargo run --release -p chaos-tests --no-default-features --example sim -- --seeds 200

# Thousands of seeds; each night its own: NIGHT_FIRST defaults to a number made of the date.
NIGHT_SEEDS ?= 5000
NIGHT_FIRST ?= $(shell date +%Y%m%d)00000

night:
	@$(PREPARE); \
	cargo run --release -p chaos-tests --no-default-features --example sim -- night --count $(NIGHT_SEEDS) --first $(NIGHT_FIRST) \
		--of "$$(git describe --always --dirty 2>/dev/null || true)" --report night.md || failed=1; \
	cargo run --release -p chaos-tests --no-default-features --features mutants --example sim -- mutants --table night-mutants.md || failed=1; \
	printf '\n' >> night.md; cat night-mutants.md >> night.md; rm night-mutants.md; \
	echo "night.md"; exit "$${failed:-0}"

# Kills, freezes, isolates and corrupts real members while test clients write; measurements against goals in torture.txt.
# Failpoints are only in what is built together with the tests.
TORTURE_ROUNDS ?= 200

torture:
	@$(PREPARE); \
	cargo build --release -p node --bin hsraft; \
	cargo test --workspace --no-run; \
	"$(TARGET)/debug/examples/torture" all --rounds $(TORTURE_ROUNDS) --program "$(TARGET)/release/hsraft" \
	--failing-program "$(TARGET)/debug/hsraft" --report torture.txt
