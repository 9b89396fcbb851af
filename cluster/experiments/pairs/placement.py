"""Do/don't pairs about key placement: data movement when a node joins, and load balance."""

from __future__ import annotations

from bisect import bisect_right
from random import Random
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from cluster.config import DEMO, SECOND, ArchitectureConfig
from cluster.experiments.pairs.harness import NODES, QUIET, ExperimentCluster
from cluster.experiments.pairs.model import (
    ExperimentDefinition,
    ExperimentResult,
    ExperimentRun,
    Metric,
    check_bound,
    percent,
)
from cluster.protocol.messages import PutRequest
from cluster.protocol.store.ring import Ring, build_ring, partition_of
from cluster.values.members import NodeId

KEYS: Final = 10_000

# --- pair 7: keys that move when a node is added, with modulo hashing and with the ring -----------
#
# Both variants write every key to a simulated cluster, and inspect every disk before and after the
# join. The wrong variant is the `primary` architecture, with a master and five workers. A key's
# worker is its hash modulo 5, and then modulo 6, so only one key in six stays in place. The right
# variant is the `masterless` ring, which grows from five nodes to six.
#
# Both variants use 1,024 partitions, so that the results are close to the theoretical values. The
# ring's load cap (`cluster.protocol.store.ring`) can move a few replicas between existing nodes. With these
# node names, that happens with the demo's 64 partitions but not with 1,024. The record includes the
# count for 64 partitions.

PARTITIONS: Final = 1_024
HOLDERS: Final = 5
"""Number of nodes that store keys before the join. The master of a `primary` cluster stores none.
"""
TOLERANCE_POINTS: Final = 2.0
"""Tolerance in percentage points for the claim that about five keys in six move."""
RING_BOUND: Final = 1.15 / (HOLDERS + 1)
CONCURRENT_WRITES: Final = 32
"""Number of concurrent writes. It must not exceed the queue limit of a `primary` master."""
MOVED_WITHIN_US: Final = 60 * SECOND


class MovedReplicas(Struct):
    copies: int
    """Total number of replicas after the new node has joined."""
    moved: int
    """Number of replicas on disks that didn't store the key before."""
    between: int
    """Number of moved replicas that went to an existing node instead of the new one."""
    in_place: int
    """Number of keys that are stored on all of their owners and on no other node."""

    @property
    def moved_percent(self) -> float:
        """Percentage of all replicas that moved."""
        return round(100 * self.moved / self.copies, 2) if self.copies else 0.0


def compare_modulo_and_ring(run: ExperimentRun, key_count: int = KEYS) -> ExperimentResult:
    """Compare the data that moves when a node joins, with modulo hashing and with the ring."""
    config = replace(QUIET, ring=replace(DEMO.ring, partitions=PARTITIONS))
    founders = tuple(f"n{number}" for number in range(1, HOLDERS + 2))
    primary = replace(config, architecture=ArchitectureConfig("primary", founders))
    modulo = _measure_moves_on_join(
        ExperimentCluster(run, "wrong", HOLDERS + 1, primary), run.seed, key_count
    )
    ring = _measure_moves_on_join(
        ExperimentCluster(run, "right", HOLDERS, config), run.seed, key_count
    )
    return ExperimentResult(
        wrong=_movement_metrics(modulo),
        right=(
            *_movement_metrics(ring),
            Metric(
                "moves between old nodes, 64 partitions",
                _count_moves_between_old_nodes(),
                "of 192 replicas",
                code="moved-with-few-partitions",
            ),
        ),
        claims=(
            check_bound(
                "modulo: about five keys in six move",
                (
                    round(abs(modulo.moved_percent - 500 / 6), 2),
                    "<=",
                    TOLERANCE_POINTS,
                    "percentage points from 83.3%",
                ),
                of=(modulo.copies, "replicas"),
            ),
            check_bound(
                "ring: at most 1.15 times the minimum of one replica in six moves",
                (ring.moved_percent, "<=", round(100 * RING_BOUND, 2), "%"),
                of=(ring.copies, "replicas"),
            ),
            check_bound(
                f"ring: with {PARTITIONS:,} partitions, this join moves replicas only to the new node",
                (ring.between, "==", 0, "moved to old nodes"),
                of=(ring.moved, "replicas moved"),
            ),
            check_bound(
                "both: every key ends up on its owners and on no other node",
                (modulo.in_place + ring.in_place, "==", 2 * key_count, "keys"),
                of=(2 * key_count, "keys"),
            ),
        ),
    )


