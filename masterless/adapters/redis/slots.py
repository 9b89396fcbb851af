"""The combined replies of one poll of a Redis cluster: slot ownership, dead nodes and unresponsive
nodes.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from itertools import groupby
from typing import Final, Literal, NamedTuple

from cluster.observe.polling.grouping import separate_failures
from cluster.util.grammar import capitalized
from cluster.values.members import MemberState, NodeId
from masterless.adapters.redis.replies import (
    SLOTS,
    InfoFields,
    NodeEntry,
    ReplicationOffset,
    SlotRange,
    int_or_zero,
    merge_slot_ranges,
)

LASTS_US: Final = 3_000_000
"""A condition that ends sooner than this is part of normal operation."""
Outage = Literal[
    "refused", "hung", "loading", "max-clients", "busy-script", "busy-function", "busy-module",
    "paused", "wrong-address", "lost", "drops",
]  # fmt: skip
"""The way in which a node fails its clients. `OUTAGE_TEXT` describes each value."""
BUSY_OUTAGES: Final[tuple[Outage, ...]] = ("busy-script", "busy-function", "busy-module")
"""Outages of a node that replies BUSY. The node is running, even if its peers mark it as dead."""
SILENT_OUTAGES: Final[tuple[Outage, ...]] = ("refused", "hung")
"""Outages of a node that sends no reply at all."""
PAUSED: Final = "responds only to peers (CLIENT PAUSE or slow commands)"
LOADS: Final = "is still loading its data"
FULL: Final = "has reached its client limit (maxclients)"
BUSY: Final = "is busy with a"
ASTRAY: Final = "announces a wrong address"
OUTAGE_TEXT: Final[dict[Outage, tuple[str, str]]] = {
    "refused": ("refuses connections", "refuse connections"),
    "hung": ("accepts connections but doesn't reply", "accept connections but don't reply"),
    "loading": (LOADS, "are still loading their data"),
    "max-clients": (FULL, "have reached their client limit (maxclients)"),
    "busy-script": (f"{BUSY} script (SCRIPT KILL)", "are busy with a script (SCRIPT KILL)"),
    "busy-function": (
        "is running a function (FUNCTION KILL)",
        "are running a function (FUNCTION KILL)",
    ),
    "busy-module": (f"{BUSY} module command", "are busy with a module command"),
    "paused": (PAUSED, "respond only to peers (CLIENT PAUSE or slow commands)"),
    "wrong-address": (ASTRAY, "announce a wrong address"),
    "lost": ("has stopped responding", "have stopped responding"),
    "drops": ("closes new TLS connections", "close new TLS connections"),
}
"""The predicate that describes each outage, for one node and for several nodes."""
OUTAGE_STEPS: Final[dict[Outage, str]] = {
    "wrong-address": "check cluster-announce-port",
    "drops": "the likely cause is maxclients, so check rejected_connections in INFO on an open "
    "connection; otherwise, look for TLS errors in the log",
}
"""The next step for the outages that have one of their own."""
FEW_KEYS: Final = 100
"""If a master should have more keys than this, having less than half of them is not a coincidence.
"""


class NodeReplies(NamedTuple):
    """The latest replies of one node."""

    id: str
    known: Sequence[NodeEntry]
    info: InfoFields
    """The fields of `INFO`, `INFO commandstats` and `CLUSTER INFO`, as far as the user may read
    them.
    """
    offsets: Mapping[str, ReplicationOffset] = {}
    """The replication offsets that the node knows, by node ID. Empty before Redis 7."""
    borrowed: NodeEntry | None = None
    """The node's entry in `known` if that view comes from another node. In a large cluster, only
    some nodes are asked for their view.
    """
    info_at: int = 0
    """The time at which `info` was read, or 0 for the time of the poll."""
    unanswered: frozenset[str] = frozenset()
    """The peers that don't answer this node's pings. Their own pings can still keep them alive."""

    @property
    def own_entry(self) -> NodeEntry:
        return self.borrowed or next(line for line in self.known if line.id == self.id)

    @property
    def is_cluster_down(self) -> bool:
        return self.info.get("cluster_state", "ok") != "ok"

    @property
    def clock_ahead_us(self) -> int:
        """The time by which the node's clock is ahead of the local clock, or 0 if it is unknown."""
        server_us = int_or_zero(self.info.get("server_time_usec", ""))
        return server_us - self.info_at if server_us and self.info_at else 0


