# Two commands: `make run` and `make test`. Both work on a bare Debian 12 with Rust.
SHELL := /bin/bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := help

# Where the lab cluster of `make run` lives, and the first of its ports.
LAB_DIR ?= lab
LAB_PORT ?= 8080
LAB_MEMBERS ?= 3

ANNOUNCE = deploy/build/announce.sh
PREPARE = deploy/build/prepare.sh
# What the pinned tailscaled and its tests need.
CLIENT_TOOLS = go=golang-go update-ca-certificates=ca-certificates ip=iproute2 ssh=openssh-client
# A build would compile it too, but without showing its progress.
ROCKSDB = [ -n "$${ROCKSDB_LIB_DIR:-}" ] || deploy/build/rocksdb.sh >/dev/null
PROGRAM = deploy/build/program.sh
# The released program, or the one that HSRAFT_BIN names.
RELEASED = $${HSRAFT_BIN:-$$(deploy/build/release.sh)}
TARGET = $${CARGO_TARGET_DIR:-target}

SUITES_RUN = chaos-tests/suites/run.py
# The budget of `make night`, in minutes.
MINUTES ?= 480
# Tests have variables of their own with such names.
unexport MINUTES SUITE PART SINCE

.PHONY: help run stop check test night test-release suite suites features lint lint-rust lint-scripts lint-dependencies audit \
	package release site test-package old-package older-package network soak keycloak bench sim torture fuzz

help:
	@echo "make run      build hsraft and start a three-member cluster on this machine; a second run keeps its data"
	@echo "make stop     stop that cluster; its data stays in $(LAB_DIR)/"
	@echo "make check    formatting, unit tests, generated files, the manual and one simulation seed (minutes)"
	@echo "make test     the same, then property tests, ten seeds, real processes and real clients"
	@echo "make night    the long suites for MINUTES=$(MINUTES), or only SUITE=\"A B\"; resumes; the report is in night.md"
	@echo "make test-release  what a release must pass (root; up to five hours); resumes"
	@echo "make suites   list all suites; with SINCE=COMMIT, the long ones that the changes since then concern"
	@echo "make suite    run SUITE=NAME, or only its PART=NAME; HSRAFT_TEST_SEED sets the first seed"
	@echo "make lint     check lints, links in doc comments and the licenses of dependencies"
	@echo "make features update the features that all tests share, after a change of dependencies"
	@echo "make audit    check dependencies against the RustSec advisory database (needs the internet)"
	@echo "make package  build a .deb, an .rpm and a .tar.gz in dist/; ARCH=arm64 or ARCH=amd64 cross-compiles"
	@echo "make release  build the packages and the container image of the checked-out tag in dist/release/"
	@echo "make site     build the manual as a site in dist/site, and check its links (needs Node.js)"
	@echo "make network  test the package with real clients on machines with delay, NAT and slow links (root; hours)"
	@echo "make soak     run five members of the package under load and random faults; the report is in soak.md (root; two hours)"
	@echo "make keycloak install Keycloak and run it at http://127.0.0.1:$(KEYCLOAK_PORT), with the user and password admin"
	@echo "make bench    compare the speed with that of the previous release, and update performance.md (minutes); BENCH=all takes hours"
	@echo "make torture  kill, isolate and corrupt real members; the report is in torture.txt (half an hour)"
	@echo "make fuzz     run each parser under libFuzzer for ten minutes; FUZZ=\"60 policy\" sets the time and targets"
	@echo "make sim      run 200 seeds of the simulation (minutes)"

run:
	@$(ANNOUNCE) run
	@$(PREPARE)
	@$(ROCKSDB)
	@$(PROGRAM) hsraft >/dev/null
	@"$(TARGET)/debug/hsraft" lab up --members $(LAB_MEMBERS) --dir "$(LAB_DIR)" --base-port $(LAB_PORT)

stop:
	@"$(TARGET)/debug/hsraft" lab down --dir "$(LAB_DIR)"

# chaos-tests/suites/table.py says what these run, and what they build and install first.
check:
	@$(ANNOUNCE) check
	@$(PREPARE) python3=python3
	@$(SUITES_RUN) tiers check

test:
	@$(ANNOUNCE) test
	@$(PREPARE) python3=python3
	@$(SUITES_RUN) tiers check test

night:
	@$(PREPARE) python3=python3
	@exec $(SUITES_RUN) night --minutes $(MINUTES) --report night.md $(SUITE)

test-release:
	@$(PREPARE) python3=python3
	@HSRAFT_ALLOWED_SKIPS=.ci/allowed-skips.txt exec $(SUITES_RUN) release

suite:
	@$(PREPARE) python3=python3
	@exec $(SUITES_RUN) suite "$(SUITE)" $(if $(PART),--part "$(PART)")

suites:
	@$(SUITES_RUN) list $(if $(SINCE),--since "$(SINCE)")

features:
	@hakari="$$(deploy/build/tool.sh cargo-hakari)"; \
	PATH="$${hakari%/*}:$$PATH" cargo hakari generate

lint: lint-scripts lint-dependencies lint-rust

