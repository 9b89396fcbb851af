"""Generates poll results for two masters and one replica, in which the master m1 fails."""

from __future__ import annotations

from cluster.analysis.incidents.model import Incident
from cluster.observe.fold.fold import fold
from cluster.observe.polling.errors import PollErrorKind
from cluster.observe.polling.poll import Poll, PolledNode, PolledState
from cluster.observe.sources.poll_facts import PollDiffer
from cluster.observe.view.model import ClusterView
from cluster.values.members import MemberState, NodeId
from cluster.values.observer.evidence import Evidence
from cluster.values.snapshot import EngineInfo, FollowedMaster, RingTable
from masterless.adapters.redis.adapter import RedisAdapter
from tui.scene import Scene

M1, M2, S1 = NodeId("m1"), NodeId("m2"), NodeId("s1")
NAMES = (M1, M2, S1)
ALIVE, SUSPECT, DEAD = MemberState.ALIVE, MemberState.SUSPECT, MemberState.DEAD
WHOLE = RingTable("whole", NAMES, 4, 2, ((0, 2), (0, 2), (1,), (1,)), 16_384, led=True)
"""The initial slot table. m1 is the master of two partitions, with s1 as its replica. m2 is the
master of the other two partitions, and has no replica.
"""
AFTER = RingTable("after", (M2, S1), 4, 1, ((1,), (1,), (0,), (0,)), 16_384, led=True)


TELLING = EngineInfo(
    "Redis",
    100_000,
    ("ring", "keys", "operations", "heard", "memory"),
    traits=RedisAdapter.info.traits,
)


class Story:
    """A fake three-node cluster that generates poll results 0.1 seconds apart."""

    def __init__(self) -> None:
        self.teller = PollDiffer(1)
        self.view = ClusterView()
        self.at = 1_000_000
        self.rules: dict[NodeId, FollowedMaster] = {}
        """Overrides of the master that each node follows."""
        self.failure: PollErrorKind = "unreachable"

    def look(
        self,
        state: MemberState = ALIVE,
        tables: dict[NodeId, RingTable] | None = None,
        *,
        silent: bool = True,
        started: int = 500_000,
        filling: tuple[int, ...] = (),
        still_answers: bool = False,
    ) -> None:
        """Add one poll in which the peers see m1 in `state`. `tables` overrides the slot table that
        each node reports. By default, m1 doesn't respond.
        """
        self.at += 100_000
        held = tables or {}
        rows = {
            name: PolledNode(
                name,
                {n: PolledState(state if n == M1 != name else ALIVE) for n in NAMES},
                started_at=started if name == M1 else 500_000,
                last_contact=dict.fromkeys(NAMES, 1000000),
                ring=held.get(name, WHOLE),
                syncing_partitions=filling if name == M1 else (),
                leadership=self.rules.get(name, FollowedMaster(name, 1, leads=name != S1)),
            )
            for name in NAMES
            if name != M1 or still_answers or (state is ALIVE and not silent)
        }
        away = {} if M1 in rows else {M1: "no answer"}
        failures: dict[NodeId, PollErrorKind] = dict.fromkeys(away, self.failure)
        poll = Poll(
            self.at, 100_000, rows, away, TELLING, failures=failures, evidence=Evidence(NAMES)
        )
        self.view = fold(self.view, self.teller.diff(poll))

    @property
    def record(self) -> Incident:
        """Return the only incident in the view."""
        (incident,) = self.view.incidents
        return incident

    def stages(self) -> dict[str, str]:
        """Return the state of each recovery stage that the dashboard displays."""
        shown = (self.record.stage(name) for name in self.record.rows)
        return {
            s.name: "skipped"
            if s.skipped
            else "over"
            if s.ended
            else "open"
            if s.began
            else "to come"
            for s in shown
        }


def fallen() -> Story:
    story = Story()
    story.look(silent=False)
    story.look(SUSPECT)
    story.look(DEAD)
    return story


def replaced() -> Scene:
    """Return the dashboard state 1 second after the replica s1 was promoted. The master m2 learns
    of the promotion after 0.5 seconds.
    """
    story = fallen()
    for _ in range(10):
        story.look(DEAD)
    for _ in range(5):
        story.look(DEAD, {S1: AFTER})
    for _ in range(5):
        story.look(DEAD, {S1: AFTER, M2: AFTER})
    return Scene(story.view, story.at, source="redis://10.0.0.1:6379", selected=M1)


def lines(story: Story) -> list[str]:
    """Return the lines of the event log, each with its node."""
    return [f"{line.node} {line.text}" for line in story.view.events]


SWAPPED = RingTable("swapped", NAMES, 4, 2, ((2, 0), (2, 0), (1,), (1,)), 16_384, led=True)
"""The slot table after the failover: s1 is the master of the first two partitions, and m1 is its
replica.
"""


def promoted() -> Story:
    """Return the state after s1 has replaced m1, and m2 has learned of it."""
    story = fallen()
    story.look(DEAD, {S1: AFTER})
    story.look(DEAD, {S1: AFTER, M2: AFTER})
    return story


def back_as_replica() -> Story:
    """Return the state while the restarted m1 copies its partitions from s1."""
    story = fallen()
    story.at = 9_000_000
    story.look(DEAD, dict.fromkeys(NAMES, AFTER))
    story.rules[M1] = FollowedMaster(S1, 2)
    for _ in range(20):
        story.look(
            silent=False, started=8_500_000, tables=dict.fromkeys(NAMES, SWAPPED), filling=(0, 1)
        )
    return story


def restarted() -> Story:
    """Return a fake cluster in which the master m1 has restarted without any peer detecting a
    failure.
    """
    story = Story()
    story.look(silent=False)
    story.at = 9_000_000
    for _ in range(20):
        story.look(silent=False, started=8_500_000)
    return story


def young_replica() -> Story:
    """Return the first poll of a cluster in which m1 started 4 seconds ago."""
    story = Story()
    story.at = 9_000_000
    story.rules[M1] = FollowedMaster(S1, 2)
    story.look(silent=False, started=5_000_000)
    return story


def alive_but_refusing() -> Story:
    """Return the state in which the peers reach m1 again, but polls of m1 still fail."""
    story = fallen()
    story.failure = "refused"
    story.look(DEAD)
    story.look(ALIVE)
    return story


def other_table() -> Story:
    """Return a cluster in which s1 has a different slot table."""
    story = Story()
    story.look(silent=False, tables={S1: AFTER})
    return story
