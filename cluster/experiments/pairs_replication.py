"""Do/don't pairs about replication: write quorums, sloppy quorums, anti-entropy and merging."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from itertools import cycle, islice
from random import Random
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from cluster.config import MS, SECOND, RepairConfig
from cluster.effects import PutRecord, Response
from cluster.experiments.pair_cluster import NO_TREES, NODES, QUIET, PairCluster
from cluster.experiments.pair_record import (
    Figure,
    Pair,
    PairOutcome,
    PairRun,
    Way,
    check,
    in_seconds,
)
from cluster.facts import Fact, HintsDelivered
from cluster.membership.members import NodeId
from cluster.messages import (
    GetRequest,
    LeafKeys,
    LeafPush,
    LeafRecords,
    Packet,
    PutRequest,
    ReadResponse,
    UpdateRequest,
    WriteResponse,
)
from cluster.sim.cluster import NotReachedError
from cluster.sim.simulator import Host
from cluster.store.crdt import LwwSet, SetAdd, typed
from cluster.store.ring import partition_of
from cluster.store.versions import Record, leaf_of, position

KEYS: Final = 100

# --- pair 9: acknowledged writes after the loss of a disk, with W=1 and W=2 -----------------------
#
# One node is partitioned from the others, and receives writes for keys that it owns. It is then
# killed and its disk is wiped. With W=1, the node has acknowledged the writes on its own. With W=2,
# it reports "maybe written" after its deadline, and the client retries on another node.
#
# Both variants use the same seed and faults, and differ only in W. The final reads use R=2, after
# the cluster has recovered.

KILL_AFTER_US: Final = 2_800 * MS
"""Microseconds from the partition to the kill. This covers a node's 2 s deadline and one retry on
another node.
"""


class DiskLossResult(Struct):
    """The result of an experiment that writes to an isolated node and then destroys its disk. It
    counts the writes that were sent and the writes that were lost.
    """

    acknowledged: int
    doubted: int
    """Number of writes that the partitioned node did not acknowledge."""
    lost: int
    """Number of acknowledged writes that no node can read afterwards."""
    copies: int
    """Number of replicas of the lost keys that remain on any disk."""
    slowest_us: int


def run_write_one(run: PairRun, keys: int = KEYS) -> PairOutcome:
    """Compare how many writes a disk failure loses with write quorums of 1 and 2."""
    w1 = _lose_disk(run, "wrong", 1, keys)
    w2 = _lose_disk(run, "right", 2, keys)
    return PairOutcome(
        wrong=_loss_figures(w1),
        right=_loss_figures(w2),
        claims=(
            check(
                "W=1: acknowledged writes are lost",
                (w1.lost, ">=", 1, "keys unreadable"),
                of=(w1.acknowledged, "acknowledged"),
            ),
            check(
                "W=1: no disk has a replica of the lost keys",
                (w1.copies, "==", 0, "replicas"),
                of=(w1.lost, "keys lost"),
            ),
            check(
                "W=2: every acknowledged write is readable",
                (w2.lost, "==", 0, "keys unreadable"),
                of=(w2.acknowledged, "acknowledged"),
            ),
            check(
                "W=2: after retries, as many writes are acknowledged as with W=1",
                (w2.acknowledged, "==", w1.acknowledged, "acknowledged"),
                of=(keys, "keys"),
            ),
        ),
    )


def _loss_figures(result: DiskLossResult) -> tuple[Figure, ...]:
    return (
        Figure("acknowledged writes lost", result.lost, "keys", code="lost-writes"),
        Figure("acknowledged", result.acknowledged, "keys", code="acknowledged"),
        Figure("writes retried on another node", result.doubted, "keys", code="unacknowledged"),
        Figure(
            "slowest acknowledgement",
            in_seconds(result.slowest_us, 3),
            "s",
            code="slowest-acknowledgement",
        ),
    )


def _lose_disk(run: PairRun, way: Way, w: int, keys: int) -> DiskLossResult:
    cluster = PairCluster(run, way, NODES)
    world = cluster.world
    rng = Random(f"{run.seed}/write-one")
    isolated = rng.choice(cluster.expected)
    others = [name for name in cluster.expected if name != isolated]
    owned = islice(cluster.owned_keys(isolated, rng), keys)
    values = {key: b"answer %d" % i for i, key in enumerate(owned)}

    world.network.partition((NodeId(isolated),), tuple(map(NodeId, others)))
    cut_at = world.now
    cluster.note(f"{isolated} is partitioned from all other nodes")
    puts = ((isolated, PutRequest(key, value, w=w)) for key, value in values.items())
    first_attempts = dict(zip(values, cluster.load(puts, at_once=keys), strict=True))
    written = {key: answer.took_us for key, answer in first_attempts.items() if answer.written}
    cluster.note(f"{isolated} receives {keys} writes with W={w} and acknowledges {len(written)}")
    retry_keys = [key for key in values if key not in written]
    if retry_keys:
        puts = zip(
            cycle(others), (PutRequest(key, values[key], w=w) for key in retry_keys), strict=False
        )
        for key, answer in zip(retry_keys, cluster.load(puts, at_once=keys), strict=True):
            if answer.written:
                written[key] = first_attempts[key].took_us + answer.took_us
        cluster.note(
            f"the client retries {len(retry_keys)} writes on other nodes: {len(written)} acknowledged"
        )

    world.run(max(world.now, cut_at + KILL_AFTER_US))
    world.kill(isolated)
    world.wipe(isolated)
    cluster.note(f"{isolated} is killed and its disk is wiped")
    world.network.heal()
    world.start(isolated, (others[0],))
    cluster.settle()
    cluster.note(f"{isolated} rejoins with an empty disk")

    readable: set[bytes] = set()
    for name in cluster.expected:
        answers = cluster.load((name, GetRequest(key)) for key in written)
        for key, answer in zip(written, answers, strict=True):
            if values[key].decode() in (answer.values or ()):
                readable.add(key)
    lost = [key for key in written if key not in readable]
    cluster.note(f"{len(lost)} acknowledged keys cannot be read through any node")
    return DiskLossResult(
        acknowledged=len(written),
        doubted=len(retry_keys),
        lost=len(lost),
        copies=sum(_count_replicas(cluster, key) for key in lost),
        slowest_us=max(written.values(), default=0),
    )


def _count_replicas(cluster: PairCluster, key: bytes) -> int:
    """Return the number of disks that store the key, including disks of nodes that don't own it."""
    partition = partition_of(key, cluster.world.config.ring.partitions)
    hosts = cluster.world.hosts.values()
    return sum(host.disk.record(partition, key) is not None for host in hosts)


