"""Schedules of faults: the episodes that a seed draws for a simulated world.

Each kind of fault draws from a stream of its own, so that a schedule with one more keeps the others' episodes. `hell` is
all kinds at once. Five schedules retell what befell the users of other process registries.
"""

from __future__ import annotations

from collections.abc import Callable
from random import Random
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from cluster.config import MS, SECOND
from cluster.faults import LastingFault
from cluster.sim.faults import SIMULATED_FAULTS, Episode, anybody, node_names
from cluster.sim.options import FaultsName, WorldOptions
from cluster.sim.voter_schedule import draw_voter_episodes
from cluster.sim.world import RandomStreams


def _outages(options: WorldOptions, rng: Random) -> list[Episode]:
    """The power fails for everybody at once. Some machines are back soon, the others much later."""
    found: list[Episode] = []
    at = rng.randint(2 * SECOND, 5 * SECOND)
    while at < options.lasting_us:
        names = node_names(options.nodes)
        early = rng.sample(names, rng.randint(2, options.nodes - 1))
        away = rng.randint(3 * SECOND, 12 * SECOND)
        for name in names:
            lasts = rng.randint(100 * MS, SECOND) if name in early else away
            found.append(Episode(0, "kill", at, lasts, name))
        at += away + rng.randint(2 * SECOND, 5 * SECOND)
    return found


STEP_US: Final = (60 * SECOND, 40 * 86_400 * SECOND)
BACK_US: Final = -10 * 86_400 * SECOND
"""Worlds begin in the twelfth day of 1970, and nodes know no time before that year."""


def _steps(options: WorldOptions, rng: Random) -> list[Episode]:
    """Clocks step by minutes to weeks, either way, and computers sleep. A node takes the time of its computer
    when it starts: with the wrong one, and again when it is right."""
    found: list[Episode] = []
    at = rng.randint(SECOND, 3 * SECOND)
    while at < options.lasting_us:
        name = anybody(options, rng)
        least, most = STEP_US
        step = int(least * (most / least) ** rng.random()) * rng.choice((-1, 1))
        wrong = rng.randint(4 * SECOND, 15 * SECOND)
        step = max(step, BACK_US)
        found.append(Episode(0, "skew", at, wrong, name, (), step))
        found += [
            _episode(
                "kill", begins + rng.randint(0, SECOND), rng.randint(100 * MS, 3 * SECOND), name
            )
            for begins in (at, at + wrong)
        ]
        asleep = rng.randint(SECOND, 10 * SECOND)
        found.append(_episode("pause", at + rng.randint(0, wrong), asleep, anybody(options, rng)))
        at += rng.randint(2 * SECOND, 8 * SECOND)
    return found


# --- what befell the users of other process registries, retold ---------------------------------------
#
# The same conditions, our cluster: faults come in the order that a report described, again and again, with
# only nodes and moments drawn. Our worlds keep two nodes on each side of a split, where the reports had one:
# a room acknowledges what two disks have, so a lone node would not even try.

SPLIT_US: Final = (4 * SECOND, 9 * SECOND)
"""Longer than it takes to declare the other side dead, so that both sides run every room."""
BETWEEN_US: Final = (2 * SECOND, 5 * SECOND)
"""Whole again, before it goes on."""


class ReportedFailure(Struct, frozen=True):
    """A report, and the faults that retell it."""

    reports: tuple[str, ...]
    there: str
    """What happened there, in a sentence."""
    play: Callable[[WorldOptions, Random], list[Episode]]


def _episode(kind: LastingFault, at: int, lasts: int, subject: str, *peers: str) -> Episode:
    return Episode(0, kind, at, lasts, subject, tuple(peers))


