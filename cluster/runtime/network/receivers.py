"""The interface through which the transport delivers packets and reports rejected ones."""

from __future__ import annotations

from typing import Final, Protocol, Self

from cluster.facts.node import DropReason
from cluster.protocol.inputs import PacketReceived


class MessageWithCode(str):
    """An error message for a rejected packet, which also carries the error code for
    `Rejected.code`.

    This class is a string, so that receivers that need only the message can treat all rejections
    the same way.
    """

    __slots__ = ("code", "message")
    code: str
    message: str
    """The message as a plain string, which can be encoded."""

    def __new__(cls, message: str, code: str = "") -> Self:
        detail = super().__new__(cls, message)
        detail.message, detail.code = message, code
        return detail


NO_SECRET_HERE: Final = MessageWithCode(
    "uses a cluster secret, but this node has none", "no-secret"
)
OUTGOING_CUT: Final = "outgoing packet dropped by an injected cut"
INCOMING_CUT: Final = "incoming packet dropped by an injected cut"


class PacketReceiver(Protocol):
    """The receiver of incoming packets, from both UDP and TCP."""

    def arrived(self, packets: list[PacketReceived]) -> None:
        """Handle the packets from one socket read, in order."""
        ...

    def rejected(self, reason: DropReason, peer: str, detail: str) -> None:
        """Handle the report of a packet or connection that the transport dropped."""
        ...
