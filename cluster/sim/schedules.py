"""Fault schedules: the episodes that each seed generates for a simulation.

Each kind of fault uses its own random stream, so adding a kind doesn't change the other episodes.
The `hell` schedule combines the kinds of all rate-based schedules. Five schedules reproduce
failures that users reported for other process registries.
"""

from __future__ import annotations

from collections.abc import Callable
from itertools import chain
from random import Random
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from cluster.config import MS, SECOND, TimeUs
from cluster.sim.faults import SIMULATED_FAULTS, TimedFault, node_names, random_node
from cluster.sim.options import FaultProfile, SimOptions
from cluster.sim.restarts import generate_restart_faults
from cluster.sim.simulator import RandomStreams
from cluster.sim.voter_schedule import generate_election_faults
from cluster.values.faults import LastingFault


def _full_outage_faults(options: SimOptions, rng: Random) -> list[TimedFault]:
    """Generate outages that kill all nodes at once. Some nodes restart quickly, and the rest much
    later.
    """
    episodes: list[TimedFault] = []
    at = rng.randint(2 * SECOND, 5 * SECOND)
    while at < options.duration_us:
        names = node_names(options.nodes)
        early = rng.sample(names, rng.randint(2, options.nodes - 1))
        downtime = rng.randint(3 * SECOND, 12 * SECOND)
        for name in names:
            lasts = rng.randint(100 * MS, SECOND) if name in early else downtime
            episodes.append(TimedFault(0, "kill", at, lasts, name))
        at += downtime + rng.randint(2 * SECOND, 5 * SECOND)
    return episodes


def _stale_copy_faults(options: SimOptions, rng: Random) -> list[TimedFault]:
    """Generate starts of copies of running nodes. Just before each start, some peers restart, and so
    forget the node's commit count. Every second copy is current, so no count reveals it. The
    original of an older copy may be paused. A copy advertises its own address, the original's
    address or a peer's address.
    """
    episodes: list[TimedFault] = []
    at = rng.randint(SECOND, 2 * SECOND)
    is_current = rng.random() < 0.5
    while at < options.duration_us:
        original, *peers = rng.sample(node_names(options.nodes), options.nodes)
        is_current = not is_current
        age_us = 0 if is_current else rng.randint(4 * SECOND, 6 * SECOND)
        seeds = tuple(rng.sample((original, *peers), rng.randint(0, 2)))
        advertises = rng.choice(("", "", original, original, rng.choice(peers)))
        copy = TimedFault(0, "stale copy", at, age_us + 5 * SECOND, original, seeds, age_us)
        episodes.append(replace(copy, advertises=advertises))
        at += age_us
        is_paused = not is_current and rng.random() < 0.3
        if is_paused:
            episodes.append(_make_fault("pause", at - 500 * MS, 2 * SECOND, original))
        # If the node can't respond, a peer has to remember its count.
        restarted = peers[: rng.randint(0, 1 if is_paused else len(peers))]
        episodes += [
            _make_fault("kill", at - rng.randint(101, 200) * MS, 100 * MS, name)
            for name in restarted
        ]
        at += 5 * SECOND + rng.randint(MS, SECOND)
    return episodes


STEP_US: Final = (60 * SECOND, 40 * 86_400 * SECOND)
BACKWARD_STEP_MAX_US: Final = -10 * 86_400 * SECOND
"""Largest backward clock step. Simulations start 11.6 days after the Unix epoch, and times must not
be negative.
"""


def _clock_jump_faults(options: SimOptions, rng: Random) -> list[TimedFault]:
    """Generate faults that move a clock forward or backward by minutes to weeks, and pauses that
    simulate a suspended machine.

    A node reads the system clock only at startup, so the node is restarted after each clock change
    and after each correction.
    """
    episodes: list[TimedFault] = []
    at = rng.randint(SECOND, 3 * SECOND)
    while at < options.duration_us:
        name = random_node(options, rng)
        min_step, max_step = STEP_US
        step = int(min_step * (max_step / min_step) ** rng.random()) * rng.choice((-1, 1))
        skew_duration = rng.randint(4 * SECOND, 15 * SECOND)
        step = max(step, BACKWARD_STEP_MAX_US)
        episodes.append(TimedFault(0, "skew", at, skew_duration, name, (), step))
        for changed_at in (at, at + skew_duration):
            kill_at = changed_at + rng.randint(0, SECOND)
            episodes.append(_make_fault("kill", kill_at, rng.randint(100 * MS, 3 * SECOND), name))
        pause_duration = rng.randint(SECOND, 10 * SECOND)
        pause_at = at + rng.randint(0, skew_duration)
        episodes.append(_make_fault("pause", pause_at, pause_duration, random_node(options, rng)))
        at += rng.randint(2 * SECOND, 8 * SECOND)
    return episodes


