"""Decides whether the meaning of a mark is true, from the simulator's packets, disks and nodes.

`RULES` has one rule for each kind of mark. A rule receives a meaning in which `nodes` and `targets`
include the ends of the mark's arrows, and it looks only at the period of the mark's picture.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Sequence
from itertools import pairwise, permutations, product
from typing import Any, Final

from cluster.client.demo_key.written_keys import AUDIT_PERIOD_US
from cluster.config import MS, SECOND
from cluster.protocol.messages import (
    KINDS,
    REPAIR_NUMBERS,
    Accepted,
    Ack,
    CopyPage,
    DeleteRequest,
    FetchPage,
    Forwarded,
    GetRequest,
    LeafPush,
    LeafRecords,
    Ping,
    PingReq,
    ReapCommit,
    Relayed,
    ReplicaRead,
    ReplicaValue,
    ReplicaWrite,
    ReplicaWritten,
    TreeRoots,
    Vote,
)
from cluster.protocol.records.crdt import LwwSet
from cluster.protocol.records.typed_records import merged_crdt_state, type_and_value
from cluster.protocol.records.versions import Versions
from cluster.protocol.store.ring import partition_of
from cluster.values.members import NodeId
from tests.system.truth.runs.run import REPORT_US
from tests.system.truth.runs.wiretap import Call, Message, Wiretap, sibling_values, values_of
from tui.explain.meaning import Meaning

_PROBE_US: Final = 5 * SECOND
_JOIN_US: Final = 3 * SECOND


def is_name_of(name: str, value: str) -> bool:
    """Return whether a drawn name, in which an ellipsis can stand for any text, fits a value."""
    if "…" not in name:
        return name == value
    start, *middle, end = re.sub(r"#\d+$", "", name).split("…")
    return value.startswith(start) and value.endswith(end) and all(m in value for m in middle)


def are_among(names: Sequence[str], values: Sequence[str]) -> bool:
    return any(all(map(is_name_of, names, each)) for each in permutations(values, len(names)))


def are_names_of(names: Sequence[str], values: Sequence[str]) -> bool:
    return len(names) == len(values) and are_among(names, values)


class Judge:
    """Judges the marks of one picture, whose work must have happened from `since` to `until`."""

    def __init__(self, wiretap: Wiretap, since: int, until: int) -> None:
        self.wiretap, self.since, self.until = wiretap, since, until
        self.handoff_end = until
        """The end of the pictured handoff. Later hints belong to another failure."""
        self.hosts = list(wiretap.world.hosts)
        self.ending = "arrived"
        """How the arrow that is being judged ends."""
        self._calls = [each for each in wiretap.calls if since <= each.at <= until]
        self.drawn_calls = self._calls
        """The calls that fit the picture's latest request."""

    def delivered(self, source: NodeId, target: NodeId, kind: Any = object) -> list[Message]:
        return self._within(self.wiretap.delivered[source, target], kind)

    def sent(self, source: NodeId, target: NodeId, kind: Any = object) -> list[Message]:
        return self._within(self.wiretap.sent[source, target], kind)

    def _within(self, messages: list[Message], kind: Any) -> list[Message]:
        return [
            m for m in messages if self.since <= m.at <= self.until and isinstance(m.body, kind)
        ]

    def states(self, node: NodeId, topic: str) -> list[Any]:
        return self.wiretap.states(node, topic, self.since, self.until)

    def every_pair(self, meaning: Meaning, holds: Callable[[NodeId, NodeId], object]) -> bool:
        pairs = list(product(meaning.nodes, meaning.targets))
        return bool(pairs) and all(holds(*pair) for pair in pairs)

    def every_node(self, meaning: Meaning, topic: str, holds: Callable[[Any], object]) -> bool:
        nodes = meaning.nodes
        return bool(nodes) and all(any(map(holds, self.states(name, topic))) for name in nodes)

    # --- Operations ------------------------------------------------------------------------------

    def request(self, meaning: Meaning) -> bool:
        def fits(call: Call) -> bool:
            if isinstance(call.request, GetRequest) != (meaning.code == "get"):
                return False
            return call.node in meaning.targets and are_among(
                meaning.values, [_value_of(call.request)]
            )

        self.drawn_calls = list(filter(fits, self._calls))
        return bool(self.drawn_calls)

    def response(self, meaning: Meaning) -> bool:
        responses = [each.response for each in self.drawn_calls if each.node in meaning.nodes]
        if not meaning.code:
            return bool(responses)
        is_success = meaning.code in ("ok", "absent")
        return any(_is_success(each) == is_success for each in responses)

    def message(self, meaning: Meaning) -> bool:
        find = self.delivered if self.ending == "arrived" else self.sent

        def fits(body: Any) -> bool:
            if KINDS[type(body)] != meaning.code or not meaning.values:
                return KINDS[type(body)] == meaning.code
            if hasattr(body, "request"):
                return are_among(meaning.values, [_value_of(body.request)])
            return are_among(meaning.values, values_of(body.versions))

        return self.every_pair(meaning, lambda *pair: any(fits(m.body) for m in find(*pair)))

    def copy(self, meaning: Meaning) -> bool:
        if meaning.count and not any(
            len(each.replicas) >= meaning.count for each in self._results()
        ):
            return False
        return self.every_node(meaning, "values", lambda held: are_among(meaning.values, held))

    def rejected_commit(self, meaning: Meaning) -> bool:
        def was_refused(source: NodeId, target: NodeId) -> bool:
            responses = self.sent(source, target, ReplicaWritten | Accepted)
            return any(each.body.refused for each in responses)

        is_full = self.every_node(meaning, "full disk", bool)
        return is_full and (not meaning.targets or self.every_pair(meaning, was_refused))

    def late_commit(self, meaning: Meaning) -> bool:
        is_uncounted = any(set(meaning.nodes).isdisjoint(each.replicas) for each in self._results())
        has_failed = any(not _is_success(each.response) for each in self.drawn_calls)
        return self.every_node(meaning, "slow disk", bool) and (is_uncounted or has_failed)

    def fallback(self, meaning: Meaning) -> bool:
        has_hint = self.every_node(meaning, "hints", lambda hints: meaning.about in hints)
        return has_hint and self.copy(meaning)

    def quorum(self, meaning: Meaning) -> bool:
        return any(not _is_sloppy(each) for each in self._successes(meaning))

    def sloppy_quorum(self, meaning: Meaning) -> bool:
        return any(map(_is_sloppy, self._successes(meaning)))

    def no_quorum(self, meaning: Meaning) -> bool:
        is_needed = meaning.part in (0, self.wiretap.world.config.data.write_quorum)
        return is_needed and not all(map(_is_success, self._responses()))

    def _responses(self) -> list[Any]:
        """Return the drawn calls' responses, and the results of coordinators, which can get lost."""
        pairs = product(self.hosts, {each.node for each in self.drawn_calls})
        results = (each for pair in pairs for each in self.sent(*pair, Forwarded | Relayed))
        return [*(each.response for each in self.drawn_calls), *(m.body.response for m in results)]

    def _results(self) -> list[Any]:
        return [each for each in self._responses() if hasattr(each, "replicas")]

    def _successes(self, meaning: Meaning) -> list[Any]:
        if meaning.count != len(meaning.nodes):
            return []
        results = filter(_is_success, self._results())
        return [each for each in results if set(each.replicas) == set(meaning.nodes)]

    def read_repair(self, meaning: Meaning) -> bool:
        def holds(source: NodeId, target: NodeId) -> bool:
            numbers = (each.body.number for each in self.sent(source, target, ReplicaWrite))
            return source == target or 0 in numbers  # No response is expected.

        return self.every_pair(meaning, holds)

    def untraced(self, meaning: Meaning) -> bool:
        return any(set(each.replicas) == set(meaning.targets) for each in self._results())

    def unobserved(self, meaning: Meaning) -> bool:
        return all(any(self.sent(peer, name) for peer in self.hosts) for name in meaning.nodes)

    # --- Membership ------------------------------------------------------------------------------

    def unanswered_ping(self, meaning: Meaning) -> bool:
        def holds(source: NodeId, target: NodeId) -> bool:
            acks = {m.body.number: m.at for m in self.wiretap.delivered[target, source] if isinstance(m.body, Ack)}  # fmt: skip
            timeout_us = self.wiretap.world.config.membership.probe_timeout_us
            pings = [
                each
                for each in self.wiretap.sent[source, target]
                if isinstance(each.body, Ping) and self.since - _PROBE_US <= each.at <= self.until
            ]
            return any(
                acks.get(m.body.number, m.at + timeout_us) >= m.at + timeout_us for m in pings
            )

        return meaning.targets == (meaning.about,) and self.every_pair(meaning, holds)

    def probe_request(self, meaning: Meaning) -> bool:
        find = self.delivered if self.ending == "arrived" else self.sent
        return self.every_pair(
            meaning, lambda *pair: any(m.body.target == meaning.about for m in find(*pair, PingReq))
        )

    def round_trip(self, meaning: Meaning) -> bool:
        def holds(source: NodeId, prober: NodeId) -> bool:
            pinged_at = {ping.body.number: ping.at for ping in self.sent(prober, source, Ping)}
            acks = self.delivered(source, prober, Ack)
            return any(pinged_at.get(ack.body.number) == ack.at - meaning.count for ack in acks)

        return self.every_pair(meaning, holds)

    def opinion(self, meaning: Meaning) -> bool:
        def holds(node: NodeId) -> bool:
            opinions = (pair for each in self.states(node, "opinions") for pair in each.items())
            peers = {name for name, state in opinions if state == meaning.code}
            named = {meaning.about, *meaning.targets} - {""}
            return named <= peers and len(peers) >= max(1, meaning.count)

        return bool(meaning.nodes) and all(map(holds, meaning.nodes))

    def news(self, meaning: Meaning) -> bool:
        def holds(source: NodeId, target: NodeId) -> bool:
            records = (record for each in self.delivered(source, target) for record in each.records)
            return any((c.name, c.state.label) == (meaning.about, meaning.code) for c in records)

        learners = meaning._replace(nodes=meaning.targets, targets=())
        return self.every_pair(meaning, holds) and self.opinion(learners)

    def denial(self, meaning: Meaning) -> bool:
        return all(len(self.states(name, "incarnation")) > 1 for name in meaning.nodes)

    def agreement(self, meaning: Meaning) -> bool:
        recent = (self.until - 2 * REPORT_US, self.until)
        views = [set(self.wiretap.states(name, "view", *recent)) for name in meaning.nodes]
        return bool(set.intersection(*views))

    def stopped(self, meaning: Meaning) -> bool:
        return self.every_node(meaning, "running", lambda is_running: not is_running)

    def _is_doubted(self, name: NodeId) -> bool:
        opinions = (each for peer in self.hosts for each in self.states(peer, "opinions"))
        return any(each.get(name) != "alive" for each in opinions)

    def absent(self, meaning: Meaning) -> bool:
        return all(not all(self.states(n, "running")) or self._is_doubted(n) for n in meaning.nodes)

    def running(self, meaning: Meaning) -> bool:
        return self.every_node(meaning, "running", bool)

    def unreachable(self, meaning: Meaning) -> bool:
        linked = tuple(name for name in meaning.nodes if not any(self.states(name, "cut links")))
        return bool(meaning.nodes) and self.absent(meaning._replace(nodes=linked))

    def unreliable(self, _meaning: Meaning) -> bool:
        return any(any(self.states(name, "link faults")) for name in self.hosts)

    def healed(self, _meaning: Meaning) -> bool:
        histories = (
            self.states(*each) for each in product(self.hosts, ("cut links", "link faults"))
        )
        return any(old - new for each in histories for old, new in pairwise(each))

    def joining(self, meaning: Meaning) -> bool:
        def holds(name: NodeId) -> bool:
            changed_at, _ = self.wiretap.changes(name, "running")[-1]
            is_new = changed_at > self.since - _JOIN_US
            return is_new or self._is_doubted(name) or any(self.states(name, "receiving"))

        return all(map(holds, meaning.nodes))

    def forming(self, meaning: Meaning) -> bool:
        running = (name for name in self.hosts if any(self.states(name, "running")))
        return any(self.joining(meaning._replace(nodes=(name,))) for name in running)

    def wiped(self, meaning: Meaning) -> bool:
        wiped = {name for name in self.hosts if len(self.wiretap.changes(name, "disk")) > 1}
        return bool(wiped) and wiped.issuperset(meaning.nodes)

    def fault(self, meaning: Meaning) -> bool:
        """Without nodes, the whole network has the fault."""
        if meaning.code == "cut":
            return self.every_pair(meaning, self.wiretap.world.network.is_cut)
        if meaning.code in ("full disk", "slow disk"):
            return self.every_node(
                meaning, meaning.code, lambda amount: amount and meaning.count in (0, amount)
            )
        kind = "delay" if meaning.code == "slow" else meaning.code
        faults = [each for each in self.wiretap.faults if each.kind == kind]
        subjects = {each.subject for each in faults if meaning.count * MS in (0, each.amount)}
        return bool(subjects) and subjects.issuperset(meaning.nodes)

    def drain(self, meaning: Meaning) -> bool:
        return self.every_node(meaning, "draining", bool)

    def drained(self, meaning: Meaning) -> bool:
        def holds(name: NodeId) -> bool:
            return any(not ring.replica_counts().get(name) for ring in self.states(name, "ring"))

        return all(map(holds, meaning.nodes))

    # --- Data ------------------------------------------------------------------------------------

    def _acknowledged_hints(self, source: NodeId, target: NodeId) -> list[tuple[int, ReplicaWrite]]:
        writes = {
            each.body.number: each.body for each in self.delivered(source, target, ReplicaWrite)
        }
        return [
            (ack.at, writes[ack.body.number])
            for ack in self.delivered(target, source, ReplicaWritten)
            if REPAIR_NUMBERS < ack.body.number < 0
            and ack.body.number in writes
            and not ack.body.refused
        ]

    def hints_kept(self, meaning: Meaning) -> bool:
        """A node's count can include the hints that it stored while it was delivering others."""

        def most(name: NodeId) -> int:
            held = max((sum(each.values()) for each in self.states(name, "hints")), default=0)
            return max(held, sum(len(self._acknowledged_hints(name, to)) for to in self.hosts))

        return all(max(1, meaning.count) <= most(name) for name in meaning.nodes)

    def hints_delivered(self, meaning: Meaning) -> bool:
        """A key that is written again during its delivery is sent twice, and a report can lag."""
        pairs = [pair for pair in product(meaning.nodes, meaning.targets) if self._acknowledged_hints(*pair)]  # fmt: skip
        if {name for pair in pairs for name in pair} != {*meaning.nodes, *meaning.targets}:
            return False
        acks = [(pair, *each) for pair in pairs for each in self._acknowledged_hints(*pair)]
        reported_until = min(self.handoff_end, self.until - 2 * REPORT_US)
        reported = {(pair, write.key) for pair, at, write in acks if at < reported_until}
        if meaning.code and not self._are_mostly_other_keys([write.key for *_, write in acks]):
            return False
        is_one_receiver = len(meaning.targets) == 1  # Otherwise, hints within a side are included.
        return len(reported) * is_one_receiver <= meaning.count <= len(acks)

    def _are_mostly_other_keys(self, keys: Sequence[bytes]) -> bool:
        """Return whether clients wrote most of these keys, other than the followed one."""
        others = {call.request.key for call in self.wiretap.calls} - {self.wiretap.key}
        return 2 * sum(key in others for key in keys) > len(keys)

    def followed_hint(self, meaning: Meaning) -> bool:
        if meaning.values:
            return self.followed_repair(meaning._replace(code="hint"))
        return self.every_pair(meaning, self._acknowledged_hints)

    def followed_repair(self, meaning: Meaning) -> bool:
        """Only the message that changed the target counts, and no redundant message after it."""

        def holds(source: NodeId, target: NodeId) -> bool:
            return any(
                (each.source, each.target) == (source, target)
                and self.since <= each.at <= self.until
                and are_among(meaning.values, each.values)
                and any(purpose_of(body) == meaning.code for body in each.bodies)
                for each in self.wiretap.gains
            )

        return self.every_pair(meaning, holds)

    def hint_lost(self, meaning: Meaning) -> bool:
        (holder,) = meaning.nodes
        erased = [disk for _, disk in self.wiretap.changes(holder, "disk")[:-1]]
        hints = (hint for disk in erased for hint in disk.hints())
        return any((to, key) == (meaning.about, self.wiretap.key) for to, _, key, _ in hints)

    def outdated_reply(self, meaning: Meaning) -> bool:
        """The coordinator's own replica sends no reply, so a peer's reply must have changed it."""
        (name,) = meaning.nodes
        if not meaning.targets and any(at >= self.since for at in self.wiretap.read_repairs[name]):
            return True
        return any(
            self._was_repaired(meaning, name, each) for each in meaning.targets or self.hosts
        )

    def _was_repaired(self, meaning: Meaning, name: NodeId, coordinator: NodeId) -> bool:
        reads = {m.body.number: m.body.key for m in self.delivered(coordinator, name, ReplicaRead)}
        repairs = [m for m in self.sent(coordinator, name, ReplicaWrite) if not m.body.number]
        return any(
            reads.get(reply.body.number) == repair.body.key
            and reply.body.versions.context != repair.body.versions.context
            and are_among(meaning.values, values_of(reply.body.versions))
            for reply, repair in product(self.delivered(name, coordinator, ReplicaValue), repairs)
        )

    def value_changed(self, meaning: Meaning) -> bool:
        """A replica serves a value before its commit, and a later write can join that commit."""

        def holds(states: list[tuple[str, ...]]) -> bool:
            for index, state in enumerate(states[1:], 1):
                had = not meaning.before or any(
                    are_names_of(meaning.before, s) for s in states[:index]
                )
                if had and are_names_of(meaning.values, state):
                    return True
            return False

        return all(
            holds(self.states(name, "values")) or holds(self.states(name, "readable values"))
            for name in meaning.nodes
        )

    def stores(self, meaning: Meaning) -> bool:
        """Without nodes, the values have been overwritten."""
        if not meaning.nodes:
            return are_among(meaning.values, sorted(self.wiretap.values))
        return self.every_node(meaning, "values", lambda held: are_among(meaning.values, held))

    def concurrent(self, meaning: Meaning) -> bool:
        copies = (held for name in meaning.nodes for held in self.states(name, "versions"))
        return len({(each.actor, each.counter) for held in copies for each in held.siblings}) > 1

    def subtotal(self, meaning: Meaning) -> bool:
        def holds(versions: Versions) -> bool:
            entries = getattr(merged_crdt_state(versions), "entries", {})
            own = [n for (actor, _), n in entries.items() if actor.startswith(f"{meaning.about}.")]
            return bool(own) and sum(own) == meaning.count

        return self.every_node(meaning, "versions", holds)

    def lost_merge(self, meaning: Meaning) -> bool:
        """The value is on the disk as a sibling, but a read of that disk returns another one."""

        def holds(versions: Versions) -> bool:
            is_stored = are_among(meaning.values, sibling_values(versions))
            return is_stored and not are_among(meaning.values, values_of(versions))

        saved = [
            str(call.request.update.value)
            for call in self.wiretap.calls
            if isinstance(getattr(call.request, "update", None), LwwSet)
            and getattr(call.response, "outcome", "") == "ok"
        ]
        is_told = not meaning.code or are_among(meaning.values, saved)
        return is_told and self.every_node(meaning, "versions", holds)

    def had_type(self, meaning: Meaning) -> bool:
        records = (
            held for name in self.hosts for _, held in self.wiretap.changes(name, "versions")
        )
        return any(typed[0] == meaning.code for typed in filter(None, map(type_and_value, records)))

    def purged(self, meaning: Meaning) -> bool:
        """Only a commit of the removal counts, which a node sends to all others."""
        pairs = permutations(self.hosts, 2)
        sent = (each.body for pair in pairs for each in self.wiretap.sent[pair])
        commits = (body for body in sent if isinstance(body, ReapCommit))
        is_agreed = any(key == self.wiretap.key for each in commits for key, _ in each.rows)
        return is_agreed and self.lacks(meaning._replace(values=()))

    def grace_period(self, meaning: Meaning) -> bool:
        config = self.wiretap.world.config
        nodes = (host.node for host in self.wiretap.world.hosts.values() if host.node)
        is_purged = all(node.policy.merges for node in nodes)
        return is_purged and meaning.count * SECOND == config.reap.tombstone_grace_us

    def lacks(self, meaning: Meaning) -> bool:
        if not meaning.values:
            return self.every_node(meaning, "values", lambda held: not held)
        return self.every_node(meaning, "values", lambda held: not are_among(meaning.values, held))

    def siblings(self, meaning: Meaning) -> bool:
        """A coordinator sends its siblings before they reach its disk."""
        (name,) = meaning.nodes
        keys = {call.request.key for call in self.drawn_calls}
        writes = (each.body for to in self.hosts for each in self.sent(name, to, ReplicaWrite))
        counts = {len(each.versions.siblings) for each in writes if each.key in keys}
        counts.update(map(len, self.states(name, "values")))
        return meaning.count > 1 and meaning.count in counts

    def corrupt(self, meaning: Meaning) -> bool:
        """A key that isn't followed is read only once per audit."""
        key = meaning.code.encode()
        since = self.since - (0 if key == self.wiretap.key else AUDIT_PERIOD_US)
        judge = Judge(self.wiretap, since, self.until)
        return judge.every_node(meaning, "corrupt keys", lambda keys: key in keys)

    def record_repaired(self, meaning: Meaning) -> bool:
        (name,), key = meaning.nodes, meaning.code.encode()
        rewrites = [
            each for each in self.wiretap.rewrites if (each.target, each.key) == (name, key)
        ]
        is_intact = self.every_node(meaning, "corrupt keys", lambda keys: key not in keys)
        return is_intact and bool(rewrites) and meaning.about in ("", rewrites[-1].source)

    def wrong_timestamp(self, meaning: Meaning) -> bool:
        return bool(meaning.count) and any(
            are_names_of(meaning.values, [value])
            and meaning.nodes in ((), (writer,))
            and abs(lead_us - meaning.count * MS) < SECOND
            for value, (writer, lead_us) in self.wiretap.stamps.items()
        )

    def receiving(self, meaning: Meaning) -> bool:
        return self.every_node(meaning, "receiving", bool)

    def _finished_receiving(self, name: NodeId) -> int:
        return sum(len(old - new) for old, new in pairwise(self.states(name, "receiving")))

    def replicas_started(self, meaning: Meaning) -> bool:
        finished = [self._finished_receiving(name) for name in meaning.nodes]
        return bool(finished) and all(finished) and meaning.count <= sum(finished)

    def replicas_copied(self, meaning: Meaning) -> bool:
        pages = (m for pair in product(self.hosts, meaning.nodes) for m in self.delivered(*pair, FetchPage))  # fmt: skip
        rings = (ring for name in meaning.nodes for _, ring in self.wiretap.changes(name, "ring"))
        had = max((ring.replica_counts().get(meaning.about, 0) for ring in rings), default=0)
        return (
            any(each.body.last for each in pages)
            and meaning.part <= had
            and self.replicas_started(meaning)
        )

    def replicas_missing(self, meaning: Meaning) -> bool:
        """A partition can lack data only if all of its owners in some ring have been out of reach."""
        changes = self.wiretap.changes
        absent = {
            name for name in self.hosts if not all(up for _, up in changes(name, "running")[1:])
        }
        for name in self.hosts:
            for _, opinions in changes(name, "opinions"):
                absent.update(
                    peer for peer, state in opinions.items() if state in ("dead", "removed")
                )
        rings = {ring.digest: ring for name in self.hosts for _, ring in changes(name, "ring")}
        lost = {p for ring in rings.values() for p, owners in enumerate(ring.owners) if absent.issuperset(owners)}  # fmt: skip
        return 0 < meaning.count <= len(lost)

    def followed_copy(self, meaning: Meaning) -> bool:
        if meaning.values:
            return self.followed_repair(meaning._replace(code="transfer"))
        return self.every_pair(
            meaning, lambda *pair: any(m.body.last for m in self.delivered(*pair, FetchPage))
        )

    def partitions_owned(self, meaning: Meaning) -> bool:
        """A node that isn't running is drawn with its share of the other nodes' ring."""
        (name,) = meaning.nodes

        def shares(since: int, until: int) -> set[int]:
            rings = (
                r for each in self.hosts for r in self.wiretap.states(each, "ring", since, until)
            )
            return {ring.replica_counts().get(name, 0) for ring in rings}

        return meaning.count in shares(self.since, self.until) and meaning.part in shares(
            0, self.until
        )

    def comparison(self, meaning: Meaning) -> bool:
        def holds(one: NodeId, other: NodeId) -> bool:
            roots = [*self.delivered(one, other, TreeRoots), *self.delivered(other, one, TreeRoots)]
            rings = (*self.states(one, "ring"), *self.states(other, "ring"))
            shared = {sum(one in o and other in o for o in ring.owners) for ring in rings}
            return bool(roots) and meaning.count in (0, *shared)

        return self.every_pair(meaning, holds)

    def keys_repaired(self, meaning: Meaning) -> bool:
        pairs = list(permutations(meaning.nodes, 2))
        compared = {name for pair in pairs if self.delivered(*pair, TreeRoots) for name in pair}
        pages = (m.body for pair in pairs for m in self.delivered(*pair, LeafRecords | LeafPush))
        keys = [key for page in pages for key, *_ in page.records]
        if meaning.code and not self._are_mostly_other_keys(keys):
            return False
        return compared == set(meaning.nodes) and meaning.count <= len(keys)

    def replicas(self, meaning: Meaning) -> bool:
        partition = partition_of(meaning.code.encode(), self.wiretap.world.config.ring.partitions)
        rings = (ring for name in self.hosts for ring in self.states(name, "ring"))
        owners = [set(ring.owners[partition]) for ring in rings]
        is_placed = set(meaning.nodes) in owners or not meaning.code
        is_quorum = meaning.count > 0 and meaning.part in map(len, owners)
        return is_placed and is_quorum

    # --- Masters ---------------------------------------------------------------------------------

    def master(self, meaning: Meaning) -> bool:
        return self.every_node(meaning, "rule", lambda rule: rule.leads)

    def no_master(self, meaning: Meaning) -> bool:
        return self.every_node(meaning, "rule", lambda rule: not rule.master)

    def vacancy(self, _meaning: Meaning) -> bool:
        running = (name for name in self.hosts if all(self.states(name, "running")))
        return not any(all(rule.leads for rule in self.states(name, "rule")) for name in running)

    def vote(self, meaning: Meaning) -> bool:
        def holds(voter: NodeId, candidate: NodeId) -> bool:
            votes = (each.body for each in self.delivered(voter, candidate, Vote))
            return any(v.granted and not v.pre_vote and v.term == meaning.count for v in votes)

        return self.every_pair(meaning, holds)

    def takeover(self, meaning: Meaning) -> bool:
        return self.follows(meaning._replace(about=meaning.nodes[0]))

    def serves(self, meaning: Meaning) -> bool:
        return self.every_node(meaning, "rule", lambda r: r.leads and r.term == meaning.count)

    def follows(self, meaning: Meaning) -> bool:
        chosen = meaning.about, meaning.count
        return self.every_node(meaning, "rule", lambda rule: (rule.master, rule.term) == chosen)

    def steps_down(self, meaning: Meaning) -> bool:
        def holds(rules: Iterable[Any]) -> bool:
            return any(old.leads and not new.leads for old, new in pairwise(rules))

        return all(holds(self.states(name, "rule")) for name in meaning.nodes)

    def master_data(self, meaning: Meaning) -> bool:
        return self.every_pair(meaning, lambda *pair: self.delivered(*pair, CopyPage))

    def discarded(self, meaning: Meaning) -> bool:
        """Without nodes, the count is the cluster's total."""
        if not meaning.nodes:
            histories = (self.wiretap.states(n, "discarded", 0, self.until) for n in self.hosts)
            gains = (new - old for each in histories for old, new in pairwise(each) if new > old)
            return 0 < meaning.count <= sum(gains)
        counts = [self.states(name, "discarded") for name in meaning.nodes]
        return all(c[-1] > c[0] for c in counts) and meaning.count <= sum(c[-1] for c in counts)

    def no_report(self, meaning: Meaning) -> bool:
        """Such a note states no work, so it may not name a node, a count or a value."""
        return meaning.code in RULES and meaning == Meaning("no report", code=meaning.code)


