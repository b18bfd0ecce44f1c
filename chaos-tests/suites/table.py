"""Every suite of tests. suite.py describes the columns, and docs/development/testing.md the tiers.

The tiers `check`, `test` and `ci` take their seeds from the commit. The night gives each step seeds of its own.
"""

from __future__ import annotations

import re
import subprocess
from collections.abc import Callable, Sequence
from fnmatch import fnmatchcase

from builds import (
    ANSIBLE,
    BENCH,
    CHROMIUM,
    CLIENT_PACKAGES,
    GO_CHECKERS,
    HSRAFT,
    KUBERNETES,
    MACHINES,
    OLD_PACKAGE,
    OLD_TAILSCALED,
    OLDER_PACKAGE,
    OTHER_PLATFORMS,
    PACKAGE,
    ROCKSDB,
    RUST_CLIENT,
    SCHEMATHESIS,
    SERVERS,
    SIMULATOR,
    TAILSCALED,
    TESTS,
)
from suite import BACKGROUND, ROOT, WAITING, Suite

EVERYTHING = ["."]
BUILD = ["Cargo.toml", "Cargo.lock", ".cargo", "deploy/build/r*.sh"]
CORE = [
    *BUILD,
    "state-machine/*src/*",
    "raft/*src/*",
    "node/server/src",
    "derp/src",
    "admin/health/src",
    "admin/limits/src",
]
API = ["admin/src", "admin/api/src"]
PROGRAM = [*CORE, *API, "node/src", "admin/cli/src", "admin/resilience/src", "admin/headscale/src"]
SIMULATION = [*CORE, "admin/src/cluster*", "chaos-tests/src", "chaos-tests/examples/sim"]
PROCESSES = [*PROGRAM, "chaos-tests/src/torture", "chaos-tests/src/harness*", "chaos-tests/src/client*"]
PACKAGED = [*PROGRAM, "deploy/package", "deploy/systemd", "deploy/config", "chaos-tests/machines.sh"]
NETWORK = [*PACKAGED, "chaos-tests/network/*.py", "chaos-tests/tailscale/go.mod", "deploy/prometheus"]
BENCHMARKED = [*CORE, "chaos-tests/examples/bench"]
CONSOLE = [*API, "admin/console/*src/*", "admin/console/dist", "admin/console/tests", "admin/console/package-lock.json"]
PAGES_THAT_ARE_RUN = [
    f"docs/*/{page}.md" for page in ("first-cluster", "backups", "membership", "upgrades", "disaster-recovery")
]

# As many as one Rust test may use (chaos-tests/support).
CASES = 10_000
SEEDS = '"$HSRAFT_TEST_SIM" --seeds "$SEEDS"'
UPGRADES = ("upgrade", "upgrade-under-load", "mixed-versions", "finalize", "join-older")
PLATFORMS = ("windows-client", "browser-client")


def named(names: str) -> Callable[[], Sequence[str]]:
    return names.split


def names_in(file: str, pattern: str) -> Callable[[], Sequence[str]]:
    return lambda: re.findall(pattern, (ROOT / file).read_text(), re.MULTILINE)


def scenarios(*patterns: str, but: Sequence[str] = ()) -> Callable[[], Sequence[str]]:
    """Those of `make network`, with each variant."""

    def names() -> Sequence[str]:
        command = ["python3", "-B", "-c", "import run; print(*run.SCENARIOS)"]
        known = subprocess.check_output(command, cwd=ROOT / "chaos-tests/network", text=True).split()
        return [name for name in known if name not in but and any(fnmatchcase(name, it) for it in patterns)]

    return names