# Schedules that reproduce failures of other process registries.
#
# Faults repeat in the order that the report describes, with random nodes and times. Each side of a
# partition has at least two nodes, even where the report had one, because a room needs two disks to
# acknowledge a message.

SPLIT_US: Final = (4 * SECOND, 9 * SECOND)
"""Range of partition durations. They exceed the failure detection time, so both sides run every
room.
"""
BETWEEN_US: Final = (2 * SECOND, 5 * SECOND)
"""Range of the fault-free time between two faults."""


class ReportedFailure(Struct, frozen=True):
    """A publicly reported bug in another distributed system, together with a fault schedule that
    recreates the same conditions here.
    """

    reports: tuple[str, ...]
    summary: str
    """Summary of the reported failure."""
    draw: Callable[[SimOptions, Random], list[TimedFault]]


def _make_fault(
    kind: LastingFault, at: TimeUs, duration_us: int, target_node: str, *peers: str
) -> TimedFault:
    return TimedFault(0, kind, at, duration_us, target_node, tuple(peers))


def _random_half_of_nodes(options: SimOptions, rng: Random) -> tuple[str, ...]:
    return tuple(sorted(rng.sample(node_names(options.nodes), options.nodes // 2)))


def _partition_faults(options: SimOptions, rng: Random) -> list[TimedFault]:
    """Generate network partitions that split the cluster in half. A partition often starts before
    the cluster has fully recovered from the previous one.
    """
    episodes: list[TimedFault] = []
    at = rng.randint(*BETWEEN_US)
    while at < options.duration_us:
        lasts = rng.randint(*SPLIT_US)
        episodes.append(_make_fault("partition", at, lasts, *_random_half_of_nodes(options, rng)))
        at += lasts + rng.choice((rng.randint(10 * MS, SECOND), rng.randint(*BETWEEN_US)))
    return episodes


def _long_partition_faults(options: SimOptions, rng: Random) -> list[TimedFault]:
    """Generate long network partitions, so that each half of the cluster has time to stabilize.
    Long fault-free periods separate the partitions.
    """
    episodes: list[TimedFault] = []
    at = rng.randint(*BETWEEN_US)
    while at < options.duration_us:
        lasts = rng.randint(10 * SECOND, 16 * SECOND)
        episodes.append(_make_fault("partition", at, lasts, *_random_half_of_nodes(options, rng)))
        at += lasts + rng.randint(8 * SECOND, 12 * SECOND)
    return episodes


def _leave_and_rejoin_faults(options: SimOptions, rng: Random) -> list[TimedFault]:
    """Generate membership changes in which two nodes leave the cluster one after the other, and
    later rejoin.
    """
    episodes: list[TimedFault] = []
    at = rng.randint(*BETWEEN_US)
    while at < options.duration_us:
        first, second = rng.sample(node_names(options.nodes), 2)
        downtime = rng.randint(8 * SECOND, 12 * SECOND)
        later = rng.randint(SECOND, 4 * SECOND)
        episodes.append(_make_fault("leave", at, downtime, first))
        episodes.append(_make_fault("leave", at + later, downtime, second))
        at += later + downtime + rng.randint(*BETWEEN_US)
    return episodes


def _partition_and_crash_faults(options: SimOptions, rng: Random) -> list[TimedFault]:
    """Generate network partitions, and crash a random node just after each partition heals.

    The node may host the surviving room process, and it restarts with stale data on its disk.
    """
    episodes: list[TimedFault] = []
    at = rng.randint(*BETWEEN_US)
    while at < options.duration_us:
        lasts = rng.randint(*SPLIT_US)
        episodes.append(_make_fault("partition", at, lasts, *_random_half_of_nodes(options, rng)))
        at += lasts + rng.randint(0, SECOND)
        downtime = rng.randint(SECOND, 6 * SECOND)
        episodes.append(_make_fault("kill", at, downtime, rng.choice(node_names(options.nodes))))
        at += downtime + rng.randint(*BETWEEN_US)
    return episodes


def _mass_crash_faults(options: SimOptions, rng: Random) -> list[TimedFault]:
    """Generate short periods during which most nodes crash and restart. Some nodes crash while they
    are still joining the cluster.
    """
    episodes: list[TimedFault] = []
    at = rng.randint(*BETWEEN_US)
    while at < options.duration_us:
        storm = rng.randint(3 * SECOND, 6 * SECOND)
        for name in rng.sample(node_names(options.nodes), options.nodes - 2):
            moment = at + rng.randrange(storm)
            for _ in range(rng.randint(1, 3)):
                lasts = rng.randint(100 * MS, SECOND)
                episodes.append(_make_fault("kill", moment, lasts, name))
                moment += lasts + rng.randint(50 * MS, 600 * MS)
        at += storm + rng.randint(*BETWEEN_US)
    return episodes


_HORDE: Final = "https://github.com/elixir-horde/horde/issues/"
_SWARM: Final = "https://github.com/bitwalker/swarm/issues/"
REPORTED_FAILURES: Final[dict[FaultProfile, ReportedFailure]] = {
    "vanish": ReportedFailure(
        (f"{_HORDE}186",),
        "with four nodes and one name, the process was sometimes missing from every "
        "registry and supervisor after a network split healed",
        _partition_faults,
    ),
    "multiply": ReportedFailure(
        (f"{_HORDE}207",),
        "one process became up to eight when two of three nodes were removed, because each "
        "survivor restarted it under a new identity",
        _leave_and_rejoin_faults,
    ),
    "forget": ReportedFailure(
        (f"{_HORDE}161", f"{_SWARM}47"),
        "counters kept running on both sides of a split, and the one that lost its "
        "name was killed along with its count; a process whose node died restarted "
        "elsewhere without its state, and stale state returned with the old node",
        _partition_and_crash_faults,
    ),
    "stuck": ReportedFailure(
        (f"{_SWARM}130",),
        "when many nodes crashed and restarted, trackers stayed in `syncing` forever, "
        "waiting for processes on nodes that no longer existed",
        _mass_crash_faults,
    ),
    "twins": ReportedFailure(
        (f"{_SWARM}86",),
        "two disconnected nodes each ran the process, and both copies kept running after "
        "the nodes reconnected",
        _long_partition_faults,
    ),
}
# --- schedules ---------------------------------------------------------------------------------------

EPISODES_MAX: Final = 400
"""Maximum number of episodes in a schedule. A longer run continues without further faults."""


class FaultRate(Struct, frozen=True):
    """The average interval between faults of one kind, and the range of their durations."""

    kind: LastingFault
    every_us: int
    min_duration_us: int
    max_duration_us: int


_RATES: Final[dict[FaultProfile, tuple[FaultRate, ...]]] = {
    "kills": (FaultRate("kill", 4 * SECOND, 200 * MS, 14 * SECOND),),
    "pauses": (FaultRate("pause", 4 * SECOND, 50 * MS, 8 * SECOND),),
    "partitions": (
        FaultRate("partition", 8 * SECOND, 200 * MS, 14 * SECOND),
        FaultRate("cut", 5 * SECOND, 200 * MS, 10 * SECOND),
        FaultRate("isolate", 10 * SECOND, 200 * MS, 8 * SECOND),
    ),
    "hangs": (
        FaultRate("partition", 5 * SECOND, 200 * MS, 14 * SECOND),
        FaultRate("isolate", 8 * SECOND, 200 * MS, 8 * SECOND),
        FaultRate("kill", 10 * SECOND, 100 * MS, 4 * SECOND),
    ),
    "lossy": (
        FaultRate("loss", 4 * SECOND, SECOND, 10 * SECOND),
        FaultRate("delay", 4 * SECOND, SECOND, 10 * SECOND),
    ),
    "disks": (
        FaultRate("slow disk", 6 * SECOND, SECOND, 8 * SECOND),
        FaultRate("full disk", 9 * SECOND, 100 * MS, 4 * SECOND),
        FaultRate("wipe", 10 * SECOND, 100 * MS, 6 * SECOND),
        FaultRate("rot", 8 * SECOND, 1 * MS, 1 * MS),
        FaultRate("kill", 10 * SECOND, 100 * MS, 3 * SECOND),
    ),
    "clocks": (
        FaultRate("skew", 4 * SECOND, SECOND, 20 * SECOND),
        FaultRate("kill", 8 * SECOND, 100 * MS, 4 * SECOND),
    ),
    "churn": (
        FaultRate("join", 6 * SECOND, 5 * SECOND, 40 * SECOND),
        FaultRate("leave", 9 * SECOND, 2 * SECOND, 20 * SECOND),
    ),
    "lost": (
        FaultRate("forget", 9 * SECOND, 4 * SECOND, 14 * SECOND),
        FaultRate("kill", 10 * SECOND, 100 * MS, 3 * SECOND),
    ),
    "repeats": (
        FaultRate("partition", 5 * SECOND, 2 * SECOND, 6 * SECOND),
        FaultRate("kill", 5 * SECOND, 100 * MS, 3 * SECOND),
        FaultRate("pause", 10 * SECOND, 100 * MS, 4 * SECOND),
    ),
    **dict.fromkeys(
        (
            "calm",
            "swizzle",
            "outage",
            "steps",
            "voters",
            "restarts",
            "copies",
            "stops",
            *REPORTED_FAILURES,
        ),
        (),
    ),
}
_STOPS: Final = FaultRate("stop", 4 * SECOND, 100 * MS, 12 * SECOND)
"""The rate of `stops`. In `_RATES`, it would change the run of every released seed of `hell`."""
_SWIZZLES: Final[dict[FaultProfile, int]] = {"swizzle": 10 * SECOND, "hell": 25 * SECOND}
JOINS_MAX: Final = 3
"""Maximum number of nodes that join, which keeps the cluster close to its configured size."""
HELL_INTERVAL_FACTOR: Final = 2
"""Factor by which the `hell` schedule lengthens each fault's interval, because it combines so many.
"""


def fault_rates(name: FaultProfile) -> tuple[FaultRate, ...]:
    if name != "hell":
        return _RATES[name]
    rates_by_kind: dict[LastingFault, FaultRate] = {}
    for rate in chain.from_iterable(_RATES.values()):
        rates_by_kind.setdefault(rate.kind, rate)
    return tuple(
        replace(f, every_us=f.every_us * HELL_INTERVAL_FACTOR) for f in rates_by_kind.values()
    )


def generate_faults(options: SimOptions) -> tuple[TimedFault, ...]:
    """Generate a simulation's faults in time order. If `options.only` is set, return only the
    faults that it lists.
    """
    streams = RandomStreams(options.seed)
    episodes: list[TimedFault] = []
    for rate in fault_rates(options.faults):
        episodes += _faults_at_rate(options, rate, streams.stream(f"faults/{rate.kind}"))
    every = _SWIZZLES.get(options.faults)
    if every is not None:
        episodes += _rolling_disconnect_faults(options, every, streams.stream("faults/swizzle"))
    if options.faults == "outage":
        episodes += _full_outage_faults(options, streams.stream("faults/outage"))
    if options.faults == "steps":
        episodes += _clock_jump_faults(options, streams.stream("faults/steps"))
    if options.faults == "voters":
        episodes += generate_election_faults(options, streams.stream("faults/voters"))
    if options.faults == "restarts":
        episodes += generate_restart_faults(options, streams.stream("faults/restarts"))
    if options.faults == "copies":
        episodes += _stale_copy_faults(options, streams.stream("faults/copies"))
    if options.faults == "stops":
        episodes += _faults_at_rate(options, _STOPS, streams.stream("faults/stop"))
    if options.faults in REPORTED_FAILURES:
        episodes += REPORTED_FAILURES[options.faults].draw(options, streams.stream("faults/story"))
    if options.majority:
        # The voters can't change, and a run can end before the next scrub finds a corrupt record.
        episodes = [e for e in episodes if e.kind not in ("join", "leave", "forget", "rot")]
    episodes.sort(key=lambda e: (e.at, e.kind, e.subject))
    numbered = [replace(e, number=i) for i, e in enumerate(episodes[:EPISODES_MAX], 1)]
    return tuple(e for e in numbered if options.only is None or e.number in options.only)


def _faults_at_rate(options: SimOptions, rate: FaultRate, rng: Random) -> list[TimedFault]:
    episodes: list[TimedFault] = []
    at = int(rng.expovariate(1) * rate.every_us)
    next_node_number = options.nodes
    limit = JOINS_MAX if rate.kind == "join" else EPISODES_MAX
    while at < options.duration_us and len(episodes) < limit:
        # Favour short durations, but include some that exceed the eviction timeout.
        share = rng.random() ** 2
        lasts = rate.min_duration_us + int((rate.max_duration_us - rate.min_duration_us) * share)
        next_node_number += 1
        subject, peers, amount = SIMULATED_FAULTS[rate.kind].draw(options, rng, next_node_number)
        if subject:
            episodes.append(TimedFault(0, rate.kind, at, lasts, subject, peers, amount))
        at += int(rng.expovariate(1) * rate.every_us)
    return episodes


def _rolling_disconnect_faults(options: SimOptions, every_us: int, rng: Random) -> list[TimedFault]:
    """Generate faults that disconnect nodes one by one, and then reconnect them in random order.
    FoundationDB calls this pattern "swizzle-clogging".
    """
    episodes: list[TimedFault] = []
    at = int(rng.expovariate(1) * every_us)
    while at < options.duration_us and len(episodes) < EPISODES_MAX:
        chosen = rng.sample(node_names(options.nodes), rng.randint(1, options.nodes))
        begins = sorted(rng.randrange(2 * SECOND) for _ in chosen)
        ends = [3 * SECOND + rng.randrange(4 * SECOND) for _ in chosen]
        for name, begin, end in zip(chosen, begins, ends, strict=True):
            episodes.append(TimedFault(0, "isolate", at + begin, end - begin, name))
        at += int(rng.expovariate(1) * every_us) + 7 * SECOND
    return episodes