WRITE_ONE: Final = Pair(
    "write-one",
    9,
    "Don't acknowledge a write that is on only one disk.",
    "Do use write and read quorums with R + W > N.",
    run_write_one,
)


# --- pair 10: writes while one of three owners is down, with a strict and a sloppy quorum ---------
#
# The wrong variant requires all three primary owners for every write (`pw=3`). While one is down,
# every write times out with an unknown outcome. The right variant uses the demo's sloppy quorum
# with W=2. A fallback node stores a hint and delivers it when the owner returns. Anti-entropy is
# disabled in both variants, so only hints can repair the owner.
#
# The writes start at the moment of the kill, before any node has detected it.

DOWN_US: Final = 5 * SECOND
"""Microseconds from the kill to the restart. This exceeds the detection time and the write
deadline.
"""
HANDOFF_TIMEOUT_US: Final = 5 * SECOND
"""Microseconds after the restart within which all hints must be delivered."""
ALL_PRIMARIES: Final = QUIET.ring.replicas


class OwnerDownResult(Struct):
    """The result of writing while one replica node is down. It describes the outcome of the writes,
    and the hinted handoff to that node.
    """

    acknowledged: int
    slowest_us: int
    """Latency of the slowest response in microseconds, whether or not it succeeded."""
    hints: int
    """Total number of pending hints for the killed owner when it restarted."""
    left: int
    """Number of hints that were still pending `HANDOFF_TIMEOUT_US` after the restart."""
    delivered: int
    """Number of hints that the owner confirmed as written to disk."""
    home_us: int
    """Microseconds from the owner's restart until no hint was pending for it."""
    held: int
    """Number of keys that the owner stores with the correct value at the end."""