# fmt: off
SUITES = [
    Suite("format", "check", 0.5, ["*.rs"], command="""
          if cargo fmt --version >/dev/null 2>&1; then cargo fmt --all --check
          else echo "format: rustfmt is not installed" >>"$HSRAFT_SKIPS"; fi"""),
    Suite("unit", "check", 5, EVERYTHING, TESTS, tests=["*"], seeds=CASES, threads=6),
    Suite("table", "check", 0.5, EVERYTHING, TESTS,
          command="cd chaos-tests/suites; python3 -B -m unittest discover --start-directory tests"),
    Suite("determinism", "check", 5, SIMULATION, SIMULATOR, seeds=1, lane=BACKGROUND,
          command=f"{SEEDS} --twice --quiet"),

    Suite("simulation", "test", 3, SIMULATION, SIMULATOR, seeds=10, lane=BACKGROUND, command=SEEDS),
    Suite("properties", "test", 2, [*CORE, *API], [*TESTS, *GO_CHECKERS], seeds=CASES, lane=BACKGROUND, tests=[
          "policy::oracle", "state-machine::laws", "netmap::law", "chaos-tests::peers lock_chains::*",
          "reachability tests::agreement::*", "reachability tests::review::*",
          "server settings::tests::an_unedited_file_*"]),
    Suite("processes", "test", 4, PROCESSES, [*TESTS, *TAILSCALED, *GO_CHECKERS], seeds=CASES, threads=6, tests=[
          "node::process", "chaos-tests::fleets", "chaos-tests::torture", "chaos-tests::machines quick_start::*",
          *(f"chaos-tests::peers {module}::*" for module in (
              "app_connectors", "federation", "lab", "posture", "services", "taildrop", "tailscaled"))]),

    Suite("scripts", "ci", 9, SIMULATION, SIMULATOR, seeds=1, lane=BACKGROUND, command='"$HSRAFT_TEST_SIM" scripts'),
    Suite("more-simulation", "ci", 3, SIMULATION, SIMULATOR, seeds=20, lane=BACKGROUND,
          command='"$HSRAFT_TEST_SIM" --seeds 10 --from $((HSRAFT_TEST_SEED + 10)) --quiet'),
    Suite("rust-lints", "ci", 3, ["*.rs", "*.toml"], [ROCKSDB], lane=BACKGROUND, command="make lint-rust"),
    Suite("other-lints", "ci", 1, EVERYTHING, command="make lint-scripts lint-dependencies site"),
    Suite("integrations", "ci", 4, [*PROGRAM, "deploy", "admin/console", "chaos-tests/openapi"],
          [*TESTS, *TAILSCALED, SERVERS, *KUBERNETES, SCHEMATHESIS], seeds=1, tests=[
          "chaos-tests::house operators::the_*", "chaos-tests::house packages::*",
          "chaos-tests::house alerts::promtool_*", "chaos-tests::peers proxies::*",
          "chaos-tests::peers schemathesis::*", "admin *::a_real_postgres_*", "chaos-tests::sim_smoke",
          "chaos-tests::console console_lints_pass", "chaos-tests::console console_types_are_correct"]),
    Suite("browser", "ci", 10, CONSOLE, [*TESTS, *TAILSCALED, CHROMIUM],
          tests=["chaos-tests::console console_works_in_a_browser*"]),
    Suite("across-clouds", "ci", 6, NETWORK, [*TESTS, *TAILSCALED, MACHINES], needs_root=True, lane=WAITING,
          tests=["chaos-tests::machines across_clouds::*"]),

    Suite("seed-sweep", "night", 120, SIMULATION, SIMULATOR, seeds=20, rounds=60, command=f"{SEEDS} --quiet"),
    Suite("script-sweep", "night", 60, SIMULATION, SIMULATOR, seeds=4, rounds=3,
          command=f'{SEEDS} --script "$PART" --quiet',
          parts=names_in("chaos-tests/src/sim/scripts.rs", r'Script::\w+\("([^"]+)"')),
    Suite("mutants", "night", 30, SIMULATION, SIMULATOR, seeds=100,
          command='"$HSRAFT_TEST_SIM" mutants --mutant "$PART" --within "$SEEDS"',
          parts=names_in("chaos-tests/src/sim/mutants.rs", r'^ +mutant\("([^"]+)"')),
    Suite("property-sweep", "night", 45, [*CORE, *API], [*TESTS, *GO_CHECKERS], seeds=CASES, rounds=8,
          repeats=["unit", "properties"], threads=6),
    Suite("process-sweep", "night", 15, PROCESSES, [*TESTS, *TAILSCALED, *GO_CHECKERS], seeds=CASES, rounds=4,
          repeats=["processes"]),
    Suite("authorization-mutants", "night", 1, [*BUILD, *API, "state-machine/src/access*"], TESTS,
          tests=["admin access::properties::each_removed_check_is_found"]),
    Suite("api-requests", "night", 5, [*BUILD, *API, "chaos-tests/openapi"], [*HSRAFT, CLIENT_PACKAGES, SCHEMATHESIS],
          seeds=1, command='chaos-tests/openapi/run.sh "$HSRAFT_BIN" --seed "$HSRAFT_TEST_SEED"'),
    Suite("other-clients", "night", 2, [*CORE, "chaos-tests/tailscale", "chaos-tests/rust-client"],
          [*TESTS, *TAILSCALED, OLD_TAILSCALED, RUST_CLIENT], tests=[
          "chaos-tests::peers tailscaled::the_oldest_*", "chaos-tests::fleets devices::*",
          "chaos-tests::fleets policy::*"]),
    Suite("browser-variants", "night", 15, CONSOLE, [*TESTS, *TAILSCALED, CHROMIUM], repeats=["browser"],
          exhaustive=True),
    Suite("console-speed", "night", 10, CONSOLE, [*HSRAFT, CHROMIUM],
          command="cd admin/console; [ -d node_modules ] || npm ci; npm run measure"),
    Suite("manual-on-machines", "night", 10, [*PACKAGED, "chaos-tests/tests/machines*", *PAGES_THAT_ARE_RUN],
          [*TESTS, *TAILSCALED, MACHINES], needs_root=True,
          tests=["chaos-tests::machines three_machines_*", "chaos-tests::machines an_upgrade_*"]),
    Suite("ansible", "night", 20, [*PACKAGED, "deploy/ansible/*.yml", "deploy/ansible/*/*"],
          [*HSRAFT, CLIENT_PACKAGES, MACHINES, ANSIBLE], needs_root=True,
          command='deploy/ansible/tests/machines.sh "$HSRAFT_BIN"'),
    Suite("lab-drills", "night", 5, PROGRAM, HSRAFT, command="""
          "$HSRAFT_BIN" lab up --dir "$TMPDIR/lab" --base-port 18080 >/dev/null
          trap '"$HSRAFT_BIN" lab down --dir "$TMPDIR/lab"' EXIT
          "$HSRAFT_BIN" cluster drill run "$PART" --lab "$TMPDIR/lab" --yes""",
          parts=named("node-replace quorum-loss-recovery full-disaster")),
    Suite("fuzz", "night", 55, [*CORE, "admin/api/src", "chaos-tests/fuzz"], [ROCKSDB], seeds=1,
          command='chaos-tests/fuzz/run.sh 300 "$PART"',
          parts=names_in("chaos-tests/fuzz/src/lib.rs", r"^pub mod (\w+);")),
    Suite("torture", "night", 40, [*PROCESSES, "chaos-tests/examples/torture.rs"], [ROCKSDB, PACKAGE], seeds=1,
          command='make torture TORTURE="$PART"', parts=named("kills failpoints goals")),
    Suite("network", "night", 480, NETWORK, [*TAILSCALED, CHROMIUM, PACKAGE, BENCH], needs_root=True,
          command='make network NETWORK="--runs 2 $PART"',
          parts=scenarios("*", but=[*UPGRADES, *PLATFORMS, "stopped-upgrade", "soak"])),
    Suite("stopped-upgrade", "night", 5, NETWORK, [*TAILSCALED, PACKAGE, OLDER_PACKAGE], needs_root=True,
          command='make network NETWORK="$PART"', parts=scenarios("stopped-upgrade")),
    Suite("other-platforms", "night", 8, [*NETWORK, "chaos-tests/tailscale"],
          [*TAILSCALED, *OTHER_PLATFORMS, PACKAGE, BENCH], needs_root=True,
          command='make network NETWORK="$PART"', parts=scenarios(*PLATFORMS)),
    Suite("benchmarks", "night", 120, BENCHMARKED, [ROCKSDB, PACKAGE, OLD_PACKAGE, BENCH],
          command='make bench BENCH="$PART" PAGE=',
          parts=named("idle traffic load services relay failover capacity handover access ageing")),

    Suite("ci", "release", 25, EVERYTHING, seeds=CASES, needs_root=True, command=".ci/run"),
    Suite("advisories", "release", 1, EVERYTHING, command="make audit", always=True),
    Suite("upgrades", "release", 35, NETWORK, [*TAILSCALED, PACKAGE, OLD_PACKAGE, BENCH], needs_root=True,
          command='make network NETWORK="$PART"', parts=scenarios(*UPGRADES)),
    Suite("package", "release", 20, NETWORK, [*TAILSCALED, PACKAGE], needs_root=True,
          command='make network NETWORK="--runs 2 $PART"', parts=scenarios("create", "failover:3", "host-failure")),
    Suite("soak", "release", 130, NETWORK, [*TAILSCALED, PACKAGE, BENCH], seeds=1, needs_root=True,
          command='make network NETWORK="--report soak.md $PART"', parts=scenarios("soak")),
]
# fmt: on
