"""Identity providers that cannot run here. Each answers as its source or its published errors say."""

import base64
import json
import secrets
import subprocess
import threading
import time
from contextlib import ExitStack
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler
from socketserver import ThreadingTCPServer
from urllib.parse import parse_qsl, urlencode, urlsplit

from lab import Lab
from system import inside, run

HOST_NUMBER = 90
GENERIC = "The provided authorization grant or refresh token is invalid, expired, revoked, or for another client."


@dataclass(frozen=True)
class Dialect:
    """The descriptions of `invalid_grant`. None: the refresh succeeds, and userinfo has only the subject."""

    deleted: str | None
    disabled: str | None
    aged: str
    ages_sessions: bool = False
    """Otherwise each refresh renews the token, so tokens age only together, in a long outage."""


DIALECTS = {
    "authelia": Dialect(None, None, f"{GENERIC} Refresh Token expired at '2027-01-01'."),
    "authentik": Dialect(GENERIC, GENERIC, GENERIC),
    "casdoor": Dialect(
        "refresh token is expired",
        "refresh token is expired",
        "parse refresh token error: token has invalid claims: token is expired",
    ),
    "entra": Dialect(
        "AADSTS50034: The user account does not exist in the corp directory.",
        "AADSTS50057: The user account is disabled.",
        "AADSTS70043: The refresh token has expired or is invalid due to sign-in frequency checks.",
        ages_sessions=True,
    ),
}


class MockProvider(ThreadingTCPServer):
    daemon_threads = True

    def __init__(self, dialect: Dialect, lab: Lab, cleanup: ExitStack) -> None:
        self.host = lab.network.add_host("idp", HOST_NUMBER, HOST_NUMBER, cleanup)
        self.url = f"http://{self.host.address}"
        self.dialect = dialect
        self.groups: dict[str, list[str]] = {}
        self.refusals: dict[str, str | None] = {}
        self.tokens: dict[str, str] = {}
        """Codes and tokens, each with its user."""
        self.nonces: dict[str, str] = {}
        self.key = lab.folder / "provider.key"
        run("openssl", "genrsa", "-out", self.key, "2048")
        with inside(self.host.namespace):
            super().__init__((self.host.address, 80), _Handler)
        threading.Thread(target=self.serve_forever, daemon=True).start()
        cleanup.callback(self.server_close)
        cleanup.callback(self.shutdown)

    def configuration(self) -> str:
        keys = f"issuer: {self.url}, client_id: hsraft, client_secret_path: /etc/hsraft/oidc-secret"
        return f"oidc: {{{keys}, allowed_groups: [vpn], offboarding: {{enabled: true}}}}\n"

    def add_user(self, name: str, groups: list[str]) -> str:
        self.groups[name] = groups
        return name

    def delete(self, subject: str) -> None:
        self.refusals[subject] = self.dialect.deleted

    def disable(self, subject: str) -> None:
        self.refusals[subject] = self.dialect.disabled

    def ungroup(self, subject: str) -> None:
        self.groups[subject] = []

    def age_token(self, subject: str) -> None:
        for name in [subject] if self.dialect.ages_sessions else self.groups:
            self.refusals.setdefault(name, self.dialect.aged)

    def new_token(self, name: str) -> str:
        self.tokens[token := secrets.token_hex()] = name
        return token

    def claims(self, name: str) -> dict[str, object]:
        profile = {"preferred_username": name, "email": f"{name}@example.com", "email_verified": True}
        return {"sub": name} if name in self.refusals else {"sub": name, **profile, "groups": self.groups[name]}

    def id_token(self, name: str) -> str:
        now = round(time.time())
        claims = {"iss": self.url, "aud": "hsraft", "sub": name, "iat": now, "exp": now + 600}
        parts = ({"alg": "RS256"}, {**claims, "nonce": self.nonces[name]})
        text = ".".join(_base64(json.dumps(part).encode()) for part in parts)
        signature = subprocess.check_output(["openssl", "dgst", "-sha256", "-sign", self.key], input=text.encode())
        return f"{text}.{_base64(signature)}"


class _Handler(BaseHTTPRequestHandler):
    server: MockProvider

    def do_GET(self) -> None:
        provider, url = self.server, urlsplit(self.path)
        if url.path == "/authorize":
            self._send(200, f'<form action="{provider.url}/login?{url.query}">'.replace("&", "&amp;"))
        elif url.path == "/keys":
            modulus = bytes.fromhex(run("openssl", "rsa", "-in", provider.key, "-noout", "-modulus").split("=")[1])
            self._send(200, {"keys": [{"kty": "RSA", "n": _base64(modulus), "e": "AQAB"}]})
        elif url.path == "/userinfo":
            self._send(200, provider.claims(provider.tokens[self.headers["Authorization"].split()[1]]))
        else:
            paths = {"authorization_endpoint": "authorize", "token_endpoint": "token", "userinfo_endpoint": "userinfo"}
            metadata = {
                **{name: f"{provider.url}/{path}" for name, path in {**paths, "jwks_uri": "keys"}.items()},
                "issuer": provider.url,
                "response_types_supported": ["code"],
                "subject_types_supported": ["public"],
                "id_token_signing_alg_values_supported": ["RS256"],
            }
            self._send(200, metadata)

    def do_POST(self) -> None:
        provider, query = self.server, dict(parse_qsl(urlsplit(self.path).query))
        form = dict(parse_qsl(self.rfile.read(int(self.headers["Content-Length"])).decode()))
        if "username" in form:
            provider.nonces[form["username"]] = query["nonce"]
            back = urlencode({"code": provider.new_token(form["username"]), "state": query["state"]})
            self._send(302, "", f"{query['redirect_uri']}?{back}")
            return
        name = provider.tokens[form.get("code") or form["refresh_token"]]
        if refusal := provider.refusals.get(name):
            self._send(400, {"error": "invalid_grant", "error_description": refusal})
        else:
            tokens = {kind: provider.new_token(name) for kind in ("access_token", "refresh_token")}
            self._send(200, {**tokens, "token_type": "Bearer", "expires_in": 600, "id_token": provider.id_token(name)})

    def _send(self, status: int, body: object, location: str = "") -> None:
        self.send_response_only(status)
        self.send_header(*(("Location", location) if location else ("Content-Type", "application/json")))
        self.end_headers()
        self.wfile.write((body if isinstance(body, str) else json.dumps(body)).encode())


def _base64(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).decode().rstrip("=")