def run_one_down(run: PairRun) -> PairOutcome:
    """Run an experiment that writes while one replica node is down. It compares requiring all
    replicas to acknowledge a write with using a sloppy quorum.
    """
    strict = _write_without_owner(run, "wrong", ALL_PRIMARIES)
    sloppy = _write_without_owner(run, "right", 0)
    writes = (KEYS, "writes")
    return PairOutcome(
        wrong=_hint_figures(strict),
        right=(
            *_hint_figures(sloppy),
            Figure(
                "time from restart to the last hint delivery",
                sloppy.home_us // MS,
                "ms",
                code="handoff-time",
            ),
        ),
        claims=(
            check(
                "all replicas required: no write succeeds while one is down",
                (strict.acknowledged, "==", 0, "acknowledged"),
                of=writes,
            ),
            check(
                "sloppy quorum: every write is acknowledged",
                (sloppy.acknowledged, "==", KEYS, "acknowledged"),
                of=writes,
            ),
            check(
                "sloppy quorum: a hint is stored for every write",
                (sloppy.hints, ">=", KEYS, "hints"),
                of=writes,
            ),
            check(
                "sloppy quorum: all hints are delivered within 5 s of the restart",
                (sloppy.left, "==", 0, "hints left"),
                of=(sloppy.hints, "hints"),
            ),
            check(
                "sloppy quorum: the restarted node has every write that it missed",
                (sloppy.held, "==", KEYS, "keys on its disk"),
                of=(sloppy.delivered, "hints delivered"),
            ),
        ),
    )


def _hint_figures(result: OwnerDownResult) -> tuple[Figure, ...]:
    return (
        Figure(
            "writes acknowledged with one replica down",
            result.acknowledged,
            f"of {KEYS}",
            code="acknowledged",
        ),
        Figure("slowest response", in_seconds(result.slowest_us, 3), "s", code="slowest-response"),
        Figure("hints pending at the restart", result.hints, "hints", code="hints"),
    )


def _write_without_owner(run: PairRun, way: Way, pw: int) -> OwnerDownResult:
    cluster = PairCluster(run, way, NODES, replace(QUIET, repair=NO_TREES))
    world = cluster.world
    rng = Random(f"{run.seed}/one down")  # verbatim
    owner = NodeId(rng.choice(cluster.expected))
    keys = list(islice(cluster.owned_keys(owner, rng), KEYS))
    delivered = 0

    def on_fact(fact: Fact) -> None:
        nonlocal delivered
        match fact.payload:
            case HintsDelivered(target, count) if target == owner:
                delivered += count
            case _:
                pass

    def pending_hints() -> int:
        """Return how many hinted writes the running nodes still store for the node that was killed."""
        return sum(node.hints.depth(owner) for node in cluster.running())

    world.watchers.append(on_fact)
    cluster.kill(owner)
    killed_at = world.now
    description = f"all {pw} replicas required" if pw else "sloppy quorum, W=2"
    cluster.note(f"{owner} is killed; clients write {KEYS} keys that it owns ({description})")
    names = list(cluster.expected)
    puts = (
        (names[i % len(names)], PutRequest(key, b"v" + key, pw=pw)) for i, key in enumerate(keys)
    )
    answers = cluster.load(puts, at_once=KEYS)
    acknowledged = sum(answer.written for answer in answers)
    cluster.note(f"{acknowledged} of {KEYS} writes are acknowledged")
    world.run(max(world.now, killed_at + DOWN_US))
    hints = pending_hints()
    cluster.start(owner)
    cluster.note(f"{owner} restarts with {hints} hints pending")
    began = world.now
    world.until(lambda: pending_hints() == 0, HANDOFF_TIMEOUT_US)
    handoff_us, remaining = world.now - began, pending_hints()
    cluster.settle()
    cluster.run(SECOND)
    stored = sum(_stores_value(cluster, owner, key) for key in keys)
    cluster.note(f"{remaining} hints remain; {owner} stores {stored} of the {KEYS} keys")
    return OwnerDownResult(
        acknowledged=acknowledged,
        slowest_us=max(answer.took_us for answer in answers),
        hints=hints,
        left=remaining,
        delivered=delivered,
        home_us=handoff_us,
        held=stored,
    )