lint-rust:
	@$(ROCKSDB)
	@cargo fmt --all --check
	@cargo lint
	@cargo doc --workspace --no-deps --document-private-items
	@cargo clippy --package rust-client --features client --example rust-client --profile rust-client -- --deny warnings

lint-scripts:
	@$(PREPARE) shellcheck=shellcheck go=golang-go pip3=python3-pip
	@deploy/build/lint-scripts.sh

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

site:
	@deploy/site/build.sh

# The scenarios of chaos-tests/network/README.md: NETWORK="--runs 2 failover relay" chooses some. They install the released
# program, or DEB=FILE. The scenario `upgrade` begins with the package of OLD_RELEASE, or with OLD_DEB=FILE;
# `stopped-upgrade` with that of OLDER_RELEASE, or with OLDER_DEB=FILE.
NETWORK ?= --jobs 2 --report network.md all
OLD_RELEASE ?= bc28ab5
OLD_DEB ?= $(if $(filter all upgrade upgrade-under-load mixed-versions finalize join-older,$(NETWORK)),$$(deploy/package/old-release.sh $(OLD_RELEASE)))
OLDER_RELEASE ?= b5113fe
OLDER_DEB ?= $(if $(filter all stopped-upgrade,$(NETWORK)),$$(deploy/package/old-release.sh $(OLDER_RELEASE)))
NETWORK_TOOLS = python3=python3 dpkg-deb=dpkg debootstrap=debootstrap systemd-nspawn=systemd-container dnsmasq=dnsmasq-base \
	promtool=prometheus faketime=faketime \
	nft=nftables ping=iputils-ping openssl=openssl pgrep=procps

# These three print the path of a .deb.
test-package:
	@program="$(RELEASED)"; \
	rm -rf dist/network; \
	deploy/package/pack.sh "$$program" dist/network deb >&2; \
	realpath dist/network/*.deb

old-package:
	@deploy/package/old-release.sh $(OLD_RELEASE)

older-package:
	@deploy/package/old-release.sh $(OLDER_RELEASE)

network: $(if $(DEB),,test-package)
	@$(PREPARE) $(CLIENT_TOOLS) $(NETWORK_TOOLS)
	@clients="$$(chaos-tests/tailscale/build.sh)"; \
	old="$(OLD_DEB)"; \
	older="$(OLDER_DEB)"; \
	bench="$(if $(filter all soak upgrade-under-load abuse%,$(NETWORK)),$$($(PROGRAM) bench))"; \
	chaos-tests/network/run.py --deb $(or $(DEB),dist/network/*.deb) $${old:+--old-deb "$$old"} $${bench:+--bench "$$bench"} \
		$${older:+--older-deb "$$older"} --tailscale "$$clients" $(NETWORK)

# SOAK="--minutes 30 --seed 7" shortens it, and repeats the faults of an earlier run.
soak:
	@$(MAKE) --no-print-directory network NETWORK="--report soak.md $(SOAK) soak"

KEYCLOAK_PORT ?= 8180

keycloak:
	@folder="$$(chaos-tests/keycloak.sh)"; \
	KC_BOOTSTRAP_ADMIN_USERNAME=admin KC_BOOTSTRAP_ADMIN_PASSWORD=admin \
		"$$folder/bin/kc.sh" start-dev --http-host 127.0.0.1 --http-port $(KEYCLOAK_PORT)

# BENCH=all runs every benchmark. The baseline is the program of OLD_RELEASE, or BASELINE=PROGRAM. With PAGE= the manual stays as it is.
BENCH ?= idle load relay
PAGE ?= docs/reference/performance.md

bench:
	@$(PREPARE) tc=iproute2 python3=python3 faketime=faketime dpkg-deb=dpkg
	@$(ROCKSDB)
	@bench="$$($(PROGRAM) bench)"; \
	program="$(RELEASED)"; \
	baseline="$(or $(BASELINE),$$(deploy/package/old-release.sh --program $(OLD_RELEASE)))"; \
	ulimit -n "$$(ulimit -H -n)"; \
	HSRAFT_BIN="$$program" "$$bench" compare --baseline "$$baseline" $(if $(PAGE),--page "$(PAGE)") $(BENCH)

fuzz:
	@$(PREPARE)
	@$(ROCKSDB)
	@chaos-tests/fuzz/run.sh $(FUZZ)

sim:
	@$(PREPARE)
	@$(ROCKSDB)
	@cargo sim --seeds 200

# Kills, freezes, isolates and corrupts real members while test clients write; measurements against goals in torture.txt.
# Failpoints are only in the development build. TORTURE="goals R4" runs a part.
TORTURE_ROUNDS ?= 200
TORTURE ?= all --rounds $(TORTURE_ROUNDS)

torture:
	@$(PREPARE)
	@$(ROCKSDB)
	@torture="$$($(PROGRAM) torture)"; \
	with_failpoints="$$($(PROGRAM) hsraft)"; \
	program="$(RELEASED)"; \
	"$$torture" $(TORTURE) --program "$$program" --failing-program "$$with_failpoints" --report torture.txt