def purpose_of(body: Any) -> str:
    if isinstance(body, ReplicaWrite):
        return "write" if body.number > 0 else "hint" if body.number < 0 else "read repair"
    if isinstance(body, LeafRecords | LeafPush):
        return "anti-entropy"
    return {FetchPage: "transfer", ReplicaValue: "own read"}.get(type(body), "")


def _value_of(request: Any) -> str:
    if isinstance(request, DeleteRequest):
        return "tombstone"
    return getattr(request, "value", b"").decode(errors="replace")


def _is_success(response: Any) -> bool:
    return hasattr(response, "replicas") and getattr(response, "outcome", "ok") == "ok"


def _is_sloppy(response: Any) -> bool:
    return response.primaries < len(response.replicas)


RULES: Final[dict[str, Callable[[Judge, Meaning], bool]]] = {
    "request": Judge.request,
    "response": Judge.response,
    "message": Judge.message,
    "copy": Judge.copy,
    "rejected commit": Judge.rejected_commit,
    "late commit": Judge.late_commit,
    "fallback": Judge.fallback,
    "quorum": Judge.quorum,
    "sloppy quorum": Judge.sloppy_quorum,
    "no quorum": Judge.no_quorum,
    "read repair": Judge.read_repair,
    "untraced": Judge.untraced,
    "unobserved": Judge.unobserved,
    "unanswered ping": Judge.unanswered_ping,
    "probe request": Judge.probe_request,
    "round trip": Judge.round_trip,
    "opinion": Judge.opinion,
    "news": Judge.news,
    "denial": Judge.denial,
    "agreement": Judge.agreement,
    "stopped": Judge.stopped,
    "absent": Judge.absent,
    "running": Judge.running,
    "unreachable": Judge.unreachable,
    "unreliable": Judge.unreliable,
    "healed": Judge.healed,
    "joining": Judge.joining,
    "forming": Judge.forming,
    "wiped": Judge.wiped,
    "fault": Judge.fault,
    "drain": Judge.drain,
    "drained": Judge.drained,
    "hints kept": Judge.hints_kept,
    "hints delivered": Judge.hints_delivered,
    "followed hint": Judge.followed_hint,
    "followed repair": Judge.followed_repair,
    "hint lost": Judge.hint_lost,
    "outdated reply": Judge.outdated_reply,
    "value changed": Judge.value_changed,
    "stores": Judge.stores,
    "purged": Judge.purged,
    "grace period": Judge.grace_period,
    "lacks": Judge.lacks,
    "concurrent": Judge.concurrent,
    "subtotal": Judge.subtotal,
    "lost merge": Judge.lost_merge,
    "had type": Judge.had_type,
    "siblings": Judge.siblings,
    "corrupt": Judge.corrupt,
    "record repaired": Judge.record_repaired,
    "wrong timestamp": Judge.wrong_timestamp,
    "replicas": Judge.replicas,
    "receiving": Judge.receiving,
    "replicas copied": Judge.replicas_copied,
    "replicas started": Judge.replicas_started,
    "replicas missing": Judge.replicas_missing,
    "followed copy": Judge.followed_copy,
    "partitions owned": Judge.partitions_owned,
    "comparison": Judge.comparison,
    "keys repaired": Judge.keys_repaired,
    "master": Judge.master,
    "vacancy": Judge.vacancy,
    "no master": Judge.no_master,
    "vote": Judge.vote,
    "takeover": Judge.takeover,
    "serves": Judge.serves,
    "follows": Judge.follows,
    "steps down": Judge.steps_down,
    "master data": Judge.master_data,
    "discarded": Judge.discarded,
    "no report": Judge.no_report,
}
