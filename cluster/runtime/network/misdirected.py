"""The response to an HTTP client that connected to the gossip port by mistake.

Without a response, the client could not know that its request was never processed. The client is not
authenticated, so a node that has a secret doesn't include its HTTP address. A node without a secret
already gossips that address to anyone who connects.
"""

from __future__ import annotations

import json
import re
from typing import Final

_HTTP_OR_TLS: Final = re.compile(rb"[A-Z]{3,7} |\x16\x03")
"""Pattern for the start of an HTTP request or a TLS handshake. Neither can start a valid frame,
because those bytes would exceed the frame length limit.
"""


def is_http_client(first_bytes: bytes) -> bool:
    """Return whether a connection begins with an HTTP request or a TLS handshake."""
    return _HTTP_OR_TLS.match(first_bytes) is not None


def wrong_port_response(http_address: str) -> bytes:
    """Return the HTTP error response for a client that connected to the gossip port. The response
    suggests `http_address` if it is not empty.
    """
    advice = f", {http_address}" if http_address else " (its --http option)"
    problem = {"error": "gossip port", "detail": f"Use the node's HTTP address{advice}."}
    body = json.dumps(problem).encode() + b"\n"
    head = (
        "HTTP/1.1 421 Misdirected Request\r\nContent-Type: application/json\r\n"
        f"Content-Length: {len(body)}\r\nConnection: close\r\n\r\n"
    )
    return head.encode() + body
