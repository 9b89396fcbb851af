"""The cause of a failed request to the HTTP API of a masterless node.

`cluster.client.network.failure_causes` creates the value from an error, and `cluster.client.failure_table`
has the message and the advice for each kind. One-shot commands import this module, so it uses only
the standard library.

Field order is part of the recording format. Add new fields at the end, each with a default.
"""

from __future__ import annotations

from typing import Literal, NamedTuple

HandshakeFailure = Literal[
    "expired", "not-yet-valid", "wrong-name", "untrusted", "no-tls", "unfinished", "other",
    "wrong-purpose", "weak-key", "no-ca-file",
]  # fmt: skip
"""The reason why a TLS handshake failed. OpenSSL checks the dates after the CA, the purpose and the
name. A handshake is "unfinished" if the node accepted the connection, and then closed it or stayed
silent. "other" is any reason that isn't listed.
"""

FailureKind = Literal[
    "refused", "unreachable", "unresolved", "timeout", "closed", HandshakeFailure, "wrong-ip",
    "requires-tls", "gossip-port", "token-rejected", "token-scope", "overloaded", "http-status",
    "unreadable", "wrong-node", "old-version", "unlisted",
]  # fmt: skip


class RequestFailure(NamedTuple):
    """The cause of one failed request."""

    kind: FailureKind
    address: str = ""
    """The address to which the request was sent, as HOST:PORT."""
    detail: str = ""
    """The library's reason, the node's explanation or a file name, depending on the kind."""
