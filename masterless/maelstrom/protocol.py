"""Maelstrom's messages and error codes, and their JSON encoding."""

from __future__ import annotations

from enum import IntEnum
from typing import Final

import msgspec
from msgspec import UNSET, Raw, Struct, UnsetType

from cluster.util.undecodable import UNDECODABLE

PEER: Final = "masterless"
"""Message type that carries masterless packets between nodes."""


class MaelstromErrorCode(IntEnum):
    """Error codes from Maelstrom's doc/protocol.md. TIMEOUT and CRASH mean an unknown outcome."""

    TIMEOUT = 0
    NODE_NOT_FOUND = 1
    NOT_SUPPORTED = 10
    TEMPORARILY_UNAVAILABLE = 11
    MALFORMED_REQUEST = 12
    CRASH = 13
    ABORT = 14
    KEY_DOES_NOT_EXIST = 20
    KEY_ALREADY_EXISTS = 21
    PRECONDITION_FAILED = 22
    TXN_CONFLICT = 30


class Body(Struct, frozen=True):
    """The body of a Maelstrom message, with the fields of all supported message types."""

    type: str
    msg_id: int | None = None
    in_reply_to: int | None = None
    node_id: str = ""
    node_ids: tuple[str, ...] = ()
    topology: dict[str, tuple[str, ...]] | None = None
    echo: Raw | UnsetType = UNSET
    message: Raw | UnsetType = UNSET
    element: Raw | UnsetType = UNSET
    delta: int | UnsetType = UNSET
    packet: bytes = b""
    """A packet in the masterless wire format, encoded as Base64 in JSON."""


class MaelstromMessage(Struct, frozen=True):
    """One line of Maelstrom's protocol. Payloads stay raw JSON, so they are returned unchanged."""

    src: str
    dest: str
    body: Body


class _BodyHeader(Struct, frozen=True):
    type: str = ""
    msg_id: int | None = None


class _PartialMessage(Struct, frozen=True):
    src: str
    dest: str
    body: _BodyHeader


class MalformedLineError(ValueError):
    """An input line is not a valid message. `client` and `msg_id` identify the request, if known."""

    def __init__(self, message: str, client: str = "", msg_id: int | None = None) -> None:
        super().__init__(message)
        self.client = client
        self.msg_id = msg_id


_decoder = msgspec.json.Decoder(MaelstromMessage)
_partial_decoder = msgspec.json.Decoder(_PartialMessage)
_encoder = msgspec.json.Encoder()


def decode(data: bytes) -> MaelstromMessage:
    """Decode one input line. Raise `MalformedLineError` if it is not a valid message."""
    try:
        return _decoder.decode(data)
    except UNDECODABLE as error:
        try:
            partial = _partial_decoder.decode(data)
        except UNDECODABLE:
            raise MalformedLineError(str(error)) from None
        raise MalformedLineError(str(error), partial.src, partial.body.msg_id) from None


def encode(src: str, dest: str, body: dict[str, object]) -> bytes:
    return _encoder.encode({"src": src, "dest": dest, "body": body}) + b"\n"
