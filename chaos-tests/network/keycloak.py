"""A real Keycloak, set up as the manual says, behind a proxy that sees its refresh tokens and can disturb them."""

import http.client
import json
import re
import shutil
import subprocess
import threading
from collections.abc import Callable
from contextlib import ExitStack, closing, suppress
from http.server import BaseHTTPRequestHandler
from pathlib import Path
from socketserver import ThreadingTCPServer
from typing import Any
from urllib.parse import parse_qs

from lab import Lab
from system import ScenarioError, attempt, end, inside, run, start, wait_until

REPOSITORY = Path(__file__).resolve().parents[2]
HOST_NUMBER = 90
PORT = 8180
PASSWORD = "admin"
SECRET = "0123456789abcdef"


class Keycloak(ThreadingTCPServer):
    daemon_threads = True

    def __init__(self, lab: Lab, logs: Path, cleanup: ExitStack) -> None:
        self.host = lab.network.add_host("idp", HOST_NUMBER, HOST_NUMBER, cleanup)
        self.url = f"http://{self.host.address}"
        self.refresh_tokens: set[str] = set()
        self.refuses_everybody = False
        self.before_reply: Callable[[str], None] = lambda token: None
        """Called with the token of each refresh, after Keycloak has acted on it."""
        folder = lab.folder / "keycloak"
        installed = subprocess.check_output([REPOSITORY / "chaos-tests/keycloak.sh"], text=True).strip()
        shutil.copytree(installed, folder, ignore=shutil.ignore_patterns("data"))
        cleanup.callback(shutil.rmtree, folder)
        self._shell = ("ip", "netns", "exec", self.host.namespace, "env", "-i", f"PATH={folder}/bin:/usr/bin:/bin")
        account = ("KC_BOOTSTRAP_ADMIN_USERNAME=admin", f"KC_BOOTSTRAP_ADMIN_PASSWORD={PASSWORD}")
        command = ("kc.sh", "start-dev", f"--http-port={PORT}", f"--hostname={self.url}")
        cleanup.callback(end, start(*self._shell, *account, *command, log=logs / "keycloak.log"))
        with inside(self.host.namespace):
            super().__init__((self.host.address, 80), _Proxy)
        threading.Thread(target=self.serve_forever, daemon=True).start()
        cleanup.callback(self.server_close)
        cleanup.callback(self.shutdown)
        probe = (*self._shell, "curl", "-fsSo/dev/null", f"{self.url}/realms/master")
        wait_until("Keycloak answers", lambda: attempt(*probe).stdout or None, 600, 2)
        self.admin("POST", "", {"realm": "corp", "enabled": True})
        variables = (f"KC_OPTS=-Duser.home={folder}", f"KC_CLI_PASSWORD={PASSWORD}", f"SECRET={SECRET}")
        run(*self._shell, *variables, "sh", "-ec", self.from_manual("sh"))
        for group in ("vpn", "dev"):
            self.admin("POST", "/corp/groups", {"name": group})

    def from_manual(self, language: str) -> str:
        page = (REPOSITORY / "docs/tailnet/identity-providers.md").read_text()
        block: str = re.findall(f"```{language}\n(.*?)```", page, re.DOTALL)[0]
        return block.replace("https://idp.example.com", self.url)

    def admin(self, method: str, path: str, body: object = None) -> Any:
        """Calls the API below /admin/realms."""
        form = f"grant_type=password&client_id=admin-cli&username=admin&password={PASSWORD}".encode()
        headers = {"Content-Type": "application/x-www-form-urlencoded"}
        _, reply = self.send("POST", "/realms/master/protocol/openid-connect/token", form, headers)
        headers = {"Authorization": f"Bearer {json.loads(reply)['access_token']}", "Content-Type": "application/json"}
        response, reply = self.send(method, f"/admin/realms{path}", json.dumps(body).encode(), headers)
        if response.status >= 300:
            raise ScenarioError(f"Keycloak answers {method} {path} with {response.status}: {reply!r}")
        return json.loads(reply or "null")

    def add_user(self, name: str, groups: list[str]) -> str:
        """Returns the subject."""
        profile = {"username": name, "firstName": name, "lastName": "Example", "email": f"{name}@example.com"}
        login = {"enabled": True, "emailVerified": True, "credentials": [{"type": "password", "value": PASSWORD}]}
        self.admin("POST", "/corp/users", {**profile, **login, "groups": groups})
        return str(self.admin("GET", f"/corp/users?exact=true&username={name}")[0]["id"])

    def configuration(self) -> str:
        return self.from_manual("yaml")

    def delete(self, subject: str) -> None:
        self.admin("DELETE", f"/corp/users/{subject}")

    def disable(self, subject: str) -> None:
        self.admin("PUT", f"/corp/users/{subject}", {"enabled": False})

    def ungroup(self, subject: str) -> None:
        for group in self.admin("GET", f"/corp/users/{subject}/groups"):
            self.admin("DELETE", f"/corp/users/{subject}/groups/{group['id']}")

    def age_token(self, subject: str) -> None:
        """Ends all sessions that are three minutes old."""
        self.admin("PUT", "/corp", {"offlineSessionMaxLifespanEnabled": True, "offlineSessionMaxLifespan": 180})

    def send(
        self, method: str, path: str, body: bytes, headers: dict[str, str]
    ) -> tuple[http.client.HTTPResponse, bytes]:
        with inside(self.host.namespace), closing(http.client.HTTPConnection("127.0.0.1", PORT, 120)) as connection:
            connection.request(method, path, body, headers)
            response = connection.getresponse()
            return response, response.read()


class _Proxy(BaseHTTPRequestHandler):
    server: Keycloak

    def handle(self) -> None:
        # Keycloak has not started, or the member was killed.
        with suppress(OSError):
            super().handle()

    def do_GET(self) -> None:
        self.do_POST()

    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        # kcadm.sh sends chunks.
        while "Transfer-Encoding" in self.headers and (
            chunk := self.rfile.read(int(self.rfile.readline(), 16) + 2)[:-2]
        ):
            body += chunk
        del self.headers["Content-Length"], self.headers["Transfer-Encoding"]
        tokens = parse_qs(body.decode()).get("refresh_token", [])
        self.server.refresh_tokens.update(tokens)
        if tokens and self.server.refuses_everybody:
            body = body.replace(b"refresh_token=", b"refresh_token=damaged")
        response, reply = self.server.send(self.command, self.path, body, dict(self.headers))
        for token in tokens:
            self.server.before_reply(token)
        self.send_response_only(response.status)
        for name, value in response.getheaders():
            if name.lower() not in ("transfer-encoding", "connection"):
                self.send_header(name, value)
        self.send_header("Connection", "close")
        self.end_headers()
        self.wfile.write(reply)