def _halves(options: WorldOptions, rng: Random) -> tuple[str, ...]:
    return tuple(sorted(rng.sample(node_names(options.nodes), options.nodes // 2)))


def _splits(options: WorldOptions, rng: Random) -> list[Episode]:
    """The cluster falls into two halves and heals, and often into others before it is whole."""
    found: list[Episode] = []
    at = rng.randint(*BETWEEN_US)
    while at < options.lasting_us:
        lasts = rng.randint(*SPLIT_US)
        found.append(_episode("partition", at, lasts, *_halves(options, rng)))
        at += lasts + rng.choice((rng.randint(10 * MS, SECOND), rng.randint(*BETWEEN_US)))
    return found


def _long_splits(options: WorldOptions, rng: Random) -> list[Episode]:
    """One long split, so that each half has settled; then a long time whole."""
    found: list[Episode] = []
    at = rng.randint(*BETWEEN_US)
    while at < options.lasting_us:
        lasts = rng.randint(10 * SECOND, 16 * SECOND)
        found.append(_episode("partition", at, lasts, *_halves(options, rng)))
        at += lasts + rng.randint(8 * SECOND, 12 * SECOND)
    return found


def _removals(options: WorldOptions, rng: Random) -> list[Episode]:
    """Two nodes are removed one after the other, later they return; nothing else ever fails."""
    found: list[Episode] = []
    at = rng.randint(*BETWEEN_US)
    while at < options.lasting_us:
        first, second = rng.sample(node_names(options.nodes), 2)
        away = rng.randint(8 * SECOND, 12 * SECOND)
        later = rng.randint(SECOND, 4 * SECOND)
        found.append(_episode("leave", at, away, first))
        found.append(_episode("leave", at + later, away, second))
        at += later + away + rng.randint(*BETWEEN_US)
    return found


def _losers(options: WorldOptions, rng: Random) -> list[Episode]:
    """Both halves count; they heal, and a moment later somebody dies, who may have been the winner.
    He returns with what is on his disk, older than what was counted meanwhile."""
    found: list[Episode] = []
    at = rng.randint(*BETWEEN_US)
    while at < options.lasting_us:
        lasts = rng.randint(*SPLIT_US)
        found.append(_episode("partition", at, lasts, *_halves(options, rng)))
        at += lasts + rng.randint(0, SECOND)
        away = rng.randint(SECOND, 6 * SECOND)
        found.append(_episode("kill", at, away, rng.choice(node_names(options.nodes))))
        at += away + rng.randint(*BETWEEN_US)
    return found


def _crashes(options: WorldOptions, rng: Random) -> list[Episode]:
    """Storms in which most nodes crash and start again, some of them in the middle of joining."""
    found: list[Episode] = []
    at = rng.randint(*BETWEEN_US)
    while at < options.lasting_us:
        storm = rng.randint(3 * SECOND, 6 * SECOND)
        for name in rng.sample(node_names(options.nodes), options.nodes - 2):
            moment = at + rng.randrange(storm)
            for _ in range(rng.randint(1, 3)):
                lasts = rng.randint(100 * MS, SECOND)
                found.append(_episode("kill", moment, lasts, name))
                moment += lasts + rng.randint(50 * MS, 600 * MS)
        at += storm + rng.randint(*BETWEEN_US)
    return found


_HORDE: Final = "https://github.com/elixir-horde/horde/issues/"
_SWARM: Final = "https://github.com/bitwalker/swarm/issues/"
REPORTED_FAILURES: Final[dict[FaultsName, ReportedFailure]] = {
    "vanish": ReportedFailure(
        (f"{_HORDE}186",),
        "four nodes, one name: after the split had healed, the process was sometimes in nobody's "
        "registry and under nobody's supervisor any more",
        _splits,
    ),
    "multiply": ReportedFailure(
        (f"{_HORDE}207",),
        "one process became up to eight while two of three nodes were removed: each survivor "
        "restarted what it believed lost, under a new identity",
        _removals,
    ),
    "forget": ReportedFailure(
        (f"{_HORDE}161", f"{_SWARM}47"),
        "counters went on on both sides of a split, and the one that lost its name was killed with "
        "what it had counted; a process whose node died started elsewhere without its state, and "
        "an old state came back with the old node",
        _losers,
    ),
    "stuck": ReportedFailure(
        (f"{_SWARM}130",),
        "when many nodes crashed and restarted, trackers stayed in `syncing` for ever, waiting for "
        "processes of nodes that were gone",
        _crashes,
    ),
    "twins": ReportedFailure(
        (f"{_SWARM}86",),
        "two nodes were disconnected, each ran the process, and when they were connected again both "
        "kept running",
        _long_splits,
    ),
}
# --- schedules ---------------------------------------------------------------------------------------

EPISODES_MAX: Final = 400
"""Of one schedule; longer runs repeat nothing, they just stop being hurt."""


class FaultRate(Struct, frozen=True):
    """The average time between two faults of a kind, and the time that each lasts."""

    kind: LastingFault
    every_us: int
    least_us: int
    most_us: int


_RATES: Final[dict[FaultsName, tuple[FaultRate, ...]]] = {
    "calm": (),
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
    "swizzle": (),
    "hell": (),
    "outage": (),
    "steps": (),
    "voters": (),
    **dict.fromkeys(REPORTED_FAILURES, ()),
}
_SWIZZLES: Final[dict[FaultsName, int]] = {"swizzle": 10 * SECOND, "hell": 25 * SECOND}
JOINS_MAX: Final = 3
"""Newcomers of one world: more would make it another world."""
HELL_EASE: Final = 2
"""In hell each rate comes this many times less often than alone: there are a dozen of them."""


def fault_rates(name: FaultsName) -> tuple[FaultRate, ...]:
    if name != "hell":
        return _RATES[name]
    found: dict[LastingFault, FaultRate] = {}
    for other, rates in _RATES.items():
        if other != "hell":
            for rate in rates:
                found.setdefault(rate.kind, rate)
    return tuple(replace(f, every_us=f.every_us * HELL_EASE) for f in found.values())


def draw_episodes(options: WorldOptions) -> tuple[Episode, ...]:
    """The episodes of a world in order of time; `options.only` picks some of them."""
    streams = RandomStreams(options.seed)
    found: list[Episode] = []
    for rate in fault_rates(options.faults):
        found += _episodes(options, rate, streams.stream(f"faults/{rate.kind}"))
    every = _SWIZZLES.get(options.faults)
    if every is not None:
        found += _swizzles(options, every, streams.stream("faults/swizzle"))
    if options.faults == "outage":
        found += _outages(options, streams.stream("faults/outage"))
    if options.faults == "steps":
        found += _steps(options, streams.stream("faults/steps"))
    if options.faults == "voters":
        found += draw_voter_episodes(options, streams.stream("faults/voters"))
    if options.faults in REPORTED_FAILURES:
        found += REPORTED_FAILURES[options.faults].play(options, streams.stream("faults/story"))
    found.sort(key=lambda e: (e.at, e.kind, e.subject))
    numbered = [replace(e, number=i) for i, e in enumerate(found[:EPISODES_MAX], 1)]
    wanted = None if options.only is None else set(options.only)
    return tuple(e for e in numbered if wanted is None or e.number in wanted)


def _episodes(options: WorldOptions, rate: FaultRate, rng: Random) -> list[Episode]:
    found: list[Episode] = []
    at = int(rng.expovariate(1) * rate.every_us)
    fresh = options.nodes
    limit = JOINS_MAX if rate.kind == "join" else EPISODES_MAX
    while at < options.lasting_us and len(found) < limit:
        # Short more often than long: both a flicker and an absence past eviction are wanted.
        share = rng.random() ** 2
        lasts = rate.least_us + int((rate.most_us - rate.least_us) * share)
        fresh += 1
        subject, peers, amount = SIMULATED_FAULTS[rate.kind].draw(options, rng, fresh)
        if subject:
            found.append(Episode(0, rate.kind, at, lasts, subject, peers, amount))
        at += int(rng.expovariate(1) * rate.every_us)
    return found


def _swizzles(options: WorldOptions, every_us: int, rng: Random) -> list[Episode]:
    """FoundationDB's swizzle-clog: the links of some nodes are stopped one by one, and let go in
    another order."""
    found: list[Episode] = []
    at = int(rng.expovariate(1) * every_us)
    while at < options.lasting_us and len(found) < EPISODES_MAX:
        chosen = rng.sample(node_names(options.nodes), rng.randint(1, options.nodes))
        begins = sorted(rng.randrange(2 * SECOND) for _ in chosen)
        ends = [3 * SECOND + rng.randrange(4 * SECOND) for _ in chosen]
        for name, begin, end in zip(chosen, begins, ends, strict=True):
            found.append(Episode(0, "isolate", at + begin, end - begin, name))
        at += int(rng.expovariate(1) * every_us) + 7 * SECOND
    return found