def _movement_metrics(result: MovedReplicas) -> tuple[Metric, ...]:
    return (
        Metric("share of replicas moved", result.moved_percent, "%", code="moved-share"),
        Metric("replicas moved", result.moved, f"of {result.copies:,}", code="moved"),
        Metric(
            "share of moves between old nodes",
            percent(result.between, result.moved),
            "%",
            code="moved-between-old-nodes",
        ),
    )


def _measure_moves_on_join(cluster: ExperimentCluster, seed: int, key_count: int) -> MovedReplicas:
    rng = Random(f"{seed}/keys")
    names = [b"k%016x" % rng.getrandbits(64) for _ in range(key_count)]
    size = len(cluster.expected)
    puts = ((f"n{i % size + 1}", PutRequest(key, b"v")) for i, key in enumerate(names))
    cluster.write(puts, CONCURRENT_WRITES)
    cluster.run(SECOND)
    before = _key_locations(cluster)
    cluster.log_step(
        f"{key_count:,} keys are stored as {sum(map(len, before.values())):,} replicas"
    )
    newcomer = NodeId(f"n{size + 1}")
    cluster.start(newcomer)
    cluster.log_step(f"{newcomer} joins")
    cluster.wait_until_stable()
    dropped = lambda: not _has_misplaced_partitions(cluster)  # noqa: E731
    cluster.wait(dropped, MOVED_WITHIN_US, "misplaced replicas are deleted")
    after = _key_locations(cluster)
    gained = [after[key] - before[key] for key in names]
    owners = cluster.node("n1").placement.ring.owners
    moved = sum(map(len, gained))
    cluster.log_step(f"{moved:,} replicas have moved")
    return MovedReplicas(
        copies=sum(map(len, after.values())),
        moved=moved,
        between=moved - sum(newcomer in nodes for nodes in gained),
        in_place=sum(after[key] == set(owners[partition_of(key, PARTITIONS)]) for key in names),
    )


def _key_locations(cluster: ExperimentCluster) -> dict[bytes, set[NodeId]]:
    """Return the set of nodes whose disks store each key."""
    locations: dict[bytes, set[NodeId]] = {}
    for host in cluster.world.hosts.values():
        for _, key in host.disk.partition_key_pairs():
            locations.setdefault(key, set()).add(host.name)
    return locations


def _has_misplaced_partitions(cluster: ExperimentCluster) -> bool:
    """Return whether any node still stores a partition that it doesn't own."""
    return any(
        records and not node.placement.owns(partition)
        for node in cluster.running_nodes()
        for partition, records in cluster.world.hosts[node.name].disk.durable.records.items()
    )


def _count_moves_between_old_nodes() -> int:
    """Return how many replicas move from one existing node to another when a new node joins. The
    count is for the demo's hash ring, which has 64 partitions.
    """
    names = tuple(NodeId(f"n{number}") for number in range(1, HOLDERS + 2))
    config = DEMO.ring
    few, more = (
        build_ring(members, config.partitions, config.replicas, config.load_slack).owners
        for members in (names[:-1], names)
    )
    pairs = zip(few, more, strict=True)
    return sum(len(set(after) - set(before) - {names[-1]}) for before, after in pairs)


MODULO: Final = ExperimentDefinition(
    "modulo",
    7,
    "Don't place keys by hash modulo N.",
    "Do use consistent hashing, so that most keys stay in place.",
    compare_modulo_and_ring,
)


# --- pair 8: load balance with one random token per node, 128 tokens, and the ring's table --------
#
# A token is a random position on a circle, and a node owns the keys between the previous token and
# its own (Karger et al. 1997). With one token each, the largest of five arcs averages 2.28 times
# the mean (the harmonic number H5). With 128 tokens each, the differences average out. The
# cluster's own ring enforces balance with a load cap (`cluster.protocol.store.ring`).
#
# All three methods distribute the same keys. The random tokens are sampled many times, because one
# sample isn't representative. The ring's table comes from five running nodes. It is measured with
# one replica per key, like the tokens, and then with the default of three.

DRAWS: Final = 100
MANY: Final = 128
"""Number of tokens per node in the virtual-node variant, which is included for comparison."""
CIRCLE: Final = 1 << 32
TYPICAL_BOUND: Final = 1.5
OWN_BOUND: Final = 1.25


