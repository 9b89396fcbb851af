"""Generates the input of the dashboard benchmarks: the events of a simulated five-node cluster
under client load.
"""

from __future__ import annotations

from cluster.config import SECOND
from cluster.facts.envelope import Fact
from cluster.sim.interactive.commands import (
    AdvanceTime,
    Setup,
    SimCommand,
    SimResponse,
)
from cluster.sim.interactive.session import WatchSession
from cluster.values.fault_actions import FaultAction

WARM_UP_US = 8 * SECOND
"""Simulated time before the measurement, in which the cluster forms."""
ROUND_US = 16 * SECOND
"""Time between two failures."""


def simulate(
    facts_min: int,
    *,
    failures: bool = True,
    operations_per_s: float = 40.0,
    partitions: int = 64,
    follows_key: bool = False,
) -> tuple[list[Fact], list[Fact]]:
    """Return the facts of the warm-up, and at least `facts_min` later facts.

    With `failures`, n4 is killed two seconds into each round and restarted four seconds later. With
    `follows_key`, the facts include the launch, at which the demo starts to follow its key.
    """
    setup = Setup(
        7,
        5,
        rooms=24,
        answers_per_s=operations_per_s,
        background_writes=True,
        partitions=partitions,
    )
    session = WatchSession(setup)
    before: list[Fact] = []
    after: list[Fact] = []

    def ask(order: SimCommand) -> SimResponse:
        answer = session.handle_command(order)
        (before if answer.now - began <= WARM_UP_US else after).extend(answer.facts)
        return answer

    launch = session.handle_command(AdvanceTime(0, 0))
    if follows_key:
        before += launch.facts
    now = began = launch.now
    down = False
    while len(after) < facts_min:
        in_round = (now - began - WARM_UP_US) % ROUND_US if now - began > WARM_UP_US else 0
        if failures and down != (2 * SECOND < in_round <= 6 * SECOND):
            ask(FaultAction("start" if down else "kill", ("n4",)))
            down = not down
        now = ask(AdvanceTime(now + SECOND // 10, 10 * SECOND)).now
    return before, after
