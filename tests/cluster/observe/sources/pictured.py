"""Generates polls of an external cluster of five members, in which n3 is killed and returns."""

from __future__ import annotations

from cluster.facts.envelope import Fact
from cluster.observe.fold.fold import fold
from cluster.observe.polling.poll import Poll, PolledNode, PolledState
from cluster.observe.sources.poll_facts import PollDiffer
from cluster.observe.view.model import ClusterView
from cluster.values.members import Address, MemberState, NodeId
from cluster.values.observer.evidence import Evidence
from cluster.values.snapshot import EngineInfo, SystemTraits
from tests.tui.story import START
from tui.scene import Scene

NAMES = tuple(NodeId(f"n{number}") for number in range(1, 6))
LOST = NAMES[2]
TELLING = EngineInfo(
    "Serf", 250_000, (), ("round trips",), traits=SystemTraits(needs_addresses=True)
)


def row(name: NodeId, lost: MemberState) -> PolledNode:
    """Return the poll result of one member."""
    states = {n: lost if n == LOST and name != LOST else MemberState.ALIVE for n in NAMES}
    return PolledNode(
        name=name,
        opinions={n: PolledState(s, Address(f"10.0.0.{n[1:]}:7946")) for n, s in states.items()},
        polled_address=Address(f"10.0.0.{name[1:]}:7373"),
        engine="serf",
        round_trips={n: 400 + 10 * int(n[1:]) for n in NAMES if n != name},
        extras=(("health score", "0"), ("queued", "0"), ("goroutines", "23")),
    )


def facts(seconds: float, killed_s: float = 1e9, back_s: float = 1e9) -> list[Fact]:
    """Return the events from polling a fake cluster four times per second. n3 is down from
    `killed_s` to `back_s`, and its peers detect each change one second later.
    """
    differ, events = PollDiffer(START // 1_000), list[Fact]()
    for tick in range(int(seconds * 4)):
        dead = killed_s <= tick / 4 < back_s
        held_dead = killed_s + 1 <= tick / 4 < back_s + 1
        state = MemberState.DEAD if held_dead else MemberState.ALIVE
        rows = {n: row(n, state) for n in NAMES if not (dead and n == LOST)}
        silent = {LOST: "no answer"} if dead else {}
        events += differ.diff(
            Poll(
                START + tick * 250_000,
                250_000,
                rows,
                silent,
                TELLING,
                evidence=Evidence((*rows, *silent), service=""),
            )
        )
    return events


def scene_of(seconds: float, killed_s: float = 1e9, back_s: float = 1e9) -> Scene:
    """Return the scene that the dashboard would draw at the given time."""
    view = fold(ClusterView(), facts(seconds, killed_s, back_s))
    return Scene(view, view.at, source="serf://10.0.0.1:7373,10.0.0.2:7373")
