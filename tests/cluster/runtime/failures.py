"""Helpers that check an exception's error code, and a shared list of invalid node options."""

from __future__ import annotations

from collections.abc import Generator
from contextlib import contextmanager
from typing import Any, Final

import pytest

from cluster.util.errors import ClassifiedError


@contextmanager
def raises_kind(
    error_type: type[ClassifiedError[Any]], kind: str, *data: object
) -> Generator[None]:
    """Expect an error of this kind whose message contains each given string, such as a name or a flag."""
    with pytest.raises(error_type) as raised:
        yield
    assert raised.value.kind == kind, raised.value
    for datum in data:
        assert str(datum) in str(raised.value)


INVALID_OPTIONS: Final[list[tuple[dict[str, Any], str, str]]] = [
    ({"name": "a b"}, "bad-name", "--name"),
    ({"name": ""}, "bad-name", "--name"),
    ({"name": "x" * 65}, "bad-name", "--name"),
    ({"cluster": "no/slashes"}, "bad-name", "--cluster"),
    ({"profile": "wan"}, "bad-profile", "wan"),
    ({"partitions": 48}, "bad-partitions", "--partitions"),
    ({"partitions": 0}, "bad-partitions", "--partitions"),
    ({"partitions": 1 << 20}, "bad-partitions", "--partitions"),
    ({"replicas": 0}, "bad-replicas", "--replicas"),
    ({"gossip": "nowhere"}, "bad-address", "--gossip"),
    ({"gossip": "127.0.0.1:x"}, "bad-address", "--gossip"),
    ({"http": "127.0.0.1:99999"}, "bad-address", "--http"),
    ({"gossip": "0.0.0.0:0"}, "unprotected-address", "--public"),
    ({"http": "192.0.2.1:0"}, "unprotected-address", "--public"),
    ({"gossip": "0.0.0.0:0", "public": True}, "wildcard-address", "0.0.0.0:0"),
    ({"gossip": "[::]:0", "public": True}, "wildcard-address", "--advertise"),
    ({"advertise": "0.0.0.0:7400"}, "wildcard-address", "0.0.0.0:7400"),
    ({"advertise": "n1"}, "bad-address", "HOST:PORT"),
    ({"advertise_http": "n1:port"}, "bad-address", "HOST:PORT"),
    ({"gossip": "192.0.2.1:0"}, "unprotected-address", "--secret-file"),
    ({"http": "192.0.2.1:0"}, "unprotected-address", "--token-file"),
    ({"secret_file": "/nowhere/secret"}, "file-unreadable", "/nowhere/secret"),
    ({"token_file": "/nowhere/tokens"}, "file-unreadable", "/nowhere/tokens"),
    ({"tls_cert": "/nowhere/cert"}, "incomplete-tls", "--tls-key"),
    ({"tls_cert": "/nowhere/cert", "tls_key": "/nowhere/key"}, "bad-certificate", "/nowhere/key"),
    (
        {"token_file": "/nowhere/tokens", "disabled_protections": ("tokens",)},
        "conflicting-protection",
        "--no-tokens",
    ),
    ({"join": ("127.0.0.1",)}, "bad-address", "HOST:PORT"),
    ({"join": ("127.0.0.1:0",)}, "bad-address", "HOST:PORT"),
]
"""Invalid node options, each with the expected error code and a part of the expected message."""
