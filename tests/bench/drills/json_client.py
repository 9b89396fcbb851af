"""A persistent HTTP connection that exchanges JSON, for etcd and CouchDB."""

from __future__ import annotations

import json
import ssl
from collections.abc import Mapping
from http.client import HTTPConnection, HTTPException, HTTPSConnection
from typing import Any

from tests.bench.drills.rig import RigError
from tests.bench.drills.tls import CA


class JsonClient:
    def __init__(
        self, endpoint: str, headers: Mapping[str, str] | None = None, *, uses_tls: bool = False
    ) -> None:
        self._headers = {"Content-Type": "application/json", **(headers or {})}
        self._connection = HTTPConnection(endpoint)
        if uses_tls:
            context = ssl.create_default_context(cafile=CA)
            self._connection = HTTPSConnection(endpoint, context=context)

    def call(self, method: str, path: str, body: object = None, *, timeout_s: float) -> Any:
        """Send a request, and return the decoded response. Raises RigError unless it succeeds."""
        content = None if body is None else json.dumps(body).encode()
        self._connection.timeout = timeout_s
        try:
            if self._connection.sock is not None:
                self._connection.sock.settimeout(timeout_s)
            self._connection.request(method, path, content, self._headers)
            response = self._connection.getresponse()
            text = response.read().decode()
            if response.status in (200, 201):
                return json.loads(text)
        except (OSError, HTTPException, ValueError) as error:
            raise RigError(f"{method} {path}: {error!r}") from None
        raise RigError(f"{method} {path}: HTTP {response.status} {text[:200].strip()}")

    def close(self) -> None:
        self._connection.close()
