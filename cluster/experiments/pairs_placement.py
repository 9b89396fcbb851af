"""Pairs about where keys are placed: what moves when a node joins, and how evenly nodes share."""

from __future__ import annotations

from bisect import bisect_right
from random import Random
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from cluster.config import DEMO, SECOND, ArchitectureConfig
from cluster.experiments.pair_cluster import QUIET, PairCluster
from cluster.experiments.pair_record import Figure, Pair, PairOutcome, PairRun, check, percent
from cluster.membership.members import NodeId
from cluster.messages import PutRequest
from cluster.store.ring import Ring, build_ring, partition_of

KEYS: Final = 10_000

# --- pair 7: keys that move when a node is added, by hash modulo n and by the ring ----------------
#
# Both ways are real clusters, and every key is really written and looked for on every disk before and
# after. The wrong way is `primary`: a master and five workers, a key's place at worker number hash
# modulo 5, then modulo 6. What stays is what leaves the same remainder by both, one in six. The right
# way is the ring of `masterless`, five nodes and then six.
#
# Both have 1,024 partitions, so that shares are close to what the rules give. The ring's load cap
# (`cluster.store.ring`) may shift a few places between old nodes to make room: of 1,024 partitions
# with these names it shifts none, of the demo's 64 it does. The record says how many of those.

PARTITIONS: Final = 1_024
HOLDERS: Final = 5
"""Nodes that hold keys before one more comes; the master of `primary` is none of them."""
ABOUT: Final = 2.0
"""Percentage points that "about five in six" may be off."""
RING_BOUND: Final = 1.15 / (HOLDERS + 1)
AT_ONCE: Final = 32
"""Writes under way: a `primary` refuses more than may wait for it."""
MOVED_WITHIN_US: Final = 60 * SECOND


class MovedCopies(Struct):
    copies: int
    """Of all keys, after the newcomer."""
    moved: int
    """Copies on disks that had none before."""
    between: int
    """Of them, on disks of old nodes."""
    in_place: int
    """Keys that are on the disks of exactly their owners."""

    @property
    def share(self) -> float:
        """Of all copies, those that moved, in percent."""
        return round(100 * self.moved / self.copies, 2) if self.copies else 0.0


def play_modulo(run: PairRun, keys: int = KEYS) -> PairOutcome:
    """One more node, under both rules."""
    config = replace(QUIET, ring=replace(DEMO.ring, partitions=PARTITIONS))
    founders = tuple(f"n{number}" for number in range(1, HOLDERS + 2))
    primary = replace(config, architecture=ArchitectureConfig("primary", founders))
    modulo = _one_more(PairCluster(run, "wrong", HOLDERS + 1, primary), run.seed, keys)
    ring = _one_more(PairCluster(run, "right", HOLDERS, config), run.seed, keys)
    return PairOutcome(
        wrong=_moved_figures(modulo),
        right=(
            *_moved_figures(ring),
            Figure(
                "between old nodes with 64 partitions",
                _between_with_few(),
                "of 192 places",
                code="moved-with-few-partitions",
            ),
        ),
        claims=(
            check(
                "modulo moves about five keys in six (how far it is from 83.3 %)",
                (round(abs(modulo.share - 500 / 6), 2), "<=", ABOUT, "points"),
                of=(modulo.copies, "copies"),
            ),
            check(
                "the ring moves at most 1.15 times the one copy in six that it must",
                (ring.share, "<=", round(100 * RING_BOUND, 2), "%"),
                of=(ring.copies, "copies"),
            ),
            check(
                "every copy that the ring moves goes to the new node",
                (ring.between, "==", 0, "copies elsewhere"),
                of=(ring.moved, "copies moved"),
            ),
            check(
                "every key is then on the disks of exactly its owners, either way",
                (modulo.in_place + ring.in_place, "==", 2 * keys, "keys"),
                of=(2 * keys, "keys"),
            ),
        ),
    )