def _stores_value(cluster: PairCluster, owner: NodeId, key: bytes) -> bool:
    versions = cluster.copies(key)[owner]
    siblings = versions.siblings if versions is not None else ()
    # A delayed write may have been assigned two dots, which gives two siblings with one value.
    return {sibling.value for sibling in siblings} == {b"v" + key}


ONE_DOWN: Final = Pair(
    "one-down",
    10,
    "Don't reject writes while one replica is down.",
    "Do use a sloppy quorum with hinted handoff.",
    run_one_down,
)


# --- pair 11: repair after an old backup overwrites 10 of 1,000 keys ------------------------------
#
# No write failed, so there are no hints, and all checksums are valid, so the disk reports no error.
# In the wrong variant, anti-entropy is disabled, and the ten replicas stay stale until a client
# reads them. In the right variant, nodes compare the roots and then the leaves of their hash trees,
# and send little more than the keys that differ. Each key has two other owners, so two exchanges
# may find the same key concurrently.
#
# Traffic is counted on arrival from the restart onwards. It consists of the keys listed for
# differing leaves, and the records sent. Leaf sizes are counted on the disks.

REPAIR_KEYS: Final = 1_000
CHANGED: Final = 10
REPAIR_WINDOW_US: Final = 20 * SECOND
"""Microseconds allowed for repair after the restart, which is ten anti-entropy periods of the demo.
"""


class RepairResult(Struct):
    """The result of restarting a node from an old backup. It describes how far the node's replicas
    were repaired after `REPAIR_WINDOW_US`.
    """

    old: int = 0
    """Number of changed keys whose replica is still stale."""
    roots: int = 0
    """Number of tree roots checked, which is one for each owner of a partition except the first."""
    roots_differ: int = 0
    named: int = 0
    """Number of keys that were sent to compare leaves."""
    sent: int = 0
    """Number of records that were sent for repair."""
    fullest: int = 0
    """Number of keys in the largest leaf of the restored node."""
    mended_us: int = 0
    """Microseconds from the restart until no replica was stale, or 0 if that never happened."""


def run_hints_alone(run: PairRun) -> PairOutcome:
    """Run an experiment in which a node has stale replicas of ten keys. It compares how well they
    are repaired with only hinted handoff, and with anti-entropy.
    """
    hints = _OldBackupRun(run, "wrong", NO_TREES).result
    trees = _OldBackupRun(run, "right", QUIET.repair).result
    return PairOutcome(
        wrong=_repair_figures(hints),
        right=(
            *_repair_figures(trees),
            Figure("keys exchanged to compare leaves", trees.named, "keys", code="keys-compared"),
            Figure("keys in the largest leaf", trees.fullest, "keys", code="largest-leaf"),
            Figure(
                "time from restart to full repair",
                in_seconds(trees.mended_us),
                "s",
                code="repair-time",
            ),
        ),
        claims=(
            check(
                "hints only: every stale replica remains stale",
                (hints.old, "==", CHANGED, "stale replicas"),
                of=(CHANGED, "changed keys"),
            ),
            check(
                "anti-entropy: no stale replica remains",
                (trees.old, "==", 0, "stale replicas"),
                of=(CHANGED, "changed keys"),
            ),
            check(
                "anti-entropy: the Merkle roots of all replicas converge",
                (trees.roots_differ, "==", 0, "roots differ"),
                of=(trees.roots, "roots compared"),
            ),
            check(
                "anti-entropy: at most ten leaves of keys are exchanged per peer",
                (trees.named, "<=", 2 * CHANGED * trees.fullest, "keys exchanged"),
                of=(REPAIR_KEYS, "keys"),
            ),
            check(
                "anti-entropy: repair sends at most four records per stale key",
                (trees.sent, "<=", 2 * 2 * CHANGED, "records sent"),
                of=(REPAIR_KEYS, "keys"),
            ),
        ),
    )


