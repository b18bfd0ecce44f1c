"""The REST API of a member, through its admin socket."""

import http.client
import json
import socket
import struct
from pathlib import Path
from typing import Any

# Longer than any deadline of the member, so that a failure is the member's own answer.
TIMEOUT_SECS = 60


class ApiError(Exception):
    """The member refused, or did not answer."""


class AdminConnection(http.client.HTTPConnection):
    """Stays open between requests, and opens again after an error."""

    def __init__(self, socket_path: Path) -> None:
        super().__init__("localhost")
        self._socket_path = socket_path

    def connect(self) -> None:
        self.sock = socket.socket(socket.AF_UNIX)
        self.sock.settimeout(TIMEOUT_SECS)
        self.sock.connect(str(self._socket_path))

    def call(self, method: str, path: str, body: object = None) -> Any:
        content = None if body is None else json.dumps(body).encode()
        try:
            self.request(method, f"/api/v1{path}", content, {"Content-Type": "application/json"})
            response = self.getresponse()
            reply = response.read()
        except (OSError, http.client.HTTPException) as error:
            self.close()
            raise ApiError(f"{method} {path}: {error!r}") from error
        if response.status != http.HTTPStatus.OK:
            raise ApiError(f"{method} {path}: {response.status} {reply.decode(errors='replace')}")
        return json.loads(reply)

    def server_process_id(self) -> int:
        """As this system numbers it, not as the member's machine does."""
        self.connect()
        credentials = self.sock.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, struct.calcsize("3i"))
        return int(struct.unpack("3i", credentials)[0])
