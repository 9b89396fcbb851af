"""Pairs about copies of a key: how many must have a write, who stands in, what repairs them, what merges them."""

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
from cluster.experiments.pair_cluster import NO_TREES, QUIET, PairCluster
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
from cluster.sim.world import Host
from cluster.store.crdt import LwwSet, SetAdd, typed
from cluster.store.ring import partition_of
from cluster.store.versions import Record, leaf_of, position

NODES: Final = 5
KEYS: Final = 100

# --- pair 9: losses among acknowledged writes when a disk is lost, with W=1 and with W=2 ----------
#
# One node is cut off from the others, so that nothing it replicates arrives, and takes writes of
# keys it owns. Then it is killed and its disk is wiped. With W=1 it has acknowledged at once and
# alone. With W=2 it cannot: after its deadline it says "maybe written", and the client asks another
# node, as a client does. Same seed, same cut, same kill for both; only W differs, and so only which
# acknowledgements were given. Reads ask R=2 nodes, after everybody is back and agrees.

KILL_AFTER_US: Final = 2_800 * MS
"""Of the cut: after a node's own deadline (2 s) and a second try elsewhere, for both ways."""


class DiskLossResult(Struct):
    """The writes that the cut-off node was given, and those that its disk took with it."""

    acknowledged: int
    doubted: int
    """Writes that the cut-off node did not acknowledge."""
    lost: int
    """Of the acknowledged, those that no node can read afterwards."""
    copies: int
    """Of the lost, copies on any disk."""
    slowest_us: int


def play_write_one(run: PairRun, keys: int = KEYS) -> PairOutcome:
    """The same accident with W=1 and with W=2."""
    one = _lose_disk(run, "wrong", 1, keys)
    two = _lose_disk(run, "right", 2, keys)
    return PairOutcome(
        wrong=_loss_figures(one),
        right=_loss_figures(two),
        claims=(
            check(
                "with W=1, acknowledged keys are gone",
                (one.lost, ">=", 1, "keys unreadable"),
                of=(one.acknowledged, "acknowledged"),
            ),
            check(
                "and no disk has a copy of them",
                (one.copies, "==", 0, "copies"),
                of=(one.lost, "keys lost"),
            ),
            check(
                "with W=2, every acknowledged key can be read",
                (two.lost, "==", 0, "keys unreadable"),
                of=(two.acknowledged, "acknowledged"),
            ),
            check(
                "with W=2 as many writes are acknowledged in the end",
                (two.acknowledged, "==", one.acknowledged, "acknowledged"),
                of=(keys, "keys"),
            ),
        ),
    )


