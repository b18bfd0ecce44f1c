"""Tailscale's client for Windows under Wine, and its client for browsers in Chromium, each on a host of its own."""

import json
import os
import queue
import shutil
import signal
import subprocess
import threading
from contextlib import ExitStack, suppress
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from lab import Lab
from network import SERVER_NAME, Host
from system import attempt, inside, run

HOST_NUMBER = 80
FETCH_SECS = 5
SOCKS = "127.0.0.1:1055"
PAGE_PORT = 8000


class Desktop:
    """A host whose DNS and trusted certificates are the lab's."""

    def __init__(self, platform: str, lab: Lab, logs: Path, cleanup: ExitStack) -> None:
        self.name = platform
        self.host = lab.network.add_host(platform, HOST_NUMBER, HOST_NUMBER, cleanup)
        self.folder = lab.folder / platform
        self.folder.mkdir()
        cleanup.callback(shutil.rmtree, self.folder, ignore_errors=True)
        (self.folder / "resolv.conf").write_text(f"nameserver {lab.network.gateway}\n")
        mounts = 'mount --bind "$0" /etc/resolv.conf && mount --bind "$1" /etc/ssl/certs/ca-certificates.crt'
        self._shell: tuple[str | Path, ...] = (
            *("ip", "netns", "exec", self.host.namespace, "unshare", "--mount"),
            *("sh", "-c", f'{mounts} && shift && exec "$@"', self.folder / "resolv.conf", lab.authority),
            *("env", "-i", "PATH=/usr/bin:/bin", f"HOME={self.folder}"),
        )
        self._log = logs / f"{platform}.log"
        cleanup.callback(self._end_processes)

    def converse(self, *command: str | Path, folder: Path) -> subprocess.Popen[str]:
        """Starts a program that is talked to line by line."""
        with self._log.open("ab") as log:
            pipe = subprocess.PIPE
            return subprocess.Popen(
                [*self._shell, *command], cwd=folder, stdin=pipe, stdout=pipe, stderr=log, text=True
            )

    def spawn(self, *command: str | Path) -> subprocess.Popen[bytes]:
        """Wine's services keep inherited pipes open, so all output goes to the log."""
        with self._log.open("ab") as log:
            return subprocess.Popen([*self._shell, *command], stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def _end_processes(self) -> None:
        """The programs start others that outlive them. The namespace has nothing else."""
        for process in run("ip", "netns", "pids", self.host.namespace).split():
            with suppress(ProcessLookupError):
                os.kill(int(process), signal.SIGKILL)


class OtherClient(Desktop):
    def __init__(self, platform: str, lab: Lab, logs: Path, cleanup: ExitStack) -> None:
        script = Path(__file__).resolve().parents[1] / "tailscale/platforms.sh"
        self.built = Path(subprocess.check_output([script, platform], text=True).strip())
        super().__init__(platform, lab, logs, cleanup)

    def fetch(self, url: str) -> str:
        """The body of a page in the tailnet, or why there is none."""
        raise NotImplementedError


class WindowsClient(OtherClient):
    """Wine has no Wintun, so it uses userspace networking, and its SOCKS proxy leads into the tailnet."""

    def __init__(self, lab: Lab, logs: Path, cleanup: ExitStack, auth_key: str, members: list[Host]) -> None:
        super().__init__("windows", lab, logs, cleanup)
        environment = ("WINEDEBUG=-all", "TS_NO_LOGS_NO_SUPPORT=true", "TS_DISABLE_PORTMAPPER=true")
        self.spawn(*environment, "WINEDLLOVERRIDES=mscoree,mshtml=", "wine", "wineboot", "--init").wait(300)
        self.spawn(*environment, "wine", "winecfg", "-v", "win10").wait(60)
        system = self.folder / ".wine/drive_c/windows/system32"
        for library in self.built.glob("*.dll"):
            (system / library.name).unlink(missing_ok=True)
            shutil.copy(library, system)
        (system / "drivers/etc/hosts").write_text("".join(f"{host.address} {SERVER_NAME}\n" for host in members))
        config = {
            "Version": "alpha0",
            "ServerURL": f"https://{SERVER_NAME}",
            "AuthKey": auth_key,
            "Hostname": self.name,
        }
        (self.folder / "config.json").write_text(json.dumps(config))
        self.spawn(
            *(*environment, "WINEDLLOVERRIDES=iphlpapi=n", "wine", self.built / "tailscaled.exe"),
            *("--tun=userspace-networking", f"--socks5-server={SOCKS}", f"--config=Z:{self.folder}/config.json"),
        )

    def fetch(self, url: str) -> str:
        curl = ("curl", "-sS", f"-m{FETCH_SECS}", "--noproxy", "", "--socks5-hostname", SOCKS, url)
        return attempt("ip", "netns", "exec", self.host.namespace, *curl).stdout


class BrowserClient(OtherClient):
    """The page asks a local server what to fetch, and posts the result."""

    def __init__(self, lab: Lab, logs: Path, cleanup: ExitStack, auth_key: str) -> None:
        super().__init__("browser", lab, logs, cleanup)
        shutil.copytree(self.built, self.folder / "page")
        shutil.copy(Path(__file__).with_name("browser_client.html"), self.folder / "page/index.html")
        config = {"controlURL": f"https://{SERVER_NAME}", "authKey": auth_key, "hostname": self.name}
        (self.folder / "page/config.json").write_text(json.dumps(config))
        with inside(self.host.namespace):
            self._server = _PageServer(("127.0.0.1", PAGE_PORT), partial(_Page, directory=str(self.folder / "page")))
        self._server.url, self._server.results = "", queue.Queue()
        threading.Thread(target=self._server.serve_forever, daemon=True).start()
        cleanup.callback(self._server.server_close)
        cleanup.callback(self._server.shutdown)
        # Chromium has its own list of authorities.
        options = "--headless --no-sandbox --disable-gpu --ignore-certificate-errors --enable-logging=stderr".split()
        self.spawn("chromium", *options, "--remote-debugging-port=0", f"http://127.0.0.1:{PAGE_PORT}/")

    def fetch(self, url: str) -> str:
        self._server.url, self._server.results = url, queue.Queue()
        try:
            return self._server.results.get(timeout=FETCH_SECS)
        except queue.Empty:
            return "no answer"


class _PageServer(ThreadingHTTPServer):
    url: str
    results: queue.Queue[str]


class _Page(SimpleHTTPRequestHandler):
    server: _PageServer

    def do_POST(self) -> None:
        if result := self.rfile.read(int(self.headers["Content-Length"])).decode():
            self.server.results.put(result)
        url, self.server.url = ("", self.server.url) if result else (self.server.url, "")
        self.send_response(200)
        self.end_headers()
        self.wfile.write(url.encode())

    def log_message(self, format: str, *args: object) -> None:
        pass
