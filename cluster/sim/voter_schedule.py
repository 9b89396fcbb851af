"""The `voters` schedule: operator errors and disk replacements in a `majority` cluster.

Random faults almost never line up the few steps that lose an acknowledged write. Each seed therefore begins with
one scenario, whose nodes and times are drawn, and adds random kills, pauses, partitions and restores to it.

Only one node, the victim, ever loses its disk, which keeps the schedule within the premise of the safety argument
in `cluster.node.masters.majority`. The scenarios assume that n1 wins the first election. If it doesn't, they are still
valid schedules.

The cluster has 3 or 5 nodes and no rooms, and its clients also compete with conditional writes. The history must be
linearizable, including its failed conditions, and each term must have at most one master.
"""

from __future__ import annotations

from collections.abc import Callable
from random import Random
from typing import Final, NamedTuple

from cluster.config import MS, SECOND, TimeUs
from cluster.sim.faults import TimedFault, node_names
from cluster.sim.options import SimOptions
from cluster.values.faults import LastingFault

BEGINS_US: Final = (1_500 * MS, 2 * SECOND)
"""Range of a scenario's start time. The first master is serving by then."""
AWAY_US: Final = (2_500 * MS, 3_500 * MS)
"""Range of the nodes' downtime, which is long enough for the other nodes to hold an election."""
ISOLATED_US: Final = (1_500 * MS, 2_500 * MS)
"""Range of the time for which a node is isolated, which is long enough for a master to be replaced."""
CATCH_UP_US: Final = 3 * SECOND
"""The time that the victim of an undeclared restore gets to catch up before random faults begin."""
RANDOM_KINDS: Final[tuple[LastingFault, ...]] = ("kill", "pause", "isolate", "restore", "wipe")


class _NodeRoles(NamedTuple):
    """The assignment of nodes to groups for a fault scenario. The smallest possible majority of the
    founding nodes receives the writes. The remaining minority misses them.
    """

    victim: str
    holders: list[str]
    """The rest of the majority."""
    minority: list[str]


def _late_start_faults(roles: _NodeRoles, at: TimeUs, rng: Random) -> list[TimedFault]:
    """Generate faults that test a cluster whose minority nodes start late. When those nodes first
    start, one node of the majority has lost its disk, and the rest of the majority is down.
    """
    at += SECOND
    down_us = rng.randint(*AWAY_US)
    return [
        *(TimedFault(0, "late start", 0, at + 100 * MS, name) for name in roles.minority),
        *(TimedFault(0, "kill", at, down_us, name) for name in roles.holders),
        TimedFault(0, "wipe", at, rng.randint(50 * MS, 300 * MS), roles.victim),
    ]


def _backup_restore_faults(roles: _NodeRoles, at: TimeUs, rng: Random) -> list[TimedFault]:
    """Generate faults that restore a node from an old backup and start it with `--restored`. At
    that time, every node that knows about its latest writes is down.
    """
    age, down_us = rng.randint(100 * MS, 600 * MS), rng.randint(*AWAY_US)
    return [
        TimedFault(0, "partition", at, age, roles.minority[0], tuple(roles.minority[1:])),
        TimedFault(0, "restore", at, age + 100 * MS, roles.victim, amount=age),
        *(TimedFault(0, "kill", at + age, down_us, name) for name in roles.holders),
    ]


def _rollback_with_replicas_up(roles: _NodeRoles, at: TimeUs, rng: Random) -> list[TimedFault]:
    """Generate faults that restore a node from an old backup and start it without `--restored`. The
    other nodes that store its latest writes have restarted, but are reachable.
    """
    age = rng.randint(100 * MS, 600 * MS)
    return [
        TimedFault(0, "partition", at, age, roles.minority[0], tuple(roles.minority[1:])),
        TimedFault(0, "rollback", at, age + 200 * MS, roles.victim, amount=age),
        *(TimedFault(0, "kill", at + age, 100 * MS, name) for name in roles.holders),
    ]


