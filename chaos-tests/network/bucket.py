"""As much of S3 as backups use, in memory, for one bucket. It does not check signatures."""

import hashlib
import threading
import time
from contextlib import ExitStack
from email.utils import formatdate
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, HTTPServer
from socketserver import TCPServer, ThreadingMixIn
from urllib.parse import parse_qs, unquote, urlsplit
from xml.sax.saxutils import escape

from network import Host
from system import inside

NAME = "backups"
PORT = 9000


class Bucket(ThreadingMixIn, HTTPServer):
    daemon_threads = True

    def __init__(self, host: Host, cleanup: ExitStack) -> None:
        self.endpoint = f"http://{host.address}:{PORT}"
        self.objects: dict[str, bytes] = {}
        self.broken_uploads = 0
        with inside(host.namespace):
            super().__init__((host.address, PORT), _Handler)
        cleanup.callback(self.server_close)
        threading.Thread(target=self.serve_forever, daemon=True).start()
        cleanup.callback(self.shutdown)

    def server_bind(self) -> None:
        # HTTPServer would look up the name of the address.
        TCPServer.server_bind(self)

    def settings_command(self) -> str:
        """Makes a cluster write its backups here."""
        keys = {"endpoint": self.endpoint, "region": "us-east-1", "allow_http": "true"}
        keys |= {"access_key_id": "id", "secret_access_key": "secret"}
        words = (f"cluster.backup_s3.{key} {value}" for key, value in keys.items())
        return f"hsraft settings set cluster.backup_url s3://{NAME}/hsraft {' '.join(words)}"

    def largest_object_bytes(self) -> int:
        return max(map(len, self.objects.copy().values()), default=0)


class _Handler(BaseHTTPRequestHandler):
    """Other methods, among them the POST of multipart uploads and bulk deletions, are answered with 501."""

    protocol_version = "HTTP/1.1"
    server: Bucket

    def handle(self) -> None:
        try:
            super().handle()
        except ConnectionError:
            self.close_connection = True

    def do_PUT(self) -> None:
        # S3 does not take chunked bodies either.
        if "Content-Length" not in self.headers:
            self.send_error(HTTPStatus.LENGTH_REQUIRED)
            return
        length = int(self.headers["Content-Length"])
        try:
            content = self.rfile.read(length)
        except ConnectionError:
            content = b""
        if len(content) < length:
            self.server.broken_uploads += 1
            self.close_connection = True
            return
        self.server.objects[self._key()] = content
        self._reply(HTTPStatus.OK, b"", {"ETag": _etag(content)})

    def do_GET(self) -> None:
        if not self._key():
            self._reply(HTTPStatus.OK, self._listing().encode(), {})
        elif (content := self.server.objects.get(self._key())) is None:
            self._reply(HTTPStatus.NOT_FOUND, b"<Error><Code>NoSuchKey</Code></Error>", {})
        else:
            self._reply(HTTPStatus.OK, content, {"ETag": _etag(content), "Last-Modified": formatdate(usegmt=True)})

    def do_DELETE(self) -> None:
        self.server.objects.pop(self._key(), None)
        self._reply(HTTPStatus.NO_CONTENT, b"", {})

    def log_message(self, format: str, *args: object) -> None:
        """Requests would drown the progress of the scenario."""

    def _key(self) -> str:
        return unquote(urlsplit(self.path).path).removeprefix(f"/{NAME}").lstrip("/")

    def _listing(self) -> str:
        prefix = parse_qs(urlsplit(self.path).query).get("prefix", [""])[0]
        now = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
        entries = "".join(
            f"<Contents><Key>{escape(key)}</Key><Size>{len(content)}</Size><LastModified>{now}</LastModified></Contents>"
            for key, content in sorted(self.server.objects.copy().items())
            if key.startswith(prefix)
        )
        return f"<ListBucketResult><IsTruncated>false</IsTruncated>{entries}</ListBucketResult>"

    def _reply(self, status: HTTPStatus, body: bytes, headers: dict[str, str]) -> None:
        self.send_response(status)
        for name, value in {"Content-Length": str(len(body)), **headers}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)


def _etag(content: bytes) -> str:
    return f'"{hashlib.md5(content, usedforsecurity=False).hexdigest()}"'
