"""A small internet of network namespaces that leads nowhere else.

    member ── 1:1 NAT ── uplink (tbf) ──┐
    client ─────────────────────────────┼── router: loss, cuts and DNS ── delay.py
    bucket ─────────────────────────────┘

Every host is at a site. Only packets between two sites pass through delay.py, and only while there is a distance.
"""

import itertools
import json
import re
import signal
import subprocess
import sys
from collections.abc import Iterable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path

from system import ScenarioError, end, run, start

SERVER_NAME = "hs.example.com"
ETHERNET_HEADER_BYTES = 14
UPLINK_QUEUE_MS = 150


@dataclass(eq=False)
class Host:
    number: int
    namespace: str
    address: str
    """Where the other hosts reach it."""
    site: int

    @property
    def private_address(self) -> str:
        """What a host behind NAT has on its interface."""
        return f"172.16.{self.number}.10"

    @property
    def nat_namespace(self) -> str:
        return f"{self.namespace}-nat"


@dataclass(frozen=True)
class Links:
    """The defaults are a LAN."""

    round_trip_ms: float = 0
    uplink_mbit: float | None = None
    loss_percent: float = 0
    """Of the packets in each direction."""


class Network:
    def __init__(self, subnet: int, folder: Path, cleanup: ExitStack, is_public: bool = False) -> None:
        """Clients treat a private address in a URL differently from one of the documentation range."""
        self.prefix = "203.0.113" if is_public else f"10.77.{subnet}"
        self.gateway = f"{self.prefix}.254"
        self.unused_address = f"{self.prefix}.200"
        # The name by which machines.sh finds the namespaces of this network.
        self.name = f"public-{subnet}" if is_public else f"10-77-{subnet}"
        self._router = f"hsraft-{self.name}"
        self._hosts: list[Host] = []
        self._behind_nat: list[Host] = []
        self._spare_addresses = itertools.cycle([f"{self.prefix}.{number}" for number in range(201, 250)])
        self._links = Links()
        self._records = folder / "records"
        self._add_router(cleanup)
        self._start_delay(cleanup)
        self._start_dns(folder / "dns.log", cleanup)

    def add_host(self, name: str, number: int, site: int, cleanup: ExitStack) -> Host:
        """A host with its public address on its interface."""
        host = Host(number, f"{self._router}-{name}", f"{self.prefix}.{number}", site)
        self._plug_in(host, host.namespace, cleanup)
        self.shape(self._links)
        return host

    def add_host_behind_nat(self, name: str, number: int, cleanup: ExitStack) -> Host:
        """A host as in a cloud, at a site of its own."""
        host = Host(number, f"{self._router}-{name}", f"{self.prefix}.{number}", site=number)
        inner_gateway = f"172.16.{number}.1"
        self._plug_in(host, host.nat_namespace, cleanup)
        _add_namespace(host.namespace, cleanup)
        _ip(
            host.nat_namespace,
            f"link add inner up type veth peer name eth0 netns {host.namespace}",
            f"address add {inner_gateway}/24 dev inner",
        )
        _connect(host.namespace, f"{host.private_address}/24", inner_gateway)
        _enable_forwarding(host.nat_namespace)
        _translate(host)
        self._behind_nat.append(host)
        self.shape(self._links)
        return host

    def shape(self, links: Links) -> None:
        """Applies to all pairs of sites, and to the uplink of every host behind NAT."""
        self._links = links
        pairs = itertools.permutations(self._hosts, 2) if links.round_trip_ms else ()
        distant = [(a, b) for a, b in pairs if a.site != b.site]
        self._tell_delay(json.dumps([(a.address, b.address, links.round_trip_ms / 2000) for a, b in distant]))
        rules = ["flush set ip links distant", *_elements("distant", distant), "flush chain ip links loss"]
        if links.loss_percent:
            rules.append(f"add rule ip links loss numgen random mod 10000 < {round(links.loss_percent * 100)} drop")
        _nft(self._router, "\n".join(rules))
        for host in self._behind_nat:
            queue = "pfifo"
            if links.uplink_mbit is not None:
                queue = f"tbf rate {links.uplink_mbit}mbit burst 6kb latency {UPLINK_QUEUE_MS}ms"
            run("tc", "-n", host.nat_namespace, "qdisc", "replace", "dev", "eth0", "root", *queue.split())

    def cut(self, host: Host, others: Iterable[Host]) -> None:
        """Drops the packets between them, in both directions and without an ICMP error, until `heal`."""
        pairs = [pair for other in others for pair in ((host, other), (other, host))]
        _nft(self._router, "\n".join(_elements("cut", pairs)))

    def isolate(self, host: Host) -> None:
        """Like `cut`, from every host that exists or is added later."""
        _nft(self._router, f"add element ip links isolated {{ {host.address} }}")

    def drop_large_packets(self, host: Host) -> None:
        """Those of full size to this host, as on a path with a small MTU and no ICMP, until `heal`."""
        _nft(self._router, f"add element ip links small_mtu {{ {host.address} }}")

    def heal(self) -> None:
        _nft(self._router, "\n".join(f"flush set ip links {name}" for name in ("cut", "isolated", "small_mtu")))

    @contextmanager
    def without_hairpin(self, host: Host) -> Iterator[None]:
        """Meanwhile the host does not reach itself at its public address."""
        chain = "chain forward { type filter hook forward priority filter; iifname inner oifname inner drop; }"
        _nft(host.nat_namespace, f"table ip hairpin {{\n{chain}\n}}")
        try:
            yield
        finally:
            _nft(host.nat_namespace, "delete table ip hairpin")

    @contextmanager
    def inbound_closed(self, host: Host, port: int, drops_replies: bool) -> Iterator[None]:
        """Meanwhile packets to that TCP port are dropped. A security group still passes those that come from it."""
        rules = f"oifname inner tcp dport {port} drop;"
        if drops_replies:
            rules += f" iifname inner tcp sport {port} drop;"
        chain = f"chain forward {{ type filter hook forward priority filter; {rules} }}"
        _nft(host.nat_namespace, f"table ip firewall {{\n{chain}\n}}")
        try:
            yield
        finally:
            _nft(host.nat_namespace, "delete table ip firewall")

    def change_address(self, host: Host) -> None:
        """Gives a host behind NAT another public address. Connections at the old one go silent."""
        taken = {known.address for known in self._hosts}
        old, host.address = host.address, next(address for address in self._spare_addresses if address not in taken)
        _ip(self._router, f"route delete {old}", f"route add {host.address} dev port{host.number}")
        _ip(host.nat_namespace, f"address add {host.address}/32 dev eth0", f"address delete {old}/32 dev eth0")
        _nft(host.nat_namespace, "flush table ip nat")
        _translate(host)
        self.shape(self._links)

    def publish(self, hosts: Iterable[Host], ipv6: Iterable[str] = ()) -> None:
        """Replaces the A and AAAA records of the server's name."""
        addresses = [*(host.address for host in hosts), *ipv6]
        self._records.write_text("".join(f"{address} {SERVER_NAME}\n" for address in addresses))
        self._dns.send_signal(signal.SIGHUP)

    def measure_round_trip_ms(self, source: Host, destination: Host) -> float:
        output = run("ip", "netns", "exec", source.namespace, "ping", "-qc5", "-i0.05", "-W2", destination.address)
        return float(re.findall(r"min/avg/max/mdev = ([\d.]+)", output)[0])

    def uplink_bytes(self, host: Host) -> int:
        """The counter of what the host's uplink has sent."""
        return self._uplink_counter(host, "bytes")

    def uplink_packets(self, host: Host) -> int:
        return self._uplink_counter(host, "packets")

    def uplink_ip_bytes(self, host: Host) -> int:
        return self.uplink_bytes(host) - ETHERNET_HEADER_BYTES * self.uplink_packets(host)

    def _uplink_counter(self, host: Host, name: str) -> int:
        queues = json.loads(run("tc", "-n", host.nat_namespace, "-s", "-j", "qdisc", "show", "dev", "eth0"))
        return int(queues[0][name])

    def _add_router(self, cleanup: ExitStack) -> None:
        if Path("/run/netns", self._router).exists():
            raise ScenarioError(f"the network namespace {self._router} is in use; choose another --subnet")
        _add_namespace(self._router, cleanup)
        _enable_forwarding(self._router)
        # Unused and private addresses swallow packets, as on the internet. For all others there is no route.
        _ip(
            self._router,
            f"address add {self.gateway}/32 dev lo",
            f"route add blackhole {self.prefix}.0/24",
            "route add blackhole 172.16.0.0/16",
        )
        _nft(
            self._router,
            """table ip links {
                set distant { type ipv4_addr . ipv4_addr; }
                set cut { type ipv4_addr . ipv4_addr; }
                set isolated { type ipv4_addr; }
                set small_mtu { type ipv4_addr; }
                chain loss { }
                chain arrival {
                    type filter hook prerouting priority mangle
                    ip saddr @isolated drop
                    ip daddr @isolated drop
                    ip saddr . ip daddr @cut drop
                    ip daddr @small_mtu meta length > 1400 drop
                    iifname "delay" accept
                    jump loss
                    ip saddr . ip daddr @distant meta mark set 1
                }
            }""",
        )

    def _start_delay(self, cleanup: ExitStack) -> None:
        command = ["ip", "netns", "exec", self._router, sys.executable, str(Path(__file__).with_name("delay.py"))]
        self._delay = subprocess.Popen([*command, "delay"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0)
        cleanup.callback(end, self._delay)
        self._await_delay()
        _ip(
            self._router,
            "link set delay txqueuelen 10000 up",
            "route add default dev delay table 1",
            "rule add fwmark 1 table 1",
        )

    def _tell_delay(self, line: str) -> None:
        assert self._delay.stdin is not None
        self._delay.stdin.write(f"{line}\n".encode())
        self._await_delay()

    def _await_delay(self) -> None:
        assert self._delay.stdout is not None
        if not self._delay.stdout.readline():
            raise ScenarioError(f"delay.py ended with {self._delay.wait()}")

    def _start_dns(self, log: Path, cleanup: ExitStack) -> None:
        self._records.write_text("")
        options = "--no-daemon --conf-file= --no-resolv --no-hosts --local=/#/ --local-ttl=60".split()
        self._dns = start(
            "ip", "netns", "exec", self._router, "dnsmasq", *options, f"--addn-hosts={self._records}", log=log
        )
        cleanup.callback(end, self._dns)

    def _plug_in(self, host: Host, namespace: str, cleanup: ExitStack) -> None:
        port = f"port{host.number}"
        _add_namespace(namespace, cleanup)
        _ip(
            self._router,
            f"link add {port} up type veth peer name eth0 netns {namespace}",
            f"route add {host.address} dev {port}",
        )
        # The kernel removes a namespace some time after its name, and the next scenario may need the port before that.
        cleanup.callback(_remove_port, self._router, port)
        _connect(namespace, f"{host.address}/32", self.gateway)
        self._hosts.append(host)
        cleanup.callback(self._hosts.remove, host)


def _translate(host: Host) -> None:
    _nft(
        host.nat_namespace,
        f"""table ip nat {{
            chain inbound {{
                type nat hook prerouting priority dstnat
                ip daddr {host.address} dnat to {host.private_address}
            }}
            chain outbound {{
                type nat hook postrouting priority srcnat
                ip saddr {host.private_address} snat to {host.address}
            }}
            # Connection tracking would go on sending from an address that the host no longer has.
            chain egress {{
                type filter hook postrouting priority srcnat + 1
                oifname eth0 ct status snat,dnat ip saddr != {host.address} drop
            }}
        }}""",
    )


def _ip(namespace: str, *commands: str) -> None:
    run("ip", "-n", namespace, "-batch", "-", stdin="\n".join(commands) + "\n")


def _nft(namespace: str, rules: str) -> None:
    run("ip", "netns", "exec", namespace, "nft", "-f", "-", stdin=rules + "\n")


def _elements(name: str, pairs: Iterable[tuple[Host, Host]]) -> list[str]:
    return [f"add element ip links {name} {{ {a.address} . {b.address} }}" for a, b in pairs]


def _add_namespace(name: str, cleanup: ExitStack) -> None:
    run("ip", "netns", "add", name)
    cleanup.callback(_remove_namespace, name)
    _ip(name, "link set lo up")


def _remove_namespace(name: str) -> None:
    # `machines.sh down` may have removed it.
    if Path("/run/netns", name).exists():
        run("ip", "netns", "delete", name)


def _remove_port(router: str, port: str) -> None:
    if Path("/run/netns", router).exists():
        _ip(router, f"link delete {port}")


def _connect(namespace: str, address: str, gateway: str) -> None:
    _ip(
        namespace,
        f"address add {address} dev eth0",
        # Without segmentation offload, loss and queues see packets of the size they have on a wire.
        "link set eth0 gso_max_segs 1 up",
        # Debian's default, whatever this kernel's is. Unlike BBR it fills the queue and slows down on loss.
        f"route add default via {gateway} dev eth0 onlink congctl cubic",
    )


def _enable_forwarding(namespace: str) -> None:
    # Delayed packets come from the TUN device, which a reverse path filter would take for spoofing.
    settings = ["net.ipv4.ip_forward=1", "net.ipv4.conf.all.rp_filter=0", "net.ipv4.conf.default.rp_filter=0"]
    run("ip", "netns", "exec", namespace, "sysctl", "-qw", *settings)