def distinct_node_lists(answers: Iterable[NodeReplies]) -> Iterable[Sequence[NodeEntry]]:
    """Return the nodes' replies to `CLUSTER NODES`. A view that nodes share appears only once."""
    return {id(answer.known): answer.known for answer in answers}.values()


# --- Slots -----------------------------------------------------------------------------------------


def slots_text(ranges: Sequence[SlotRange]) -> str:
    """Describe slot ranges, such as "slot 7" or "slots 0-99, 300 and 12 more ranges"."""
    ranges = merge_slot_ranges(ranges)
    parts = [f"{first}-{last}" if last > first else f"{first}" for first, last in ranges]
    if len(parts) > 3:
        parts = [*parts[:2], f"{len(parts) - 2} more ranges"]
    *most, last_ = parts or ["none"]
    return f"slot{'' if is_one_slot(ranges) else 's'} {', '.join(most)}{' and ' if most else ''}{last_}"


def is_one_slot(ranges: Sequence[SlotRange]) -> bool:
    return len(ranges) == 1 and ranges[0][0] == ranges[0][1]


def ranges_of(slots: Iterable[int]) -> list[SlotRange]:
    """Convert sorted slot numbers to ranges."""
    runs = groupby(enumerate(slots), lambda pair: pair[1] - pair[0])
    return [(run[0][1], run[-1][1]) for run in (list(pairs) for _, pairs in runs)]


def format_slots_with_verb(ranges: Sequence[SlotRange], verb: str, plural_verb: str = "") -> str:
    """Return the start of a sentence about hash slots, such as "Slot 7 has" or "Slots 0-99 have".

    `verb` is used for one slot. `plural_verb` is used for several slots, and defaults to `verb`.
    """
    text = slots_text(ranges)
    return f"{capitalized(text)} {verb if is_one_slot(merge_slot_ranges(ranges)) else plural_verb or verb}"


class SlotTable:
    """The owner of each slot, combined from the tables of several nodes."""

    def __init__(self, reference: NodeReplies, answers: Sequence[NodeReplies]) -> None:
        self.owner: list[str] = [""] * SLOTS
        """The owner's ID for each slot, or an empty string. A responding owner's own claim takes
        precedence.
        """
        self.redirect_loops: dict[tuple[str, str], list[int]] = {}
        """Slots whose owner redirects clients to a node that doesn't serve them either."""
        self.contested: dict[tuple[str, ...], list[int]] = {}
        """Slots that several masters serve."""
        self.transfers: set[tuple[str, str]] = set()
        """Pairs of a node that some tables list as the owner of a slot, and the node that claims
        the slot. Either reply can be the older one.
        """
        self.lacking: dict[str, list[int]] = {}
        """For each node, the slots that have no owner in its table but have one in other tables."""
        self.compared = {answer.id for answer in answers}
        tables: dict[object, list[str]] = {}
        by_view: dict[int, list[str]] = {}
        for view in distinct_node_lists((reference, *answers)):
            key = frozenset((line.id, line.slots) for line in view if line.slots)
            if key not in tables:
                tables[key] = owner_id_per_slot(view)
            by_view[id(view)] = tables[key]
        seen = {answer.id: by_view[id(answer.known)] for answer in answers}
        self.owner = list(seen[reference.id])
        if len(tables) > 1:
            self._record_owner_disagreements(seen)
        self._ranges: dict[str, list[SlotRange]] = {}
        slot = 0
        for owner, run in groupby(self.owner):
            end = slot + sum(1 for _ in run)
            self._ranges.setdefault(owner, []).append((slot, end - 1))
            slot = end

    def _record_owner_disagreements(self, owners_by_node: Mapping[str, list[str]]) -> None:
        distinct = {id(table): table for table in owners_by_node.values()}.values()
        for slot, owners in enumerate(zip(*distinct, strict=True)):
            if len({*owners}) < 2:
                continue
            serving = [name for name, table in owners_by_node.items() if table[slot] == name]
            owner = self.owner[slot] = self.owner[slot] or max(owners)
            for name in owners_by_node if "" in owners else ():
                if not owners_by_node[name][slot]:
                    self.lacking.setdefault(name, []).append(slot)
            if len(serving) > 1:
                self.contested.setdefault(tuple(serving), []).append(slot)
            elif serving:
                self.owner[slot] = serving[0]
                self.transfers.update(
                    (old, serving[0]) for old in owners if old not in ("", serving[0])
                )
            elif owner in owners_by_node and (target := owners_by_node[owner][slot]):
                self.redirect_loops.setdefault((owner, target), []).append(slot)

    def owned_by(self, master_id: str) -> list[SlotRange]:
        """Return the slots of an owner, or the unassigned slots for an empty ID."""
        return self._ranges.get(master_id, [])


