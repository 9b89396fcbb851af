"""Simulations that measure gossip propagation, failure detection and false positives.

Each experiment runs the real node code in `cluster.sim.simulator` and returns numbers.
`swim_figures` compares them with published figures, and `tests/cluster/sim/test_swim_figures.py` checks
their trends. All members know each other from the start, so that joins aren't measured. The ring is
unused.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from functools import partial
from math import exp
from random import Random
from typing import Final, Literal

from msgspec import Struct
from msgspec.structs import replace

from cluster.config import LAN, MS, SECOND, Config, MembershipConfig, ObserveConfig
from cluster.facts.envelope import Fact
from cluster.facts.node import MemberChanged, MetricsReported, SuspicionRaised
from cluster.node.node import Node
from cluster.protocol.inputs import PacketReceived
from cluster.protocol.messages import PROTOCOL, Gossip, Packet
from cluster.sim.simulator import START, World
from cluster.values.members import Address, MemberRecord, MemberState, NodeId
from tests.cluster.sim.host_faults import block_messages, unblock_messages

AWAKE_AGAIN_US: Final = 1_000_000 * SECOND
"""A value of `stall_us` that is never reached. It disables pause detection, which the protocols in
the papers don't have.
"""
QUIET: Final = ObserveConfig(metrics_period_us=SECOND, traced_messages_per_s=0)


def lan(**changes: object) -> Config:
    """Return the node configuration for local networks (the `lan` profile), with the given
    membership settings overridden.
    """
    membership = replace(LAN.membership, **changes)
    return replace(LAN, membership=membership, observe=QUIET)


def node(world: World, name: str) -> Node:
    """Return the node that runs on a simulated host."""
    running = world.host(name).node
    assert running is not None
    return running


def acquainted(members: int, seed: int, config: Config, *, in_step: bool = False) -> World:
    """Return a simulation in which all members already know each other.

    If `in_step` is true, all probe periods start at the same time, as the papers assume. Otherwise,
    they are staggered.
    """
    world = World(seed, config)
    rng = Random(f"{seed}/starts")
    names = [f"n{i}" for i in range(1, members + 1)]
    delay = {name: 0 if in_step else rng.randrange(SECOND) for name in names}
    for name in sorted(names, key=lambda n: (delay[n], n)):
        world.run(START + delay[name])
        world.start(name)
    records = [node(world, name).members.own_record for name in names]
    for name in names:
        roster = node(world, name).members.roster
        for record in records:
            if record.name != name:
                roster.put(record)
    world.run(START + 2 * SECOND)
    return world


# --- Serf: propagation time of one update ----------------------------------------------------------


def spread_s(members: int, seed: int, shares: tuple[float, ...], plants: int) -> list[list[float]]:
    """Measure how fast gossip spreads. `plants` is the number of updates to send. For each update,
    return the simulated time in seconds that it took to reach each fraction of the cluster in
    `shares`.

    Each update announces a new incarnation number of a random member.
    """
    world = acquainted(members, seed, lan())
    rng = Random(f"{seed}/news")
    runs: list[list[float]] = []
    for _ in range(plants):
        subject = NodeId(f"n{rng.randint(1, members)}")
        reported: list[int] = [world.now]

        def watch(fact: Fact, subject: NodeId = subject, reported: list[int] = reported) -> None:
            payload = fact.payload
            if isinstance(payload, MemberChanged) and payload.record.name == subject:
                reported.append(world.now)

        world.watchers.append(watch)
        began = world.now
        _accuse(world, subject)
        assert world.run_until(lambda reported=reported: len(reported) >= members, 60 * SECOND), (
            f"seed {seed}"
        )
        runs.append([(reported[_needed(share, members) - 1] - began) / SECOND for share in shares])
        world.watchers.remove(watch)
        world.run(world.now + 3 * SECOND)
    return runs


def _needed(share: float, members: int) -> int:
    return min(members, max(1, -int(-share * members // 1)))


def _accuse(world: World, subject: NodeId) -> None:
    """Send a member a forged message that says that it is suspected of having failed. The member
    refutes the suspicion by incrementing its incarnation number.

    The member's direct response is lost, so only its gossip and its probes spread the update.
    """
    accused = node(world, subject)
    record = replace(accused.members.own_record, state=MemberState.SUSPECT)
    packet = Packet(
        LAN.cluster,
        NodeId("stranger"),
        1,
        1,
        0,
        False,
        Gossip(),
        (record,),
        accused.identity.cluster_id,
        protocol=PROTOCOL,
    )
    accused.handle(PacketReceived(packet, Address("10.9.9.9:7000"), 100), world.now)


# --- SWIM: detection time and load -----------------------------------------------------------------

SWIM: Final = lan(
    probe_scaling="none", nacks=False, suspicion="fixed", buddy=False, stall_us=AWAKE_AGAIN_US
)


def periods_to_suspicion(members: int, seed: int, victims: int) -> list[float]:
    """Make several members fail silently. For each failure, return the number of probe periods
    until a probe of that member first fails.

    As in SWIM's analysis, the periods are synchronized, and a member fails at the start of a
    period.
    """
    period = SWIM.membership.probe_period_us
    world = acquainted(members, seed, SWIM, in_step=True)
    rng = Random(f"{seed}/victims")
    names = rng.sample([f"n{i}" for i in range(1, members + 1)], victims)
    found: dict[NodeId, int] = {}

    def watch(fact: Fact) -> None:
        if isinstance(fact.payload, SuspicionRaised):
            found.setdefault(fact.payload.subject, world.now)

    world.watchers.append(watch)
    waits: list[float] = []
    for name in names:
        world.run(START + ((world.now - START) // period + 3) * period - 1)
        died = world.now + 1
        world.kill(name, silent=True)
        victim = NodeId(name)
        assert world.run_until(lambda victim=victim: victim in found, 60 * SECOND), f"seed {seed}"
        waits.append(round((found[victim] - died) / period, 3))
    return waits


class Load(Struct, frozen=True):
    """The mean traffic that one member sends per second."""

    datagrams: float
    busiest: float
    """Number of datagrams per second that the busiest member sends."""


def load(members: int, seed: int, seconds: int) -> Load:
    """Measure the traffic of the members of a healthy cluster."""
    world = acquainted(members, seed, lan())
    sent: Counter[NodeId] = Counter()

    def watch(fact: Fact) -> None:
        if isinstance(fact.payload, MetricsReported):
            reported = fact.payload.sent
            sent[fact.node] += sum(reported.values()) - reported.get("pushpull", 0)

    world.watchers.append(watch)
    world.run(world.now + seconds * SECOND)
    mean = sum(sent.values()) / members / seconds
    return Load(mean, max(sent.values()) / seconds)


# --- Lifeguard: false positives ---------------------------------------------------------------------

Variant = Literal["SWIM", "LHA-Probe", "LHA-Suspicion", "Buddy System", "Lifeguard"]


def lifeguard(variant: Variant) -> Config:
    """Return one of the five failure detector configurations that the Lifeguard paper compares. The
    paper's tuning parameters are set to alpha=5, beta=6, K=3 and S=8.
    """
    every = variant == "Lifeguard"
    probe = every or variant == "LHA-Probe"
    return lan(
        probe_scaling="both" if probe else "none",
        nacks=probe,
        suspicion="dynamic" if every or variant == "LHA-Suspicion" else "fixed",
        buddy=every or variant == "Buddy System",
        suspicion_min_us=5 * SECOND,
        suspicion_max_us=30 * SECOND,
        suspicion_confirmations=3,
        health_max=8,
        stall_us=AWAKE_AGAIN_US,
    )


VARIANTS: Final[tuple[Variant, ...]] = (
    "SWIM",
    "LHA-Probe",
    "LHA-Suspicion",
    "Buddy System",
    "Lifeguard",
)


class Stress(Struct, frozen=True):
    """A fault that repeatedly affects several members at the same time."""

    members: int
    stressed: int
    paused_us: int
    awake_us: int
    seconds: int
    way: Literal["clogged", "stopped"] = "clogged"
    """The type of the fault. "clogged" delays a member's messages in both directions while its
    timers run, which is the paper's slow message processing. "stopped" pauses the whole process,
    like SIGSTOP.

    A stopped member reports a suspicion a whole pause before it can report a death. The suspect
    refutes long before that, so healthy observers never mark it as dead in any configuration.
    """


class Accusations(Struct, frozen=True):
    """Counts of false positives, in which a member without an injected fault was declared dead. The
    counts are summed over all observers.
    """

    all: int
    healthy: int
    """The number of times that one healthy member declared another healthy member dead."""
    sent: int
    """Number of datagrams that the whole cluster sent."""


def accusations(stress: Stress, config: Config, seed: int) -> Accusations:
    """Repeatedly stall some members, and count how often the other, healthy members are declared
    dead.
    """
    world = acquainted(stress.members, seed, config)
    rng = Random(f"{seed}/stress")
    chosen = rng.sample(sorted(world.hosts), stress.stressed)
    sick = frozenset(chosen)
    counts = {"all": 0, "healthy": 0, "sent": 0}

    def watch(fact: Fact) -> None:
        payload = fact.payload
        if isinstance(payload, MetricsReported):
            counts["sent"] += sum(payload.sent.values())
        elif isinstance(payload, MemberChanged) and _wrongly_dead(payload.record, sick):
            counts["all"] += 1
            counts["healthy"] += fact.node not in sick

    world.watchers.append(watch)
    end = world.now + stress.seconds * SECOND
    while world.now < end:
        _for_each(
            chosen, partial(block_messages, world) if stress.way == "clogged" else world.pause
        )
        world.run(min(end, world.now + stress.paused_us))
        _for_each(
            chosen, partial(unblock_messages, world) if stress.way == "clogged" else world.resume
        )
        world.run(world.now + stress.awake_us)
    world.run(world.now + 10 * SECOND)
    return Accusations(**counts)


def _wrongly_dead(record: MemberRecord, sick: frozenset[NodeId]) -> bool:
    return record.state is MemberState.DEAD and record.name not in sick


def _for_each(names: list[NodeId], act: Callable[[str], None]) -> None:
    for name in names:
        act(name)


# --- formulas ---------------------------------------------------------------------------------------


def serf_formula_s(members: int, share: float, config: MembershipConfig, loss: float = 0) -> float:
    """Return the seconds until a share of the members has an update, according to Serf's
    convergence simulator.

    The share after x rounds is 1 / (1 + (N + 1) e^(-b N x)), where b = fanout / N * (1 - loss) / 2.
    The result is rounded up to a whole round.
    """
    beta = config.gossip_fanout / members * (1 - loss) / 2
    rounds = 0
    while 1 / (1 + (members + 1) * exp(-beta * members * rounds)) < share:
        rounds += 1
    return rounds * config.gossip_period_us / SECOND


def serf_share(members: int, seconds: float, config: MembershipConfig) -> float:
    """Return the fraction of members that have received a gossip update after the given time,
    according to Serf's convergence formula.
    """
    rounds = seconds * SECOND / config.gossip_period_us
    return 1 / (1 + (members + 1) * exp(-config.gossip_fanout / 2 * rounds))


STARVED: Final = Stress(64, 8, 16_384 * MS, 1 * MS, 180)
"""A fault in which members are reachable for less than a round trip at a time, and are cut off for
longer than a fixed suspicion timeout. All updates that they receive are therefore stale. The
experiments in the Lifeguard paper include this case (pauses of 128 ms to 32.768 s, at intervals of
1 ms to 16.384 s; these ranges weren't checked against the original paper).
"""