def compare_key_balance(run: ExperimentRun, key_count: int = KEYS) -> ExperimentResult:
    """Compare how evenly two placement methods spread keys over nodes. The first gives each node
    random positions (tokens) on a hash ring. The second is the cluster's own partition assignment.
    """
    run.log_step("wrong", 0, f"{NODES} nodes get one random token each, in {DRAWS} trials")
    run.log_step("wrong", 0, f"each trial distributes {key_count:,} random keys")
    cluster = ExperimentCluster(
        run, "right", NODES, replace(QUIET, ring=replace(DEMO.ring, replicas=1))
    )
    cluster.log_step(f"the partition table distributes the same {key_count:,} keys")
    rng = Random(f"{run.seed}/keys and tokens")
    hashes = sorted(rng.randrange(CIRCLE) for _ in range(key_count))
    one_token = [_token_max_to_mean_load(hashes, 1, rng) for _ in range(DRAWS)]
    many_tokens = [_token_max_to_mean_load(hashes, MANY, rng) for _ in range(DRAWS)]
    copies, single = DEMO.ring.replicas, cluster.node("n1").placement.ring
    several = build_ring(single.members, single.partitions, copies, DEMO.ring.load_slack)
    ring_load, replicated_load = (
        round(_ring_max_to_mean_load(hashes, r), 2) for r in (single, several)
    )
    label = "load of the busiest node relative to the mean"
    return ExperimentResult(
        wrong=(
            Metric(label, round(sum(one_token) / DRAWS, 2), code="max-load"),
            Metric("worst trial", round(max(one_token), 2), code="worst-draw"),
            Metric("best trial", round(min(one_token), 2), code="best-draw"),
        ),
        right=(
            Metric(label, ring_load, code="max-load"),
            Metric(
                f"relative load with {copies} replicas per key",
                replicated_load,
                code="max-load-replicated",
            ),
            Metric(
                f"{MANY} tokens per node, mean of all trials",
                round(sum(many_tokens) / DRAWS, 2),
                code="many-tokens-mean",
            ),
            Metric(
                f"{MANY} tokens per node, worst trial",
                round(max(many_tokens), 2),
                code="many-tokens-worst",
            ),
        ),
        claims=(
            check_bound(
                "one token: the busiest node typically has at least 1.5 times the mean",
                (round(sorted(one_token)[DRAWS // 2], 2), ">=", TYPICAL_BOUND, "times the mean"),
                of=(DRAWS, "trials"),
            ),
            check_bound(
                "partitions: the busiest node has at most 1.25 times the mean",
                (ring_load, "<=", OWN_BOUND, "times the mean"),
                of=(key_count, "keys"),
            ),
            check_bound(
                "partitions: the same limit holds with three replicas per key",
                (replicated_load, "<=", OWN_BOUND, "times the mean"),
                of=(key_count * copies, "replicas"),
            ),
        ),
    )


def _token_max_to_mean_load(key_hashes: list[int], tokens_per_node: int, rng: Random) -> float:
    """Measure how unevenly keys are spread when each node has random positions (tokens) on a hash
    ring. Return the busiest node's key count divided by the mean. `key_hashes` must be sorted.
    """
    circle = sorted(
        (rng.randrange(CIRCLE), node) for node in range(NODES) for _ in range(tokens_per_node)
    )
    key_counts = [0] * NODES
    before = 0
    for token, node in circle:
        upto = bisect_right(key_hashes, token)
        key_counts[node] += upto - before
        before = upto
    # Keys past the last token wrap around to the first.
    key_counts[circle[0][1]] += len(key_hashes) - before
    return _max_over_mean(key_counts)


def _ring_max_to_mean_load(key_hashes: list[int], ring: Ring) -> float:
    """Measure how unevenly a hash ring spreads keys. Return the busiest node's key count divided by
    the mean. Every replica of a key is counted.
    """
    key_counts = dict.fromkeys(ring.members, 0)
    for key_hash in key_hashes:
        # This matches the calculation in `partition_of`.
        for owner in ring.owners[key_hash * ring.partitions >> 32]:
            key_counts[owner] += 1
    return _max_over_mean(list(key_counts.values()))


def _max_over_mean(key_counts: list[int]) -> float:
    return max(key_counts) * len(key_counts) / sum(key_counts)


ONE_TOKEN: Final = ExperimentDefinition(
    "one-token",
    8,
    "Don't give each node a single token on the ring.",
    "Do use many partitions, and limit the load of each node.",
    compare_key_balance,
)