def _repair_figures(result: RepairResult) -> tuple[Figure, ...]:
    return (
        Figure("stale replicas after 20 s", result.old, f"of {CHANGED}", code="stale-replicas"),
        Figure(
            "Merkle roots that differ",
            result.roots_differ,
            f"of {result.roots}",
            code="differing-roots",
        ),
        Figure(
            "records sent for repair",
            result.sent,
            f"of {REPAIR_KEYS:,} keys",
            code="repair-records",
        ),
    )


class _OldBackupRun:
    """One run of the experiment that restores stale records on a node and measures their repair."""

    def __init__(self, run: PairRun, way: Way, repair: RepairConfig) -> None:
        result = self.result = RepairResult()
        cluster = PairCluster(run, way, NODES, replace(QUIET, repair=repair))
        self._cluster, world = cluster, cluster.world
        rng = Random(f"{run.seed}/hints alone")  # verbatim
        replica = self._replica = NodeId(rng.choice(cluster.expected))
        owned_keys = cluster.owned_keys(replica, rng)
        self._changed = [next(owned_keys) for _ in range(CHANGED)]
        others = [b"k%016x" % rng.getrandbits(64) for _ in range(REPAIR_KEYS - CHANGED)]
        self._write([*self._changed, *others], b"old")
        cluster.note(f"{REPAIR_KEYS:,} keys are written")
        backup = {key: self._stored_record(key) for key in self._changed}
        self._write(self._changed, b"new")
        cluster.note(f"{CHANGED} keys that {replica} owns are overwritten")

        world.kill(replica)
        for key, record in backup.items():
            put = PutRecord(partition_of(key, world.config.ring.partitions), key, record)
            world.host(replica).disk.durable.apply((put,))
        cluster.note(f"{replica} stops, and these {CHANGED} keys are restored from an old backup")
        world.start(replica, ())
        world.packet_watchers.append(self._receive)
        restarted_at = world.now
        cluster.settle()
        pending_hints = sum(node.hints.depth(replica) for node in cluster.running())
        cluster.note(
            f"{replica} restarts: {self._count_stale()} of {CHANGED} keys are stale, {pending_hints} hints are pending"
        )
        if world.until(
            lambda: not self._count_stale(), restarted_at + REPAIR_WINDOW_US - world.now
        ):
            result.mended_us = world.now - restarted_at
        world.run(restarted_at + REPAIR_WINDOW_US)
        self._measure_result()

    def _write(self, keys: list[bytes], value: bytes) -> None:
        """Overwrite each key with `value`. The keys are read first to get their causal context, so
        that the new value replaces the old one instead of becoming a sibling.
        """
        cluster, nodes = self._cluster, self._cluster.expected
        reads = cluster.load((nodes[i % NODES], GetRequest(key)) for i, key in enumerate(keys))
        contexts = [
            answer.response.versions.context if isinstance(answer.response, ReadResponse) else {}
            for answer in reads
        ]
        cluster.write(
            (nodes[i % NODES], PutRequest(key, value, context=context))
            for i, (key, context) in enumerate(zip(keys, contexts, strict=True))
        )
        cluster.run(SECOND)

    def _receive(self, _host: Host, packet: Packet) -> None:
        match packet.body:
            case LeafKeys(keys=keys):
                self.result.named += len(keys)
            case LeafRecords(records=records) | LeafPush(records=records):
                self.result.sent += len(records)
            case _:
                pass

    def _stored_record(self, key: bytes) -> Record:
        """Return the key's record from the disk of the node that is restored from the backup."""
        world = self._cluster.world
        partition = partition_of(key, world.config.ring.partitions)
        record = world.host(self._replica).disk.record(partition, key)
        if record is None:
            raise NotReachedError(
                f"{self._replica} does not store {key!r}, although no fault was injected"
            )
        return record

    def _count_stale(self) -> int:
        """Return how many keys are still out of date on the node that was restored from a backup."""
        copies = (self._stored_record(key).versions.siblings for key in self._changed)
        return sum([sibling.value for sibling in siblings] != [b"new"] for siblings in copies)

    def _measure_result(self) -> None:
        cluster, result = self._cluster, self.result
        result.old = self._count_stale()
        for partition, owners in enumerate(cluster.node("n1").placement.ring.owners):
            first, *others = (cluster.node(owner).trees for owner in owners)
            result.roots += len(others)
            root = first.root(partition)
            result.roots_differ += sum(
                not tree.ready(partition) or tree.root(partition) != root for tree in others
            )
        leaves = cluster.world.config.repair.tree_leaves
        leaf_sizes = Counter(
            (partition, leaf_of(position(key), leaves))
            for partition, key in cluster.world.host(self._replica).disk.record_keys()
        )
        result.fullest = max(leaf_sizes.values())
        cluster.note(
            f"after {REPAIR_WINDOW_US // SECOND} s, {result.old} of {CHANGED} keys are stale and "
            f"{result.roots_differ} of {result.roots} Merkle roots differ"
        )


