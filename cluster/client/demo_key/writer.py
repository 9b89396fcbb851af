"""Decides when the demo writes its key, through which node, and with which value.

The writer does no I/O and nothing random. Its driver, for real or for simulated nodes, passes it what
the nodes store, and sends the writes that it returns. The writer never reads with a quorum, so it
causes no read repair. A write carries the versions that its side of the network stores.

The pauses between writes leave each state on the screen long enough to be read. After a failure, the
next write comes soon, so that it misses the failed node. After a recovery, it waits until the replicas
agree, and then for a whole period, because it would overwrite the value or the siblings that arrived.
It also waits after the key has moved to other nodes.

Writes that all enter at one node make that node look like a master, so a rotating writer uses each
node in turn. The first write, and the first after a fault, enter at a replica, which doesn't have to
forward them. Their diagrams then have only one new thing to explain.
"""

from __future__ import annotations

from base64 import b64encode
from collections.abc import Callable, Mapping, Sequence
from itertools import permutations
from typing import Final, Literal

from msgspec import Struct
from msgspec.structs import replace

from cluster.config import MS, SECOND, HeldTimer, ProfileName, TimeUs
from cluster.protocol.records.versions import join_contexts
from cluster.values.fault_actions import FaultAction
from cluster.values.key_requests import KeyRequest
from cluster.values.members import NodeId
from cluster.values.replicas import Context, ReplicaJson, SiblingJson

REAL_PREFIX: Final = "demo/"
"""The prefix of the writer's keys on real nodes, which users' programs share with the writer."""
KEY: Final = "cart"
SPARE_KEYS: Final = (
    "bag", "box", "tray", "list", "menu", "meal", "dish", "bowl",
    "pot", "pan", "jar", "cup", "shelf", "lunch", "snack", "order",
    "mug", "tub", "bin",
)  # fmt: skip
"""The keys to which the writer can switch if a fault would miss all replicas of `KEY`. With and
without `REAL_PREFIX`, they cover every partition of a ring of the teaching size.
"""
VALUES: Final = (
    "milk", "tea", "eggs", "rice", "jam", "figs", "oats", "soup",
    "corn", "salt", "nuts", "kale", "tofu", "plum", "cake", "peas",
)  # fmt: skip
CONTENT_TYPE: Final = "text/plain; writer=demo"
"""Marks the writer's values. A key that has any other value belongs to the user."""
_MERGED_VALUES: Final = tuple("+".join(pair) for pair in permutations(VALUES, 2))
_OWN_VALUES: Final = {
    b64encode(each.encode()).decode(): each for each in (*VALUES, *_MERGED_VALUES)
}
"""Each value that the writer can write, by its encoding in a node's report."""
TICK_US: Final = 500 * MS
"""Interval at which the driver calls `next_write`."""
PERIOD_US: Final = 6 * SECOND
"""Time between two writes, which the Messages panel needs to replay one of them."""
AFTER_FAILURE_US: Final = 2_500 * MS
"""Time from a failure to the next write, and between the first writes on the sides of a split."""
INTERACTIVE_AFTER_FAILURE_US: Final = 4 * SECOND
"""The same time in the `interactive` profile, which is as long as the Overview shows a picture."""
PAUSE_MAX_US: Final = 20 * SECOND
"""Longest time without a write, however often nodes fail and recover."""
ORDERED_PAUSE_MAX_US: Final = 60 * SECOND
"""Time after which an ordered pause ends, because a link or a rewind can omit the order to resume."""
_NODE_FAULTS: Final = ("kill", "stop", "wipe", "pause", "isolate", "leave", "drain")

Copies = Mapping[NodeId, ReplicaJson]
"""What each responding node stores for a key."""
Sides = tuple[tuple[NodeId, ...], ...]
"""The responding nodes, grouped by the sides of a network split, largest side first."""


class PlannedWrite(Struct, frozen=True):
    """A write that the driver must send, once and with tracing."""

    node: NodeId
    key: str
    value: bytes
    context: Context
    is_ordered: bool = False
    """Whether an experiment has ordered the write on the user's behalf."""

    @property
    def request(self) -> KeyRequest:
        return KeyRequest("put", self.key, self.value.decode(), self.node)


class WriterOrder(Struct, frozen=True, tag="writer"):
    """An experiment's order to the writer. After `pause`, the writer sends one write per `write`."""

    verb: Literal["pause", "write", "resume"]
    timers: tuple[HeldTimer, ...] = ()
    """The timers that the nodes must hold from a `pause` or a `resume` on. A pause with timers lasts
    until the next order.
    """
    second_key: str = ""
    """The key that replaces the writer's own from a `pause` until the next `pause` or `resume`."""
    pauses_clients: bool = False
    """Whether the demo's other clients wait from a `pause` until the next `pause` or `resume`."""
    through: tuple[NodeId, ...] = ()
    """The nodes at which a `write` may enter. Without any, the writer chooses a side and a node."""
    merges: bool = False
    """Whether a `write` combines two siblings, instead of using the next value."""