def owner_id_per_slot(nodes: Iterable[NodeEntry]) -> list[str]:
    owners = [""] * SLOTS
    for line in nodes:
        for first, last in line.slots:
            owners[first : last + 1] = [line.id] * (last - first + 1)
    return owners


def nodes_without_address(lines: Iterable[NodeEntry]) -> frozenset[str]:
    """Return the nodes that have no known address according to most peers (the `noaddr` flag). A
    majority is enough, because a paused replica can still know the old address.
    """
    votes = Counter((line.id, "noaddr" in line.flags) for line in lines)
    return frozenset(id_ for id_, lost in votes if lost and votes[id_, True] >= votes[id_, False])


class PollResult(NamedTuple):
    """The replies of all Redis nodes from one poll, combined as input for the health checks."""

    answers: dict[str, NodeReplies]
    reference: NodeReplies
    """The node whose view describes unresponsive nodes. It is a serving node if there is one."""
    lines: dict[str, NodeEntry]
    """The `CLUSTER NODES` entries of `reference`, by ID."""
    slots: SlotTable
    names: Mapping[str, NodeId]
    successors: Mapping[str, str]
    """The successor of each dead master."""
    outages: Mapping[str, Outage]
    """The outage of each node that doesn't respond to clients, regardless of its peers' opinions.
    """
    at: int
    down_since: int
    """The time since which all queries are rejected. It is 0 if they aren't, or if that began
    before polling.
    """
    displaced: frozenset[str] = frozenset()
    """Nodes whose address another node has taken, so that their peers flag them as `noaddr`."""
    addresses: Mapping[str, str] = {}
    """The last reported address of each node, by ID."""
    foreign: Sequence[NodeReplies] = ()
    """The replies of nodes that belong to another cluster."""
    former_masters: Mapping[str, str] = {}
    """Each node's master from when it was last seen as a replica."""
    rejecting_since: Mapping[str, int] = {}
    """For each node that rejects all queries, the time at which that was first seen."""
    absent_at: Mapping[str, int] = {}
    """The last time at which each node was seen unable to take part in an election."""

    def name_of(self, node_id: str) -> NodeId:
        return self.names.get(node_id) or NodeId(node_id[:8])

    def names_of(self, ids: Iterable[str]) -> list[NodeId]:
        return sorted(map(self.name_of, ids))

    @property
    def masters(self) -> list[NodeEntry]:
        """The nodes that own slots."""
        return [line for line in self.lines.values() if line.slots]

    def slots_of(self, masters: Iterable[str]) -> list[SlotRange]:
        return sorted(item for id_ in masters for item in self.slots.owned_by(id_))

    def separate_shards(self, masters: Iterable[str]) -> list[list[str]]:
        """Return the masters of each finding about failed shards, in the order of their slots."""
        failures = separate_failures([id_] for id_ in masters)
        return sorted(map(sorted, failures), key=self.slots_of)

    def info_of(self, node_id: str) -> InfoFields:
        return self.answers[node_id].info if node_id in self.answers else {}

    def replicas(self, master: str) -> list[NodeEntry]:
        return [line for line in self.lines.values() if line.master == master]

    def last_pong_us(self, node_id: str) -> int:
        """Return the latest time at which any peer heard from a node."""
        lines = (line for view in distinct_node_lists(self.answers.values()) for line in view)
        return max((line.last_pong_us for line in lines if line.id == node_id), default=0)

    def is_suspected_by_any_peer(self, node_id: str) -> bool:
        """Return whether any view, and not only that of `reference`, flags a node as failing."""
        lines = (line for view in distinct_node_lists(self.answers.values()) for line in view)
        return any(line.id == node_id and line.state is not MemberState.ALIVE for line in lines)

    def is_bus_blocked(self, one_id: str, other_id: str) -> bool:
        """Return whether either of two nodes gets no answer to its pings from the other. A request
        for a vote needs one of these connections, and the vote needs the other.
        """
        pairs = (one_id, other_id), (other_id, one_id)
        return any(a in self.answers and b in self.answers[a].unanswered for a, b in pairs)

    def nodes_with_blocked_bus(self) -> set[str]:
        """Return the responding nodes whose bus is blocked to or from most other responding nodes."""
        views = {id_: a for id_, a in self.answers.items() if not a.borrowed}
        links = {
            frozenset((id_, peer))
            for id_, answer in views.items()
            for peer in answer.unanswered
            if peer != id_ and peer in self.answers
        }
        counts = Counter(id_ for link in links for id_ in link)
        return {id_ for id_, count in counts.items() if 2 * count >= len(views)}

    def voting_master_ids(self) -> list[str]:
        """Return the IDs of the masters that can vote in an election."""
        silent = {id_ for id_, outage in self.outages.items() if outage in SILENT_OUTAGES}
        silent |= self.nodes_with_blocked_bus()
        return [m.id for m in self.masters if not self.is_dead(m.id) and m.id not in silent]

    def has_master_quorum(self) -> bool:
        """Return whether enough masters remain to elect a replica."""
        return 2 * len(self.voting_master_ids()) > len(self.masters)

    def available_since(self, node_id: str) -> int:
        """Return the time since which a node can take part in elections, or 0 if it is unknown."""
        uptime_s = self.info_of(node_id).get("uptime_in_seconds", "")
        started_at = self.at - int(uptime_s) * 1_000_000 if uptime_s.isdecimal() else 0
        return max(started_at, self.absent_at.get(node_id, 0))

    def master_quorum_since(self) -> int:
        """Return the time since which enough masters can vote. Without a quorum, that is now."""
        if not self.has_master_quorum():
            return self.at
        return sorted(map(self.available_since, self.voting_master_ids()))[len(self.masters) // 2]

    def is_busy(self, node_id: str) -> bool:
        """Return whether a node is blocked by a script, a function or a module command."""
        return self.outages.get(node_id) in BUSY_OUTAGES

    def is_loading(self, node_id: str) -> bool:
        return self.outages.get(node_id) == "loading"

    def is_up_but_marked_dead(self, node_id: str) -> bool:
        """Return whether a node responds to clients, although its peers have marked it as dead."""
        return node_id in self.answers and self.is_dead(node_id)

    def is_dead(self, node_id: str) -> bool:
        """Return whether a node is marked as dead, and is not serving, busy or loading."""
        if self.is_busy(node_id) or self.is_loading(node_id):
            return False
        answer = self.answers.get(node_id)
        line = self.lines.get(node_id)
        gone = line is None or line.state is MemberState.DEAD or node_id in self.displaced
        return gone and (answer is None or answer.is_cluster_down)