def _rollback_with_replicas_down(roles: _NodeRoles, at: TimeUs, rng: Random) -> list[TimedFault]:
    """Generate faults that restore a node from an old backup and start it without `--restored`. The
    other nodes that store its latest writes are down. The remaining nodes missed those writes, but
    they probed the node before the restore.
    """
    age, down_us = rng.randint(1_500 * MS, 2 * SECOND), rng.randint(*AWAY_US)
    return [
        *(TimedFault(0, "cut", at, age, name, ("n1",), 1) for name in roles.minority),
        TimedFault(0, "rollback", at, age + 100 * MS, roles.victim, amount=age),
        *(TimedFault(0, "kill", at + age, down_us, name) for name in roles.holders),
    ]


def _wrong_founders_faults(roles: _NodeRoles, at: TimeUs, rng: Random) -> list[TimedFault]:
    """Generate faults that test conflicting configurations. The minority nodes get a different list
    of founding members, and any additional nodes on that list are started. The network is also
    partitioned.
    """
    founders = [*roles.holders, roles.victim, *roles.minority]
    added = rng.choice(([], node_names(len(founders) + 2)[-2:]))
    listed = founders + added
    if not added:
        listed = rng.choice((roles.minority, rng.sample(founders, len(founders))))
    side, down_us = roles.minority + added, rng.randint(*AWAY_US)
    return [
        *(
            TimedFault(0, "misconfigure", at, SECOND + down_us, name, tuple(listed))
            for name in side
        ),
        TimedFault(0, "partition", at + SECOND, down_us, side[0], tuple(side[1:])),
    ]


def _isolated_master_faults(roles: _NodeRoles, at: TimeUs, rng: Random) -> list[TimedFault]:
    """Generate faults that isolate each node in turn, beginning with the first master. Clients can
    still reach an isolated master, whose writes never commit.
    """
    faults: list[TimedFault] = []
    for name in (*roles.holders, roles.victim, *roles.minority):
        lasts_us = rng.randint(*ISOLATED_US)
        faults.append(TimedFault(0, "isolate", at, lasts_us, name))
        at += lasts_us + rng.randrange(SECOND)
    return faults


SCENARIOS: Final[tuple[Callable[[_NodeRoles, int, Random], list[TimedFault]], ...]] = (
    _late_start_faults,
    _backup_restore_faults,
    _rollback_with_replicas_up,
    _rollback_with_replicas_down,
    _wrong_founders_faults,
    _isolated_master_faults,
)
"""The scenarios, which consecutive seeds use in rotation."""


def generate_election_faults(options: SimOptions, rng: Random) -> list[TimedFault]:
    """Generate the faults that test majority elections (the `voters` schedule). The seed selects
    the scenario. The returned faults are not yet numbered or sorted.
    """
    scenario = SCENARIOS[options.seed % len(SCENARIOS)]
    names, needed = node_names(options.nodes), options.nodes // 2 + 1
    if scenario is _late_start_faults:
        names[:needed] = rng.sample(names[:needed], needed)
    else:
        names[1:] = rng.sample(names[1:], len(names) - 1)
    roles = _NodeRoles(names[needed - 1], names[: needed - 1], names[needed:])
    episodes = scenario(roles, rng.randint(*BEGINS_US), rng)
    # An undeclared restore is only safe while a node that can detect it is reachable.
    quiet_until = max(
        (e.ends_at_us + CATCH_UP_US for e in episodes if e.kind == "rollback"), default=0
    )
    at = quiet_until + rng.randrange(6 * SECOND)
    while at < options.duration_us:
        episodes.append(_random_fault(names, roles.victim, at, rng))
        at += rng.randrange(3 * SECOND)
    return [episode for episode in episodes if episode.at < options.duration_us]


def _random_fault(names: list[str], victim: str, at: TimeUs, rng: Random) -> TimedFault:
    kind, lasts = rng.choice(RANDOM_KINDS), rng.randint(100 * MS, 2 * SECOND)
    subject = victim if kind in ("restore", "wipe") else rng.choice(names)
    return TimedFault(
        0, kind, at, lasts, subject, amount=rng.randrange(lasts) * (kind == "restore")
    )