class DemoKeyWriter:
    """The schedule of the background writes, whose keys all start with `prefix`. Without
    `has_schedule`, the writer sends only the writes that are ordered.
    """

    def __init__(
        self,
        prefix: str = "",
        profile: ProfileName = "demo",
        *,
        rotates: bool = False,
        has_schedule: bool = True,
    ) -> None:
        self.has_schedule = has_schedule
        self.held_timers: tuple[HeldTimer, ...] = ()
        """The timers whose hold the driver must renew on each running node at every tick."""
        self.pauses_clients = False
        """Whether the driver must keep the demo's other clients from sending requests."""
        self._rotates = rotates
        self._needs_replica = True
        self._entered_at: dict[NodeId, TimeUs] = {}
        """The time of the latest write through each node."""
        self._after_failure_us = AFTER_FAILURE_US
        if profile == "interactive":
            self._after_failure_us = INTERACTIVE_AFTER_FAILURE_US
        self._own_key = self._first_key = prefix + KEY
        self._second_key = ""
        self.spare_keys = tuple(prefix + key for key in SPARE_KEYS)
        self._user_keys: set[str] = set()
        self._sides: Sides = ()
        self._owners: frozenset[NodeId] = frozenset()
        self._due_at: TimeUs = 0
        self._written_at: TimeUs = 0
        self._paused_until: TimeUs = 0
        self._ordered_write: WriterOrder | None = None
        self._stamping_nodes: Sequence[NodeId] = ()
        """The node whose clock the next write is to show. A replica stamps the writes that it receives."""
        self._follows_host_fault = False
        """Whether a disk or a clock has been given a fault since the latest repair."""
        self._awaits_agreement = False
        self._early_writes = 0
        """Number of sides that haven't been written since the latest failure."""
        self._next_side = 0
        self._write_count = 0

    @property
    def key(self) -> str:
        return self._second_key or self._own_key

    @property
    def is_stopped(self) -> bool:
        """Whether the user has taken over the key."""
        return self.key in self._user_keys

    @property
    def _is_held(self) -> bool:
        return bool(self._paused_until and self.held_timers)

    def release(self, key: str) -> None:
        """Never write `key` again, because the user writes it."""
        if key in (self.key, self._first_key, *self.spare_keys):
            self._user_keys.add(key)

    def obey(self, order: WriterOrder, now: TimeUs) -> None:
        """Apply an order. If the user has taken over the key, a pause switches to an unused one."""
        self._ordered_write = order if order.verb == "write" else None
        if order.verb != "write":
            self.held_timers, self.pauses_clients = order.timers, order.pauses_clients
            self._second_key = order.second_key
        if order.verb == "resume":
            self._paused_until = 0
        elif order.verb == "pause":
            self._paused_until = now + ORDERED_PAUSE_MAX_US
            unused = (
                key for key in (self._own_key, *self.spare_keys) if key not in self._user_keys
            )
            self._own_key = next(unused, self._own_key)

    def expect_fault(self, fault: FaultAction, now: TimeUs) -> None:
        """Let the next write enter at a replica, even if the fault leaves all nodes connected."""
        self._needs_replica = True
        if _is_host_fault(fault) or fault.is_repair:
            self._follows_host_fault = not fault.is_repair
        self._stamping_nodes = fault.nodes if fault.row.effect == "clock" else ()
        if fault.key == self.key:  # The next write repairs the record, which must be seen first.
            self._due_at = max(self._due_at, now + PERIOD_US)

    def next_write(self, now: TimeUs, copies: Copies, sides: Sides) -> PlannedWrite | None:
        """Return the write that is due now, if there is one."""
        if has_user_data(copies):
            self.release(self.key)
        if self.is_stopped or not sides:
            return None
        owners = frozenset(name for name, copy in copies.items() if copy.owner)
        if sides != self._sides:
            self._reschedule(now, sides)
        elif self._write_count and owners != self._owners:
            self._due_at = max(self._due_at, now + self._after_failure_us)
        self._owners = owners
        if self._awaits_agreement:
            self._due_at = now + PERIOD_US
            self._awaits_agreement = not all(_replicas_agree(copies, side) for side in sides)
        due_at = max(min(self._due_at, self._written_at + PAUSE_MAX_US), self._paused_until)
        order, self._ordered_write = self._ordered_write, None
        if order is None and (now < due_at or self._is_held or not self.has_schedule):
            return None
        side = sides[self._next_side % len(sides)]
        self._next_side += 1
        if order is None or not order.through:
            write = self._plan_write(now, copies, side, self._choose_entry_node(copies, side))
        else:
            write = self._plan_ordered_write(now, copies, sides, order)
        return write and replace(write, is_ordered=order is not None)

    def _plan_ordered_write(
        self, now: TimeUs, copies: Copies, sides: Sides, order: WriterOrder
    ) -> PlannedWrite | None:
        responding = [name for name in order.through if name in copies]
        if not responding:  # One slow response must not move the write to another side.
            self._ordered_write = order
            return None
        node = self._least_recently_used(responding)
        side = next(each for each in sides if node in each)
        write = self._plan_write(now, copies, side, node)
        merged = "+".join(_OWN_VALUES[each.value] for each in copies[node].siblings)
        if order.merges and merged in _MERGED_VALUES:
            return replace(write, value=merged.encode())
        return write

    def _reschedule(self, now: TimeUs, sides: Sides) -> None:
        earlier, self._sides = self._sides, sides
        if not self._write_count:
            return
        has_failure = _count_nodes(sides) < _count_nodes(earlier) or len(sides) > len(earlier)
        self._awaits_agreement = not has_failure
        self._early_writes = len(sides) if has_failure else 0
        self._next_side = 0
        self._due_at = now + self._after_failure_us

    def _plan_write(
        self, now: TimeUs, copies: Copies, side: Sequence[NodeId], node: NodeId
    ) -> PlannedWrite:
        context: Context = {}
        for name in side:
            context = join_contexts(context, copies[name].context)
        self._entered_at[node] = now
        self._needs_replica, self._stamping_nodes = False, ()
        value = VALUES[self._write_count % len(VALUES)]
        self._write_count += 1
        self._early_writes = max(0, self._early_writes - 1)
        self._written_at = now
        self._due_at = now + (self._after_failure_us if self._early_writes else PERIOD_US)
        self._awaits_agreement = False
        return PlannedWrite(node, self.key, value.encode(), context)

    def _choose_entry_node(self, copies: Copies, side: Sequence[NodeId]) -> NodeId:
        replicas = [name for name in side if copies[name].owner] or side
        replicas = [name for name in replicas if name in self._stamping_nodes] or replicas
        if not self._rotates:
            return replicas[0]
        candidates = replicas if self._needs_replica or self._early_writes else side
        return self._least_recently_used(candidates)

    def _least_recently_used(self, nodes: Sequence[NodeId]) -> NodeId:
        return min(nodes, key=lambda name: self._entered_at.get(name, -1))

    def should_switch(self, fault: FaultAction, copies: Copies, member_count: int) -> bool:
        """Return whether to look for another key before a fault is injected.

        The writer switches at most once, and never while an earlier failure is on the screen.
        """
        is_whole = len(self._sides) == 1 and len(copies) == member_count
        can_switch = self.key == self._first_key and not self.is_stopped and is_whole
        if not can_switch or self._follows_host_fault:
            return False
        if not _is_host_fault(fault) and fault.order not in (*_NODE_FAULTS, "split"):
            return False
        return set(fault.nodes) < set(copies) and not _is_affected(copies, fault)

    def try_switch(
        self, now: TimeUs, key: str, fault: FaultAction, copies: Copies
    ) -> PlannedWrite | None:
        """Switch to one of `spare_keys` if it is unused and the fault affects it. Return its first
        write, which must finish before the fault is injected.
        """
        if key in self._user_keys or has_user_data(copies) or not _is_affected(copies, fault):
            return None
        self._own_key = key
        self._needs_replica = True
        side = tuple(copies)
        return self._plan_write(now, copies, side, self._choose_entry_node(copies, side))