HINTS_ALONE: Final = Pair(
    "hints-alone",
    11,
    "Don't rely on hinted handoff alone.",
    "Do compare Merkle trees to find and repair stale replicas.",
    run_hints_alone,
)


# --- pair 12: five clients add to one set concurrently while one clock is five seconds fast -------
#
# The wrong variant stores the set as one last-write-wins value (`LwwSet`). Each client reads the
# set, adds an element and writes it back. Any write between that read and write is silently lost.
# The clock skew determines only which writes are lost, as a second run with synchronized clocks
# shows.
#
# The right variant sends only the added element (`SetAdd`, an add-wins set with dots). It needs no
# clock and no prior read.
#
# No message is lost and no node is down. An addition counts once it is acknowledged, and survives
# if every node returns it at the end.

ADDITIONS_PER_CLIENT: Final = 40
"""Number of elements that each client adds, one at a time."""
FAST: Final = NodeId("n4")
AHEAD_US: Final = 5 * SECOND
DONE_WITHIN_US: Final = 60 * SECOND
QUIET_US: Final = 2 * SECOND


class AdditionsResult(Struct):
    acknowledged: int
    survived: int
    """Number of acknowledged additions that every node returns at the end."""
    survived_fast: int
    """Number of surviving additions that were made on the node with the fast clock."""


def run_wall_clock(run: PairRun) -> PairOutcome:
    """Run an experiment in which clients concurrently add elements to a set. It compares storing
    the set as a last-write-wins value with storing it as an add-wins CRDT. The last-write-wins case
    runs both with and without clock skew.
    """
    clock = _add_all(run, "wrong", ahead_us=AHEAD_US)
    agreeing = _add_all(run, "wrong", ahead_us=0)
    dots = _add_all(run, "right", ahead_us=AHEAD_US)
    return PairOutcome(
        wrong=(
            *_addition_figures(clock),
            Figure(
                "retained from the node with the fast clock",
                clock.survived_fast,
                f"of {ADDITIONS_PER_CLIENT}",
                code="fast-clock-survivors",
            ),
            Figure(
                "retained with synchronized clocks",
                agreeing.survived,
                "elements",
                code="synchronized-survivors",
            ),
        ),
        right=_addition_figures(dots),
        claims=(
            check(
                "last write wins: acknowledged additions are lost",
                (clock.survived, "<", clock.acknowledged, "retained"),
                of=(clock.acknowledged, "acknowledged"),
            ),
            check(
                "last write wins: additions are lost even with synchronized clocks",
                (agreeing.survived, "<", agreeing.acknowledged, "retained"),
                of=(agreeing.acknowledged, "acknowledged"),
            ),
            check(
                "add-wins set: every node returns every acknowledged addition",
                (dots.survived, "==", NODES * ADDITIONS_PER_CLIENT, "retained"),
                of=(dots.acknowledged, "acknowledged"),
            ),
        ),
    )


def _addition_figures(result: AdditionsResult) -> tuple[Figure, ...]:
    return (
        Figure("acknowledged additions retained", result.survived, "elements", code="survivors"),
        Figure("acknowledged additions", result.acknowledged, "elements", code="acknowledged"),
    )


