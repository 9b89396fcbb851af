"""The state of the key inspector: each node's version of a key, and the results of reads.

Facts contain no values, so these come from queries and are never folded. Each response shows one
node's storage, and gives none of the guarantees of a read.
"""

from __future__ import annotations

from typing import Literal

import msgspec
from msgspec import Struct

from cluster.values.key_names import escape_key, is_text
from cluster.values.members import NodeId
from cluster.values.replicas import ReplicaJson


class KeyCopy(Struct, frozen=True):
    """One node's replica of a key, or the reason why it couldn't be read."""

    node: NodeId
    at: int
    """The time of the response in microseconds since 1970, or 0 if there was none."""
    held: ReplicaJson | None = None
    error: str = msgspec.field(name="trouble", default="")


class KeyReadResult(Struct, frozen=True):
    """The result of a client read through one node."""

    through: NodeId
    r: int
    """The read quorum, or 0 for the cluster's default."""
    status: int
    """The HTTP status: 200 for one value, 300 for siblings, 404 if absent, 503 without a quorum, or
    0 without a response.
    """
    took_us: int
    replicas: tuple[NodeId, ...] = ()
    detail: str = ""
    has_equal_siblings: bool = False
    """Whether the response has a value only once although several siblings have it."""


KeyLabelKind = Literal["whole", "prefix", "masked"]
"""Whether a trace has the whole key, only its beginning, or the escaped form of a binary key."""


class ListedKey(Struct, frozen=True):
    """One row of the list of keys."""

    key: str
    kind: KeyLabelKind = "whole"
    share: float | None = None
    """The estimated fraction of all requests, or None if the key isn't among the busiest keys."""
    replicas: tuple[NodeId, ...] = ()
    """The key's replicas. The tuple is empty if the label covers keys of several partitions."""

    @property
    def label(self) -> str:
        """The key for display. Unless the key is whole, `key` is already escaped."""
        return escape_key(self.key) if self.kind == "whole" else self.key


class KeyRanking(Struct, frozen=True):
    """The busiest keys at one time."""

    keys: tuple[ListedKey, ...]
    at: int
    is_suggestion: bool = False
    """Whether the keys are merely recent, because none stands out and the user has to choose one."""


class StoredKeys(Struct, frozen=True):
    """The progress or the result of a scan of all keys."""

    scanned: int = 0
    partitions: int = 0
    """The number of partitions to scan, or 0 until the nodes have responded."""
    error: str = ""
    """The reason why the scan has failed."""
    keys: tuple[bytes, ...] | None = None
    """The sorted keys, or None if the scan hasn't finished."""
    gap: str = ""
    """The reason why the list is incomplete."""
    unread: tuple[str, ...] = ()
    first: int = 0
    end: int = 0
    """`first` and `end` are the range of the keys that start with the text of the prompt."""
    selected: int = 0

    def row(self, index: int) -> ListedKey:
        assert self.keys is not None
        text = self.keys[index].decode("utf-8", "surrogateescape")
        return ListedKey(text) if is_text(text) else ListedKey(escape_key(text), "masked")

    @property
    def selected_row(self) -> ListedKey | None:
        return self.row(self.selected) if self.first < self.end else None


class KeyInspection(Struct, frozen=True):
    """The latest query results for one key."""

    key: str = ""
    """The inspected key, or an empty string if none has been chosen."""
    typing: str | None = None
    """The text of the prompt that finds a key, or None if the prompt is closed."""
    why_not: str = ""
    """The reason why the nodes can't be queried, for example in a recording."""
    copies: tuple[KeyCopy, ...] = ()
    """One entry per queried node."""
    readings: tuple[KeyReadResult, ...] = ()
    offered: tuple[str, ...] = ()
    """The keys that the user can choose from."""
    ranking: KeyRanking | None = None
    """The list as it was last refreshed, including the keys that the user has followed."""
    chosen_at: int = 0
    """The time at which the user last chose, read or wrote the key, or 0 for the demo's key."""
    stored: StoredKeys | None = None
    """The list of stored keys, or None unless the user has opened it."""

    @property
    def awaits_choice(self) -> bool:
        """Whether the user is looking for a key, or has none yet."""
        return self.typing is not None or not self.key


NO_INSPECTION = KeyInspection()