def _moved_figures(result: MovedCopies) -> tuple[Figure, ...]:
    return (
        Figure("share of copies that move", result.share, "%", code="moved-share"),
        Figure("copies that move", result.moved, f"of {result.copies:,}", code="moved"),
        Figure(
            "of them, between old nodes",
            percent(result.between, result.moved),
            "%",
            code="moved-between-old-nodes",
        ),
    )


def _one_more(cluster: PairCluster, seed: int, keys: int) -> MovedCopies:
    rng = Random(f"{seed}/keys")
    names = [b"k%016x" % rng.getrandbits(64) for _ in range(keys)]
    size = len(cluster.expected)
    puts = ((f"n{i % size + 1}", PutRequest(key, b"v")) for i, key in enumerate(names))
    cluster.write(puts, AT_ONCE)
    cluster.run(SECOND)
    before = _homes(cluster)
    cluster.note(f"{keys:,} keys written, {sum(map(len, before.values())):,} copies on disks")
    newcomer = NodeId(f"n{size + 1}")
    cluster.start(newcomer)
    cluster.note(f"{newcomer} joins")
    cluster.settle()
    dropped = lambda: not _misplaced(cluster)  # noqa: E731
    cluster.wait(dropped, MOVED_WITHIN_US, "copies nobody owns are dropped")
    after = _homes(cluster)
    gained = [after[key] - before[key] for key in names]
    owners = cluster.node("n1").placement.ring.owners
    moved = sum(map(len, gained))
    cluster.note(f"{moved:,} copies have moved")
    return MovedCopies(
        copies=sum(map(len, after.values())),
        moved=moved,
        between=moved - sum(newcomer in homes for homes in gained),
        in_place=sum(after[key] == set(owners[partition_of(key, PARTITIONS)]) for key in names),
    )


def _homes(cluster: PairCluster) -> dict[bytes, set[NodeId]]:
    """On whose disks each key is."""
    found: dict[bytes, set[NodeId]] = {}
    for host in cluster.world.hosts.values():
        for _, key in host.disk.places():
            found.setdefault(key, set()).add(host.name)
    return found


def _misplaced(cluster: PairCluster) -> bool:
    """Whether a disk still holds a partition that its node does not own."""
    return any(
        held and not node.placement.owns(partition)
        for node in cluster.running()
        for partition, held in cluster.world.hosts[node.name].disk.durable.records.items()
    )


def _between_with_few() -> int:
    """Places that the demo's own ring of 64 partitions moves from one old node to another."""
    names = tuple(NodeId(f"n{number}") for number in range(1, HOLDERS + 2))
    config = DEMO.ring
    few, more = (
        build_ring(members, config.partitions, config.replicas, config.load_slack).owners
        for members in (names[:-1], names)
    )
    pairs = zip(few, more, strict=True)
    return sum(len(set(after) - set(before) - {names[-1]}) for before, after in pairs)


MODULO: Final = Pair(
    "modulo",
    7,
    "Don't place keys by hash modulo N.",
    "Do place them on a ring: who joins takes its share, and nothing else moves.",
    play_modulo,
)


# --- pair 8: how evenly keys are shared, with one random token a node, with 128, and by the ring's table ---
#
# A token is a random place on a circle; a node has the keys between the token before and its own
# (Karger et al. 1997). With one token each, the largest of five arcs is 2.28 times the mean on
# average (the harmonic number H5). With 128 tokens each, chance evens that out; the cluster's own partitions do so by rule (a load cap, `cluster.store.ring`).
#
# All three share the same keys. The tokens are drawn many times over, because one draw proves
# nothing; the cluster's own table is the one that five running nodes use, first with one copy of
# each key, as tokens have it, then with the three that it keeps by default.

NODES: Final = 5
DRAWS: Final = 100
MANY: Final = 128
"""Tokens a node, for history's sake."""
CIRCLE: Final = 1 << 32
TYPICAL_BOUND: Final = 1.5
OWN_BOUND: Final = 1.25


