"""The ways in which polling one node of an external system can fail."""

from __future__ import annotations

import errno
from typing import Final, Literal

PollErrorKind = Literal[
    "refused", "timeout", "closed", "unreachable", "auth", "tls", "wrong-protocol", "other-cluster",
    "not-ready", "would-harm", "other",
]  # fmt: skip
"""The class of a failure.

- refused: the host is up, and nothing listens on the port.
- timeout: the node accepted the connection but didn't respond in time.
- closed: the node closed or reset the connection.
- unreachable: the host name doesn't resolve, or no connection could be established.
- auth: the node rejected the password, key or cookie, or a permission is missing.
- tls: the TLS handshake failed, or only one side uses TLS.
- wrong-protocol: the server is not the kind of system that the address specifies.
- other-cluster: the node belongs to a different cluster.
- not-ready: the node is running but can't respond yet, for example because it is loading data.
- would-harm: the adapter disconnected because its connection affects the application.
- other: any other failure.
"""


UNRESPONSIVE: Final = "accepts connections but does not respond"
"""Describes a node whose failure has the kind `timeout`. It follows the node's name or address."""


class PollError(Exception):
    """An error that occurred while polling one node. `kind` is a category for code to test, and
    `detail` is a message for the user.
    """

    def __init__(self, kind: PollErrorKind, detail: str) -> None:
        super().__init__(detail)
        self.kind: PollErrorKind = kind
        self.detail = detail


def kind_of_errno(code: int) -> PollErrorKind:
    """Classify the error number of a failed socket operation."""
    if code == errno.ECONNREFUSED:
        return "refused"
    if code in (errno.ECONNRESET, errno.ECONNABORTED, errno.EPIPE):
        return "closed"
    return "unreachable"