def group_by_side(names: Sequence[NodeId], are_linked: Callable[[NodeId, NodeId], bool]) -> Sides:
    """Group nodes that can reach each other, directly or through other nodes."""
    remaining = list(names)
    sides: list[tuple[NodeId, ...]] = []
    while remaining:
        side = [remaining.pop(0)]
        for member in side:  # The list grows while it is searched.
            linked = [name for name in remaining if are_linked(member, name)]
            remaining = [name for name in remaining if name not in linked]
            side += linked
        sides.append(tuple(name for name in names if name in side))
    return tuple(sorted(sides, key=len, reverse=True))


def _count_nodes(sides: Sides) -> int:
    return sum(map(len, sides))


def without_user_values(record: ReplicaJson) -> ReplicaJson:
    """Return a record in which other clients' values have only their version, kind and size."""
    siblings = (each if is_own_value(each) else replace(each, value="") for each in record.siblings)
    return replace(record, siblings=tuple(siblings), merged=None)


def is_own_value(sibling: SiblingJson) -> bool:
    # The type isn't enough, because a client can write its value with the type that it has read.
    return sibling.content_type == CONTENT_TYPE and sibling.value in _OWN_VALUES


def has_user_data(copies: Copies) -> bool:
    siblings = (sibling for copy in copies.values() for sibling in copy.siblings)
    return not all(map(is_own_value, siblings))


def _replicas_agree(copies: Copies, side: Sequence[NodeId]) -> bool:
    """Return whether every node of a side that stores the key, or should, has the same versions."""
    contexts = [copies[name].context for name in side if copies[name].owner or copies[name].context]
    return all(context == contexts[0] for context in contexts)


def _is_host_fault(fault: FaultAction) -> bool:
    return fault.row.affects_host and not fault.is_repair


def _is_affected(copies: Copies, fault: FaultAction) -> bool:
    """Return whether a fault hits a replica of the key, or separates its replicas."""
    replicas = {name for name, copy in copies.items() if copy.owner}
    hit = replicas.intersection(fault.nodes)
    if fault.order == "split":
        return bool(hit) and hit != replicas
    return bool(hit)