def play_one_token(run: PairRun, keys: int = KEYS) -> PairOutcome:
    """Share the same keys by tokens and by the cluster's own table."""
    run.note("wrong", 0, f"one random token for each of {NODES} nodes, drawn {DRAWS} times")
    run.note("wrong", 0, f"{keys:,} random places on the circle counted for each draw")
    cluster = PairCluster(run, "right", NODES, replace(QUIET, ring=replace(DEMO.ring, replicas=1)))
    cluster.note(f"the same {keys:,} places counted by the nodes' table")
    rng = Random(f"{run.seed}/keys and tokens")  # verbatim
    hashes = sorted(rng.randrange(CIRCLE) for _ in range(keys))
    one = [_by_tokens(hashes, 1, rng) for _ in range(DRAWS)]
    many = [_by_tokens(hashes, MANY, rng) for _ in range(DRAWS)]
    copies, single = DEMO.ring.replicas, cluster.node("n1").placement.ring
    several = build_ring(single.members, single.partitions, copies, DEMO.ring.load_slack)
    own, own_copies = round(_by_ring(hashes, single), 2), round(_by_ring(hashes, several), 2)
    question = "most keys at one node, in means"
    return PairOutcome(
        wrong=(
            Figure(question, round(sum(one) / DRAWS, 2), code="max-load"),
            Figure("worst of all draws", round(max(one), 2), code="worst-draw"),
            Figure("best of all draws", round(min(one), 2), code="best-draw"),
        ),
        right=(
            Figure(question, own, code="max-load"),
            Figure(
                f"the same with {copies} copies of each key", own_copies, code="max-load-replicated"
            ),
            Figure(
                f"{MANY} random tokens a node, mean",
                round(sum(many) / DRAWS, 2),
                code="many-tokens-mean",
            ),
            Figure(
                f"{MANY} random tokens a node, worst of all draws",
                round(max(many), 2),
                code="many-tokens-worst",
            ),
        ),
        claims=(
            check(
                "with one token each, the busiest of five typically has 1.5 times the mean or more",
                (round(sorted(one)[DRAWS // 2], 2), ">=", TYPICAL_BOUND, "of the mean"),
                of=(DRAWS, "draws"),
            ),
            check(
                "with the cluster's own partitions it has at most 1.25 times the mean",
                (own, "<=", OWN_BOUND, "of the mean"),
                of=(keys, "keys"),
            ),
            check(
                "and with three copies of each key too",
                (own_copies, "<=", OWN_BOUND, "of the mean"),
                of=(keys * copies, "copies"),
            ),
        ),
    )


def _by_tokens(hashes: list[int], tokens: int, rng: Random) -> float:
    """The busiest node's keys, in means, after one draw. `hashes` are sorted."""
    circle = sorted((rng.randrange(CIRCLE), node) for node in range(NODES) for _ in range(tokens))
    held = [0] * NODES
    before = 0
    for token, node in circle:
        upto = bisect_right(hashes, token)
        held[node] += upto - before
        before = upto
    held[circle[0][1]] += len(hashes) - before  # past the last token the circle begins again
    return _busiest(held)


def _by_ring(hashes: list[int], ring: Ring) -> float:
    """The same by an ownership table, counting every copy."""
    held = dict.fromkeys(ring.members, 0)
    for place in hashes:
        for owner in ring.owners[place * ring.partitions >> 32]:  # as `partition_of` has it
            held[owner] += 1
    return _busiest(list(held.values()))


def _busiest(held: list[int]) -> float:
    return max(held) * len(held) / sum(held)


ONE_TOKEN: Final = Pair(
    "one-token",
    8,
    "Don't give each node one token on the circle.",
    "Do cut the circle into many parts and bound what one node may hold.",
    play_one_token,
)
