"""What suites need before they begin. A test would build most of it itself, but at the expense of its time limit."""

from __future__ import annotations

from suite import Build


def packages(name: str, commands: str) -> Build:
    """Each as COMMAND=DEBIAN_PACKAGE or /FILE=DEBIAN_PACKAGE."""
    return Build(f"packages for {name}", f"deploy/build/prepare.sh {commands}")


def python_tools(name: str, requirements: str) -> Build:
    return Build(name, f"deploy/build/prepare.sh pip3=python3-pip; deploy/build/python-tools.sh {name} {requirements}")


# A build would compile it too, but without showing its progress.
ROCKSDB = Build("RocksDB", '[ -n "${ROCKSDB_LIB_DIR:-}" ] || deploy/build/rocksdb.sh')
HSRAFT = [ROCKSDB, Build("hsraft", "deploy/build/program.sh hsraft", "HSRAFT_BIN")]
SIMULATOR = [ROCKSDB, Build("simulator", "deploy/build/program.sh sim", "HSRAFT_TEST_SIM")]
NEXTEST = Build("nextest", "deploy/build/tool.sh cargo-nextest", "NEXTEST")
# One call of Cargo keeps all cores busy.
TEST_PROGRAMS = Build(
    "tests",
    """
    cargo build --workspace --tests --bin hsraft --example sim
    folder=$(realpath "${CARGO_TARGET_DIR:-target}")
    cargo metadata --format-version 1 --filter-platform host-tuple >"$folder/cargo.json"
    "$(deploy/build/tool.sh cargo-nextest)" nextest list --workspace --tests --list-type binaries-only \
        --message-format json >"$folder/binaries.json"
    echo "$folder"
    """,
    "TEST_BUILD",
)
TESTS = [ROCKSDB, NEXTEST, TEST_PROGRAMS, *HSRAFT[1:], *SIMULATOR[1:]]

CLIENT_PACKAGES = packages(
    "clients",
    "go=golang-go update-ca-certificates=ca-certificates ip=iproute2 ssh=openssh-client openssl=openssl pgrep=procps",
)
TAILSCALED = [CLIENT_PACKAGES, Build("tailscaled", '[ -n "${TAILSCALED:-}" ] || chaos-tests/tailscale/build.sh')]
GO_CHECKERS = [
    CLIENT_PACKAGES,
    Build("lock checker", "chaos-tests/tailscale/lock/build.sh"),
    Build("Porcupine", 'chaos-tests/porcupine/check.sh /dev/stdin <<<"[]"'),
]
OLD_TAILSCALED = Build("oldest tailscaled", "chaos-tests/tailscale/build.sh oldest", minutes=6)
OTHER_PLATFORMS = [
    Build(f"client for {platform}", f"chaos-tests/tailscale/platforms.sh {platform}", minutes=6)
    for platform in ("windows", "browser")
]
RUST_CLIENT = Build("Rust client", "deploy/build/program.sh rust-client", "HSRAFT_TEST_RUST_CLIENT", minutes=5)

SERVERS = packages(
    "servers", "haproxy=haproxy nginx=nginx-light caddy=caddy promtool=prometheus pg_ctlcluster=postgresql socat=socat"
)
KUBERNETES = [
    Build("helm", "deploy/build/tool.sh helm"),
    python_tools("kubernetes", "deploy/build/kubernetes-requirements.txt"),
]
SCHEMATHESIS = python_tools("schemathesis", "chaos-tests/openapi/requirements.txt")
CHROMIUM = packages(
    "the browser",
    "chromium=chromium fc-list=fontconfig /usr/share/fonts/opentype/noto/NotoSansCJK-Regular.ttc=fonts-noto-cjk",
)
MACHINES = packages(
    "machines",
    "debootstrap=debootstrap systemd-nspawn=systemd-container dnsmasq=dnsmasq-base nft=nftables ping=iputils-ping",
)
ANSIBLE = packages("Ansible", "ansible-playbook=ansible-core jq=jq curl=curl")

PACKAGE = Build("package", "make --silent test-package", "DEB", minutes=50)
OLD_PACKAGE = Build("previous package", "make --silent old-package", "OLD_DEB", minutes=35)
OLDER_PACKAGE = Build("package before that", "make --silent older-package", "OLDER_DEB", minutes=35)
BENCH = Build("load generator", "deploy/build/program.sh bench", minutes=2)