class _Client:
    """A client that adds elements to the set through one node, one request at a time."""

    def __init__(self, cluster: PairCluster, node: str, key: bytes, *, reads: bool) -> None:
        self._cluster = cluster
        self._node = node
        self._key = key
        self._reads_first = reads
        self._remaining = [f"{node}.{number:02d}" for number in range(ADDITIONS_PER_CLIENT, 0, -1)]
        self.acknowledged: list[str] = []
        self.waits = False

    def add_next_element(self) -> None:
        """Send the request that adds this client's next element to the set. Do nothing if all
        elements have been added.
        """
        self.waits = bool(self._remaining)
        if not self.waits:
            return
        element = self._remaining.pop()
        if self._reads_first:
            self._send(GetRequest(self._key), lambda response: self._write_back(element, response))
        else:
            self._update(element, UpdateRequest(self._key, SetAdd((element,))))

    def _write_back(self, element: str, response: Response) -> None:
        joined = ",".join((*_elements(response), element))
        self._update(element, UpdateRequest(self._key, LwwSet(joined)))

    def _update(self, element: str, request: UpdateRequest) -> None:
        self._send(request, lambda response: self._on_write_response(element, response))

    def _on_write_response(self, element: str, response: Response) -> None:
        if isinstance(response, WriteResponse) and response.outcome == "ok":
            self.acknowledged.append(element)
        self.add_next_element()

    def _send(self, request: GetRequest | UpdateRequest, then: Callable[[Response], None]) -> None:
        self._cluster.world.ask(self._node, request, then)


def _elements(response: Response) -> list[str]:
    """Return the elements of the set in a read response. The set can be stored as a CRDT or as a
    plain value.
    """
    if not isinstance(response, ReadResponse):
        raise NotReachedError(f"the set could not be read: {response}")
    typed_value = typed(response.versions)
    if typed_value is None:
        return []
    _, value = typed_value
    return [str(element) for element in value] if isinstance(value, list) else str(value).split(",")


def _add_all(run: PairRun, way: Way, *, ahead_us: int) -> AdditionsResult:
    cluster = PairCluster(run, way, NODES)
    if ahead_us:
        _set_clock_ahead(cluster, ahead_us)
    by_clock = way == "wrong"
    cluster.note(f"{NODES} clients concurrently add {ADDITIONS_PER_CLIENT} elements each")
    key = _key_on_fast_node(cluster)
    clients = [_Client(cluster, node, key, reads=by_clock) for node in cluster.expected]
    for client in clients:
        client.add_next_element()
    done = lambda: not any(client.waits for client in clients)  # noqa: E731
    elapsed_us = cluster.wait(done, DONE_WITHIN_US, "every client has added its elements")
    acknowledged = [element for client in clients for element in client.acknowledged]
    description = "last write wins" if by_clock else "add-wins set"
    cluster.note(
        f"{len(acknowledged)} additions are acknowledged in {elapsed_us / SECOND:.2f} s ({description})"
    )
    cluster.run(QUIET_US)
    answers = cluster.load((node, GetRequest(key)) for node in cluster.expected)
    final_sets = [set(_elements(answer.response)) for answer in answers]
    survivors = [
        element for element in acknowledged if all(element in elements for elements in final_sets)
    ]
    cluster.note(f"{len(survivors)} of the additions are readable through every node")
    return AdditionsResult(
        acknowledged=len(acknowledged),
        survived=len(survivors),
        survived_fast=sum(element.startswith(f"{FAST}.") for element in survivors),
    )


def _set_clock_ahead(cluster: PairCluster, ahead_us: int) -> None:
    """Set one node's clock ahead, and restart the node so that the change takes effect."""
    cluster.world.kill(FAST)
    cluster.world.skew(FAST, ahead_us, 0)
    cluster.world.start(FAST, ("n1",))
    cluster.settle()
    cluster.note(f"{FAST} restarts with its clock {ahead_us / SECOND:g} s ahead")


def _key_on_fast_node(cluster: PairCluster) -> bytes:
    """Return a key that is stored on the node whose clock runs ahead. That node then timestamps the
    writes to the key with its own clock.
    """
    placement, partitions = cluster.node(FAST).placement, cluster.world.config.ring.partitions
    number = 1
    while not placement.owns(partition_of(b"team %d" % number, partitions)):
        number += 1
    return b"team %d" % number


WALL_CLOCK: Final = Pair(
    "wall-clock",
    12,
    "Don't resolve conflicts with wall-clock timestamps.",
    "Do use CRDTs, which merge concurrent updates.",
    run_wall_clock,
)