def _loss_figures(result: DiskLossResult) -> tuple[Figure, ...]:
    return (
        Figure("acknowledged, and unreadable afterwards", result.lost, "keys", code="lost-writes"),
        Figure("acknowledged", result.acknowledged, "keys", code="acknowledged"),
        Figure("not acknowledged at the first node", result.doubted, "keys", code="unacknowledged"),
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
    holder = rng.choice(cluster.expected)
    others = [name for name in cluster.expected if name != holder]
    owned = islice(cluster.owned_keys(holder, rng), keys)
    values = {key: b"answer %d" % i for i, key in enumerate(owned)}

    world.network.partition((NodeId(holder),), tuple(map(NodeId, others)))
    cut_at = world.now
    cluster.note(f"{holder} is cut off from the others: nothing that it replicates arrives")
    puts = ((holder, PutRequest(key, value, w=w)) for key, value in values.items())
    first = dict(zip(values, cluster.load(puts, at_once=keys), strict=True))
    written = {key: answer.took_us for key, answer in first.items() if answer.written}
    cluster.note(f"{holder} is given {keys} keys with W={w} and acknowledges {len(written)}")
    again = [key for key in values if key not in written]
    if again:
        puts = zip(
            cycle(others), (PutRequest(key, values[key], w=w) for key in again), strict=False
        )
        for key, answer in zip(again, cluster.load(puts, at_once=keys), strict=True):
            if answer.written:
                written[key] = first[key].took_us + answer.took_us
        cluster.note(
            f"the client asks other nodes for the {len(again)}: {len(written)} acknowledged"
        )

    world.run(max(world.now, cut_at + KILL_AFTER_US))
    world.kill(holder)
    world.wipe(holder)
    cluster.note(f"{holder} is killed and its disk is wiped")
    world.network.heal()
    world.start(holder, (others[0],))
    cluster.settle()
    cluster.note(f"{holder} is back with an empty disk, all agree")

    readable: set[bytes] = set()
    for name in cluster.expected:
        answers = cluster.load((name, GetRequest(key)) for key in written)
        for key, answer in zip(written, answers, strict=True):
            if values[key].decode() in (answer.values or ()):
                readable.add(key)
    lost = [key for key in written if key not in readable]
    cluster.note(f"every node is asked for every acknowledged key: {len(lost)} cannot be read")
    return DiskLossResult(
        acknowledged=len(written),
        doubted=len(again),
        lost=len(lost),
        copies=sum(_copies(cluster, key) for key in lost),
        slowest_us=max(written.values(), default=0),
    )


def _copies(cluster: PairCluster, key: bytes) -> int:
    """On any disk, an owner's or not."""
    partition = partition_of(key, cluster.world.config.ring.partitions)
    hosts = cluster.world.hosts.values()
    return sum(host.disk.record(partition, key) is not None for host in hosts)


WRITE_ONE: Final = Pair(
    "write-one",
    9,
    "Don't acknowledge what only one disk has.",
    "Do wait for W disks, and read so many that R + W > N.",
    play_write_one,
)


# --- pair 10: writes while one of three owners is down, with a strict quorum and with a sloppy one ---
#
# The wrong way insists on the owners themselves: every write asks for all three primaries (`pw=3`), so
# that none of them can miss anything. While one is down nothing is acknowledged: each client waits
# for its deadline and is told that nobody knows. The right way is the demo's own (sloppy quorum, W=2):
# another node stands in for the absent owner and keeps a hint, and when the owner is back it is given
# what it missed. Trees are off in both worlds, so that hints alone bring it home.
#
# Writing begins in the moment of the kill, before anybody has noticed it.

DOWN_US: Final = 5 * SECOND
"""From the kill to the restart: longer than its death takes to be known, or any write to be answered."""
HOME_WITHIN_US: Final = 5 * SECOND
"""Of the restart."""
INSIST: Final = QUIET.ring.replicas


class OwnerDownResult(Struct):
    """The fate of the writes, and of the hints for the killed owner."""

    acknowledged: int
    slowest_us: int
    """Of all answers, whatever they said."""
    hints: int
    """That waited for the killed owner when it was started again, at all nodes."""
    left: int
    """Of these, `HOME_WITHIN_US` later."""
    delivered: int
    """Hints that it has said to have on disk."""
    home_us: int
    """From its start until no hint waited for it."""
    held: int
    """Of the keys, those on its disk in the end, with their values."""


def play_one_down(run: PairRun) -> PairOutcome:
    """The same kill, with all primaries asked for and with stand-ins."""
    strict = _write_without_owner(run, "wrong", INSIST)
    sloppy = _write_without_owner(run, "right", 0)
    writes = (KEYS, "writes")
    return PairOutcome(
        wrong=_hint_figures(strict),
        right=(
            *_hint_figures(sloppy),
            Figure(
                "from the restart until no hint was left",
                sloppy.home_us // MS,
                "ms",
                code="handoff-time",
            ),
        ),
        claims=(
            check(
                "all owners or nothing: while one is down no write is acknowledged",
                (strict.acknowledged, "==", 0, "acknowledged"),
                of=writes,
            ),
            check(
                "with stand-ins: every write is acknowledged",
                (sloppy.acknowledged, "==", KEYS, "acknowledged"),
                of=writes,
            ),
            check(
                "with stand-ins: a hint waits for each of them",
                (sloppy.hints, ">=", KEYS, "hints"),
                of=writes,
            ),
            check(
                "with stand-ins: none is left 5 s after the owner is back",
                (sloppy.left, "==", 0, "hints left"),
                of=(sloppy.hints, "hints"),
            ),
            check(
                "with stand-ins: the owner holds all that it missed",
                (sloppy.held, "==", KEYS, "keys on its disk"),
                of=(sloppy.delivered, "hints delivered"),
            ),
        ),
    )


def _hint_figures(result: OwnerDownResult) -> tuple[Figure, ...]:
    return (
        Figure(
            "acknowledged while one of three is down",
            result.acknowledged,
            f"of {KEYS}",
            code="acknowledged",
        ),
        Figure("slowest answer", in_seconds(result.slowest_us, 3), "s", code="slowest-response"),
        Figure("hints when the owner came back", result.hints, "hints", code="hints"),
    )


def _write_without_owner(run: PairRun, way: Way, pw: int) -> OwnerDownResult:
    cluster = PairCluster(run, way, NODES, replace(QUIET, repair=NO_TREES))
    world = cluster.world
    rng = Random(f"{run.seed}/one down")  # verbatim
    owner = NodeId(rng.choice(cluster.expected))
    keys = list(islice(cluster.owned_keys(owner, rng), KEYS))
    delivered = 0

    def hear(fact: Fact) -> None:
        nonlocal delivered
        match fact.payload:
            case HintsDelivered(target, count) if target == owner:
                delivered += count
            case _:
                pass

    def waiting() -> int:
        """Hints for the killed owner, at whoever runs."""
        return sum(node.hints.depth(owner) for node in cluster.running())

    world.watchers.append(hear)
    cluster.kill(owner)
    killed_at = world.now
    asked = f"all {pw} owners must take it" if pw else "W=2, others may stand in"
    cluster.note(f"{owner} is killed; {KEYS} keys of its own are written ({asked})")
    names = list(cluster.expected)
    puts = (
        (names[i % len(names)], PutRequest(key, b"v" + key, pw=pw)) for i, key in enumerate(keys)
    )
    answers = cluster.load(puts, at_once=KEYS)
    acknowledged = sum(answer.written for answer in answers)
    cluster.note(f"{acknowledged} of {KEYS} are acknowledged")
    world.run(max(world.now, killed_at + DOWN_US))
    hints = waiting()
    cluster.start(owner)
    cluster.note(f"{owner} is started again; {hints} hints wait for it")
    began = world.now
    world.until(lambda: waiting() == 0, HOME_WITHIN_US)
    home_us, left = world.now - began, waiting()
    cluster.settle()
    cluster.run(SECOND)
    held = sum(_holds(cluster, owner, key) for key in keys)
    cluster.note(f"{left} hints are left, {owner} holds {held} of the {KEYS} keys")
    return OwnerDownResult(
        acknowledged=acknowledged,
        slowest_us=max(answer.took_us for answer in answers),
        hints=hints,
        left=left,
        delivered=delivered,
        home_us=home_us,
        held=held,
    )


def _holds(cluster: PairCluster, owner: NodeId, key: bytes) -> bool:
    versions = cluster.copies(key)[owner]
    siblings = versions.siblings if versions is not None else ()
    # A put that waited may have been minted twice: one value, two siblings.
    return {sibling.value for sibling in siblings} == {b"v" + key}


ONE_DOWN: Final = Pair(
    "one-down",
    10,
    "Don't refuse writes while one replica is down.",
    "Do let another stand in for it, and keep a hint.",
    play_one_down,
)


# --- pair 11: repair of 10 of 1,000 keys that an old backup has overwritten, with hints alone and with trees ---
#
# No write failed and nobody was away when they were written, so there is no hint; every checksum fits,
# so the disk says nothing either. With hints alone (the wrong way: trees are never compared) the ten
# stay as they are, until somebody happens to read them. Hash trees (the right way, the demo's own) find
# them by their roots, then by their leaves, and send little more than the keys that differ. There are
# two other owners of each, so two comparisons may find the same key at the same time.
#
# What is sent is counted as it arrives, from the restart on: keys named in leaves that differ, and
# records given. Leaves are counted on the disks.

REPAIR_KEYS: Final = 1_000
CHANGED: Final = 10
LOOKED_FOR_US: Final = 20 * SECOND
"""From the restart: ten times the demo's period of comparison."""


class RepairResult(Struct):
    """The copies that were repaired `LOOKED_FOR_US` after the restart."""

    old: int = 0
    """Of the changed keys, those whose copy is still the old one."""
    roots: int = 0
    """Trees that were compared here: one for each owner of each partition beyond the first."""
    roots_differ: int = 0
    named: int = 0
    """Keys that travelled in comparisons of leaves."""
    sent: int = 0
    """Records that travelled for repair."""
    fullest: int = 0
    """Keys in the fullest leaf of the replica."""
    mended_us: int = 0
    """From the restart until none of them was old; 0 when that was never."""


def play_hints_alone(run: PairRun) -> PairOutcome:
    """The same ten old copies, with hints alone and with trees."""
    hints = _OldBackup(run, "wrong", NO_TREES).result
    trees = _OldBackup(run, "right", QUIET.repair).result
    return PairOutcome(
        wrong=_repair_figures(hints),
        right=(
            *_repair_figures(trees),
            Figure(
                "keys named while leaves were compared", trees.named, "keys", code="keys-compared"
            ),
            Figure("keys in the fullest leaf", trees.fullest, "keys", code="largest-leaf"),
            Figure(
                "from the restart until all were mended",
                in_seconds(trees.mended_us),
                "s",
                code="repair-time",
            ),
        ),
        claims=(
            check(
                "hints alone: every old copy stays",
                (hints.old, "==", CHANGED, "old copies"),
                of=(CHANGED, "changed keys"),
            ),
            check(
                "trees: no old copy stays",
                (trees.old, "==", 0, "old copies"),
                of=(CHANGED, "changed keys"),
            ),
            check(
                "trees: in the end all roots are equal",
                (trees.roots_differ, "==", 0, "roots differ"),
                of=(trees.roots, "roots beside the first owner's"),
            ),
            check(
                "trees: to find them, at most the keys of ten full leaves are named to either owner",
                (trees.named, "<=", 2 * CHANGED * trees.fullest, "keys named"),
                of=(REPAIR_KEYS, "keys"),
            ),
            check(
                "trees: to mend them, either end of either comparison sends at most the ten",
                (trees.sent, "<=", 2 * 2 * CHANGED, "records sent"),
                of=(REPAIR_KEYS, "keys"),
            ),
        ),
    )


def _repair_figures(result: RepairResult) -> tuple[Figure, ...]:
    return (
        Figure("old copies after 20 s", result.old, f"of {CHANGED}", code="stale-replicas"),
        Figure(
            "trees whose root differs",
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


class _OldBackup:
    def __init__(self, run: PairRun, way: Way, repair: RepairConfig) -> None:
        result = self.result = RepairResult()
        cluster = PairCluster(run, way, NODES, replace(QUIET, repair=repair))
        self._cluster, world = cluster, cluster.world
        rng = Random(f"{run.seed}/hints alone")  # verbatim
        replica = self._replica = NodeId(rng.choice(cluster.expected))
        mine = cluster.owned_keys(replica, rng)
        self._changed = [next(mine) for _ in range(CHANGED)]
        others = [b"k%016x" % rng.getrandbits(64) for _ in range(REPAIR_KEYS - CHANGED)]
        self._write([*self._changed, *others], b"old")
        cluster.note(f"{REPAIR_KEYS:,} keys are written")
        backup = {key: self._copy(key) for key in self._changed}
        self._write(self._changed, b"new")
        cluster.note(f"{CHANGED} of them are written again; {replica} is an owner of these")

        world.kill(replica)
        for key, record in backup.items():
            put = PutRecord(partition_of(key, world.config.ring.partitions), key, record)
            world.host(replica).disk.durable.apply((put,))
        cluster.note(f"{replica} stops, and an old backup is played back over these {CHANGED}")
        world.start(replica, ())
        world.packet_watchers.append(self._receive)
        restarted_at = world.now
        cluster.settle()
        waiting = sum(node.hints.depth(replica) for node in cluster.running())
        cluster.note(
            f"{replica} is back: {self._old()} of {CHANGED} are old, {waiting} hints wait for it"
        )
        if world.until(lambda: not self._old(), restarted_at + LOOKED_FOR_US - world.now):
            result.mended_us = world.now - restarted_at
        world.run(restarted_at + LOOKED_FOR_US)
        self._judge()

    def _write(self, keys: list[bytes], value: bytes) -> None:
        """Each after a read, so that the second value replaces the first."""
        cluster, at = self._cluster, self._cluster.expected
        reads = cluster.load((at[i % NODES], GetRequest(key)) for i, key in enumerate(keys))
        seen = [
            answer.response.versions.context if isinstance(answer.response, ReadResponse) else {}
            for answer in reads
        ]
        cluster.write(
            (at[i % NODES], PutRequest(key, value, context=context))
            for i, (key, context) in enumerate(zip(keys, seen, strict=True))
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

    def _copy(self, key: bytes) -> Record:
        """On the replica's disk."""
        world = self._cluster.world
        partition = partition_of(key, world.config.ring.partitions)
        record = world.host(self._replica).disk.record(partition, key)
        if record is None:
            raise NotReachedError(f"{self._replica} does not hold {key!r}, in a calm world")
        return record

    def _old(self) -> int:
        """Changed keys whose copy at the replica does not show the last value alone."""
        copies = (self._copy(key).versions.siblings for key in self._changed)
        return sum([sibling.value for sibling in siblings] != [b"new"] for siblings in copies)

    def _judge(self) -> None:
        cluster, result = self._cluster, self.result
        result.old = self._old()
        for partition, owners in enumerate(cluster.node("n1").placement.ring.owners):
            first, *others = (cluster.node(owner).trees for owner in owners)
            result.roots += len(others)
            root = first.root(partition)
            result.roots_differ += sum(
                not tree.ready(partition) or tree.root(partition) != root for tree in others
            )
        leaves = cluster.world.config.repair.tree_leaves
        held = Counter(
            (partition, leaf_of(position(key), leaves))
            for partition, key in cluster.world.host(self._replica).disk.places()
        )
        result.fullest = max(held.values())
        cluster.note(
            f"{LOOKED_FOR_US // SECOND} s after that {result.old} of {CHANGED} are old; "
            f"{result.roots_differ} of {result.roots} trees differ"
        )


HINTS_ALONE: Final = Pair(
    "hints-alone",
    11,
    "Don't trust hints alone.",
    "Do compare trees of hashes: they find what nobody knows to be missing.",
    play_hints_alone,
)


# --- pair 12: five clients add to one set at once while one clock is five seconds fast ------------
#
# The wrong way keeps the set as one value and lets the later write win (`LwwSet`): each client reads
# it, adds its element, writes it back, and asks no more once that is acknowledged. What somebody else
# wrote between the read and the write is gone, and nobody is told. The clock decides who loses, not
# whether: the same is played once more with clocks that agree. The right way says what is added
# (`SetAdd`, an add-wins set with dots); no clock is asked, and nothing needs to be read first.
#
# No message is lost in these worlds and no node is away. An addition counts only once its client was
# told that it is written, and as surviving only if every node's client is shown it in the end.

EACH: Final = 40
"""Additions of each client, one after the other."""
FAST: Final = NodeId("n4")
AHEAD_US: Final = 5 * SECOND
DONE_WITHIN_US: Final = 60 * SECOND
QUIET_US: Final = 2 * SECOND


class AdditionsResult(Struct):
    acknowledged: int
    survived: int
    """Of these, what every node shows in the end."""
    survived_fast: int
    """Of these, those that were added where the clock is fast."""


def play_wall_clock(run: PairRun) -> PairOutcome:
    """The same additions: by a fast clock, by clocks that agree, and by no clock."""
    clock = _add_all(run, "wrong", ahead_us=AHEAD_US)
    agreeing = _add_all(run, "wrong", ahead_us=0)
    dots = _add_all(run, "right", ahead_us=AHEAD_US)
    return PairOutcome(
        wrong=(
            *_addition_figures(clock),
            Figure(
                "of them, added where the clock is fast",
                clock.survived_fast,
                f"of {EACH}",
                code="fast-clock-survivors",
            ),
            Figure(
                "survivors with clocks that agree",
                agreeing.survived,
                "elements",
                code="synchronized-survivors",
            ),
        ),
        right=_addition_figures(dots),
        claims=(
            check(
                "by the clock: acknowledged additions are gone",
                (clock.survived, "<", clock.acknowledged, "survive"),
                of=(clock.acknowledged, "acknowledged"),
            ),
            check(
                "by clocks that agree: they are gone as well",
                (agreeing.survived, "<", agreeing.acknowledged, "survive"),
                of=(agreeing.acknowledged, "acknowledged"),
            ),
            check(
                "by dots: every acknowledged addition is there, at every node",
                (dots.survived, "==", NODES * EACH, "survive"),
                of=(dots.acknowledged, "acknowledged"),
            ),
        ),
    )


def _addition_figures(result: AdditionsResult) -> tuple[Figure, ...]:
    return (
        Figure(
            "survivors of the acknowledged additions", result.survived, "elements", code="survivors"
        ),
        Figure("acknowledged additions", result.acknowledged, "elements", code="acknowledged"),
    )


class _Client:
    """Adds its elements at its node, each after the last was answered."""

    def __init__(self, cluster: PairCluster, node: str, key: bytes, *, reads: bool) -> None:
        self._cluster = cluster
        self._node = node
        self._key = key
        self._reads = reads
        self._left = [f"{node}.{number:02d}" for number in range(EACH, 0, -1)]
        self.acknowledged: list[str] = []
        self.waits = False

    def go_on(self) -> None:
        """Begin the next addition, if one is left."""
        self.waits = bool(self._left)
        if not self.waits:
            return
        element = self._left.pop()
        if self._reads:
            self._ask(GetRequest(self._key), lambda response: self._write_back(element, response))
        else:
            self._update(element, UpdateRequest(self._key, SetAdd((element,))))

    def _write_back(self, element: str, response: Response) -> None:
        whole = ",".join((*_elements(response), element))
        self._update(element, UpdateRequest(self._key, LwwSet(whole)))

    def _update(self, element: str, request: UpdateRequest) -> None:
        self._ask(request, lambda response: self._written(element, response))

    def _written(self, element: str, response: Response) -> None:
        if isinstance(response, WriteResponse) and response.outcome == "ok":
            self.acknowledged.append(element)
        self.go_on()

    def _ask(self, request: GetRequest | UpdateRequest, then: Callable[[Response], None]) -> None:
        self._cluster.world.ask(self._node, request, then)


def _elements(response: Response) -> list[str]:
    """The elements of the set that a read showed, whichever way it is kept."""
    if not isinstance(response, ReadResponse):
        raise NotReachedError(f"the set could not be read: {response}")
    found = typed(response.versions)
    if found is None:
        return []
    _, shown = found
    return [str(element) for element in shown] if isinstance(shown, list) else str(shown).split(",")


def _add_all(run: PairRun, way: Way, *, ahead_us: int) -> AdditionsResult:
    cluster = PairCluster(run, way, NODES)
    if ahead_us:
        _set_ahead(cluster, ahead_us)
    by_clock = way == "wrong"
    cluster.note(f"{NODES} clients add {EACH} elements each, all at once")
    key = _key_of_fast(cluster)
    clients = [_Client(cluster, node, key, reads=by_clock) for node in cluster.expected]
    for client in clients:
        client.go_on()
    done = lambda: not any(client.waits for client in clients)  # noqa: E731
    took = cluster.wait(done, DONE_WITHIN_US, "every client has added its elements")
    told = [element for client in clients for element in client.acknowledged]
    how = "the later write wins" if by_clock else "additions are merged by dots"
    cluster.note(f"{len(told)} additions are acknowledged after {took / SECOND:.2f} s, {how}")
    cluster.run(QUIET_US)
    answers = cluster.load((node, GetRequest(key)) for node in cluster.expected)
    shown = [set(_elements(answer.response)) for answer in answers]
    survivors = [element for element in told if all(element in there for there in shown)]
    cluster.note(f"every node is asked for the set: {len(survivors)} of them are there")
    return AdditionsResult(
        acknowledged=len(told),
        survived=len(survivors),
        survived_fast=sum(element.startswith(f"{FAST}.") for element in survivors),
    )


def _set_ahead(cluster: PairCluster, ahead_us: int) -> None:
    """A clock that is set while its node runs shows at the next start."""
    cluster.world.kill(FAST)
    cluster.world.skew(FAST, ahead_us, 0)
    cluster.world.start(FAST, ("n1",))
    cluster.settle()
    cluster.note(
        f"the clock of {FAST} is set {ahead_us / SECOND:g} s ahead, and {FAST} started anew"
    )


def _key_of_fast(cluster: PairCluster) -> bytes:
    """A key that the node with the fast clock owns: there what its client writes gets its stamp."""
    placement, partitions = cluster.node(FAST).placement, cluster.world.config.ring.partitions
    number = 1
    while not placement.owns(partition_of(b"team %d" % number, partitions)):
        number += 1
    return b"team %d" % number


WALL_CLOCK: Final = Pair(
    "wall-clock",
    12,
    "Don't merge by the clock on the wall.",
    "Do say what is changed, and merge by causes (CRDTs).",
    play_wall_clock,
)
