"""Detects whether a TLS handshake failed because the address is a node's gossip port.

A gossip port responds to HTTP with the error `gossip port`, but it can't complete a TLS handshake.
"""

from __future__ import annotations

import json
import ssl
from http.client import HTTPException, HTTPResponse
from typing import Final

from cluster.client.network.routing import open_blocking_socket
from cluster.client.protocol import GOSSIP_PORT

PROBE_TIMEOUT_S: Final = 1.0
_BODY_BYTES_MAX: Final = 1_024
_NOT_TLS: Final = ("WRONG_VERSION_NUMBER", "RECORD_LAYER_FAILURE")
"""OpenSSL's reasons for a response that is not TLS. They differ between its versions."""


def is_plaintext_response(error: BaseException | None) -> bool:
    """Return whether a TLS handshake failed because the server responded without TLS."""
    return isinstance(error, ssl.SSLError) and getattr(error, "reason", "") in _NOT_TLS


def is_gossip_port(address: str) -> bool:
    """Return whether the address is a node's gossip port instead of its HTTP port. The check sends
    one unencrypted request without credentials, and reads the error code of the response.
    """
    host, _, port = address.rpartition(":")
    try:
        with open_blocking_socket(host.strip("[]"), int(port), PROBE_TIMEOUT_S) as sock:
            sock.sendall(f"GET /healthz HTTP/1.1\r\nHost: {address}\r\n\r\n".encode())
            with HTTPResponse(sock) as response:
                response.begin()
                return json.loads(response.read(_BODY_BYTES_MAX))["error"] == GOSSIP_PORT
    except (OSError, HTTPException, ValueError, KeyError, TypeError, RecursionError):
        return False
