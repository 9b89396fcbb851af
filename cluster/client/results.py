"""The results that clients return."""

from __future__ import annotations

import json
from binascii import a2b_base64
from collections.abc import Iterable
from typing import Any, Final, Literal, NamedTuple

from cluster.client.errors import ConflictError
from cluster.client.protocol import HttpReply
from cluster.util.input_limits import parse_json
from cluster.values.observer.request_failures import RequestFailure

CONTEXT_HEADER: Final = "X-Masterless-Context"
PROOF_HEADER: Final = "X-Masterless-Proof"
TYPE_HEADER: Final = "X-Masterless-Type"
ROOM_NODE_HEADER: Final = "X-Masterless-Room-Node"
ROOM_TOKEN_HEADER: Final = "X-Masterless-Room-Token"


class KeyResult:
    """Base class for the results of reads and writes."""

    def __init__(self, key: str | bytes, response: HttpReply) -> None:
        self.key = key
        """The key of the request."""
        self.response = response
        """The node's HTTP response."""
        self.context = response.header(CONTEXT_HEADER)
        """An opaque version identifier. A write that passes this context replaces exactly the
        values of this result.
        """

    @property
    def replicas(self) -> tuple[str, ...]:
        """The nodes that served the read or stored the write."""
        return tuple(parse_json(self.response.header(PROOF_HEADER))["replicas"])


class ReadResult(KeyResult):
    """The values of a key. The result is true if the key exists."""

    @property
    def type(self) -> str | None:
        """The type of a typed value, such as "counter". None for other values."""
        return self.response.header(TYPE_HEADER) or None

    @property
    def out_of_reach(self) -> tuple[str, ...]:
        """If the key wasn't found, the unreachable nodes that might have it. Empty if they are too
        few to have accepted a write.
        """
        return tuple(parse_json(self.response.header(PROOF_HEADER)).get("out_of_reach", ()))

    @property
    def values(self) -> tuple[bytes, ...]:
        """The different values of the key. There are none if the key is absent, and several after
        concurrent writes.
        """
        status, _, body = self.response
        if status == 404:
            return ()
        if status == 300:
            siblings = parse_json(body)["siblings"]
            return tuple(
                a2b_base64(sibling["value"]) for sibling in siblings if not sibling["deleted"]
            )
        if self.type is not None:
            return (json.dumps(parse_json(body)["value"], ensure_ascii=False).encode(),)
        return (body,)

    @property
    def sibling_values(self) -> tuple[bytes, ...]:
        """The value of each sibling. Unlike `values`, it repeats a value that several concurrent
        writes have stored, as when two clients each read 0 and write 1.
        """
        values = self.values
        proof = parse_json(self.response.header(PROOF_HEADER) or "{}")
        counts = proof.get("sibling_counts", [1] * len(values))
        return tuple(
            value for value, count in zip(values, counts, strict=True) for _ in range(count)
        )

    @property
    def value(self) -> bytes | None:
        """The only value, or None if the key is absent. A typed value is encoded as JSON.

        Raises ConflictError if the key has several values, because choosing one would hide the others.
        """
        values = self.values
        if len(values) > 1:
            raise ConflictError(self.key, values, self.context)
        return values[0] if values else None

    @property
    def text(self) -> str | None:
        """The value of the key, decoded as UTF-8, or None if the key is absent."""
        value = self.value
        return None if value is None else value.decode()

    def json(self, default: Any = None) -> Any:
        """Return `value` decoded as JSON, or `default` if the key is absent."""
        value = self.value
        return default if value is None else parse_json(value)

    def __bool__(self) -> bool:
        return self.response.status != 404

    def __repr__(self) -> str:
        fields = f"key={self.key!r}, values={self.values!r}"
        if not self and self.out_of_reach:
            fields += f", out_of_reach={self.out_of_reach!r}"
        return f"ReadResult({fields})"


class WriteResult(KeyResult):
    """The acknowledgement of a write that is stored on a quorum of replicas."""

    missed_read_quorum: bool = False
    """Whether the read before a put or a delete failed. A value that it missed might survive."""

    @property
    def siblings(self) -> int:
        """The number of concurrent values (siblings) that the key has after this write, including
        the new value. The count comes from the replica that coordinated the write.
        """
        return int(parse_json(self.response.body)["siblings"])

    def __repr__(self) -> str:
        return f"WriteResult(key={self.key!r}, replicas={self.replicas}, siblings={self.siblings})"


GapCode = Literal[
    "nodes-unread", "no-master", "masters-differ", "options-differ", "replicas-incomplete",
    "data-lost", "corrupt", "changed",
]  # fmt: skip


class ListGap(NamedTuple):
    """The reason why a list might lack keys, or include deleted keys."""

    code: GapCode
    detail: str


class KeyList(list[str | bytes]):
    """Keys in the order of their bytes. A key is `bytes` only if it isn't valid UTF-8.

    An incomplete list has one of these reasons:

    - `nodes-unread`: W or more members are unreachable, out of service, or not counted as members by a
      peer. Under `primary` and `failover`, one such member is enough.
    - `replicas-incomplete`: A partition has fewer than N-W+1 complete replicas, as during a transfer.
    - `no-master`: No master responded, or no majority of the voters confirmed the `majority` master.
    - `masters-differ`, `options-differ`: The nodes follow different masters, or run different
      architectures.
    - `data-lost`, `corrupt`: Partitions have lost their replicas, or records are corrupt.
    - `changed`: Nodes restarted or handed over keys during each of four attempts.
    """

    def __init__(
        self,
        keys: Iterable[bytes],
        gap: ListGap | None,
        unread: dict[str, str],
        failures: dict[str, RequestFailure] | None = None,
    ) -> None:
        super().__init__(map(_to_text_if_valid, keys))
        self.complete = gap is None
        """Whether the list is exact for the keys that were written with the default quorum and didn't
        change during the scan.
        """
        self.reason: GapCode | None = None if gap is None else gap.code
        """A stable code for the cause of an incomplete list, such as "nodes-unread"."""
        self.detail = "" if gap is None else gap.detail
        """The cause of an incomplete list in words."""
        self.unread = unread
        """The members that weren't read, with the reason for each. A complete list can have some."""
        self.failures = failures or {}
        """For each of those members to which a request failed, the cause. Its `kind` is a stable code."""


def _to_text_if_valid(key: bytes) -> str | bytes:
    try:
        return key.decode()
    except UnicodeDecodeError:
        return key


class RoomResult:
    """A room's response."""

    def __init__(self, response: HttpReply) -> None:
        self.response = response
        """The node's HTTP response."""
        self.node = response.header(ROOM_NODE_HEADER)
        """The node that runs the room."""

    @property
    def value(self) -> Any:
        """The reply to a call, decoded as JSON."""
        return parse_json(self.response.body)

    @property
    def token(self) -> tuple[int, str, int]:
        """The fencing token of the room's process. A later process has a greater token."""
        token = parse_json(self.response.header(ROOM_TOKEN_HEADER))
        return token["number"], token["node"], token["epoch"]

    def __repr__(self) -> str:
        return f"RoomResult(node={self.node!r}, body={self.response.body!r})"


class Message(NamedTuple):
    """A message on a topic."""

    topic: str
    """The name of the topic."""
    payload: bytes
    """The bytes that were published."""
    origin: str
    """The node at which the message was published."""
    gap: bool = False
    """Whether the subscription might have missed messages before this one."""

    @property
    def text(self) -> str:
        """The payload, decoded as UTF-8."""
        return self.payload.decode()

    def json(self) -> Any:
        """Return `payload` decoded as JSON."""
        return parse_json(self.payload)
