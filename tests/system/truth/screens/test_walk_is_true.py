"""Tests that the walk follows one value along the path that it really took."""

from __future__ import annotations

import re
from itertools import pairwise

import pytest
from msgspec.structs import replace

from cluster.config import MS, SECOND
from cluster.facts.envelope import Fact
from cluster.facts.node import MemberChanged
from cluster.facts.observer import CopyObserved
from cluster.observe.view.followed_key import includes
from cluster.protocol.store.arrivals import ArrivalLog
from cluster.protocol.store.replica import Replica
from cluster.protocol.store.ring import partition_of
from cluster.sim.interactive.manual_requests import ManualRequest
from cluster.values.key_requests import KeyRequest
from tests.system.truth.judges.walk_checks import DashboardRun
from tests.system.truth.runs.scenarios import Scenario
from tests.system.truth.runs.schedules import Schedule
from tui.scene import Scene
from tui.tabs.overview.screen import paint

# The replicas of the demo's key are n1, n2 and n5, and n4 keeps its hints.
LOST_HINT = "kill n2", 5, "wipe n4", 1, "start n4", 2, "start n2"
RECOVERIES = {
    "restart": (("kill n2", 6, "start n2"), ["returned"]),
    "pause": (("pause n2", 7, "resume n2"), ["returned"]),
    "wipe": (("wipe n2", 2, "start n2"), ["returned"]),
    "rebuild": (("kill n2", 28, "start n2"), ["returned"]),
    "rebuild without the hint": (
        ("kill n2", 18, "wipe n4", "start n4", 10, "start n2"),
        ["rebuilt"],
    ),
    "split": (("split n1,n2", 10, "heal"), ["returned"]),
    "lost hint": (LOST_HINT, ["trees clean"]),
}


class Run(DashboardRun):
    """Can hold back some facts, in addition to their usual delays."""

    def __init__(self, seed: int = 1, load: int = 0) -> None:
        self.is_held, self._held = lambda _fact: False, []
        super().__init__(Schedule(Scenario((), seed=seed, partitions=8, operations_per_s=load)))

    def observed(self, fact: Fact) -> None:
        (self._held if self.is_held(fact) else self.feed.facts).append(fact)

    def release(self) -> Run:
        self.is_held = lambda _fact: False
        latest_polls = {fact.payload.subject: fact for fact in self._held if is_poll(fact)}
        self.feed.facts.extend(fact for fact in self._held if not is_poll(fact))
        self.feed.facts.extend(
            replace(f, at=self.now) for f in self._held if f in latest_polls.values()
        )
        return self.run(3)

    def write(self, value: bytes) -> None:
        self.send(
            ManualRequest(len(self.wiretap.calls), KeyRequest("put", "cart", value.decode(), "n1"))
        )


def is_poll(fact: Fact) -> bool:
    return isinstance(fact.payload, CopyObserved)


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize("poll_delay_s", [0, 9])
@pytest.mark.parametrize("kind", RECOVERIES)
@pytest.mark.parametrize("seed", range(1, 7))
def test_each_repair_has_its_arrow_however_late_the_polls_are(seed, kind, poll_delay_s) -> None:
    (*steps, repair), stages = RECOVERIES[kind]
    run = Run(seed, load=12).run(*steps)
    run.is_held = is_poll
    stops = run.run(repair, poll_delay_s).release().run(3).walk()
    assert all(stops[name].repairs for name in stages)
    rejoined = stops["back"].cards
    assert not (rejoined["n2"].caught_up and "n2" in rejoined["n4"].hints_for)
    assert {card.state for card in stops["one view"].cards.values()}.isdisjoint({"outdated"})


@pytest.mark.slow
@pytest.mark.parametrize("delay_ms", [20, 700])
def test_last_hint_before_the_return_is_the_one_that_is_delivered(delay_ms) -> None:
    run = Run().run("kill n2", 1)
    run.write(b"red")
    run.run(1).write(b"blue")
    run.advance(delay_ms * MS)
    stops = run.run("start n2", 3).walk()
    (stored,) = [each for each in stops["hints"].caption.meanings if each.kind == "fallback"]
    (delivered,) = stops["returned"].repairs
    assert (
        (stored.nodes, stored.values) == (delivered.nodes, delivered.values) == (("n4",), ("blue",))
    )


@pytest.mark.slow
def test_hint_that_follows_the_restart_is_the_one_that_is_delivered() -> None:
    run = Run().run("slow n2 100ms", "kill n2", 1)
    run.write(b"red")
    run.run(1, "start n2").write(b"blue")
    run.advance(30 * MS)
    stops = run.run("slow n2 nothing", 4).walk()
    assert stops["hints"].caption.meanings[0].values == ("blue",)
    assert [each.values for each in stops["returned"].repairs] == [("blue",)]


@pytest.mark.slow
def test_stops_draw_all_gossip_and_the_comparisons() -> None:
    run, told = Run(), set()

    def note(fact: Fact) -> None:
        change = fact.payload
        if isinstance(change, MemberChanged) and change.reporter not in ("", fact.node):
            told.add((fact.node, change.record.state.label))

    run.world.watchers.append(note)
    run.run("pause n2", 2, "kill n2", 2).is_held = lambda fact: (
        fact.node not in ("n1", "n3", "n4", "n5")
    )
    run.run("start n2").advance(300 * MS)
    stops = run.release().walk()

    def learners(stage: str) -> set[str]:
        return {link.target for row in stops[stage].arrows("news") for link in row.links}

    assert learners("suspected") >= {node for node, state in told if state == "suspect"} != set()
    assert learners("back") == {"n1", "n3", "n4", "n5"}
    assert len(stops["trees clean"].arrows("comparison")) == 4


@pytest.mark.slow
def test_change_with_an_unknown_sender_has_no_arrow_above_it(monkeypatch) -> None:
    monkeypatch.setattr(ArrivalLog, "watch", lambda _log, _key: ())
    stop = Run().run("kill n2", 6, "start n2", 3).walk()["returned"]
    kinds = [(row.marks[0] if row.marks else row).meaning.kind for row in stop.rows if row.role]
    assert kinds[:2] == ["news", "value changed"]
    assert not stop.arrows("followed hint", "followed copy")


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize("kind", ["restart", "rebuild", "lost hint"])
def test_nodes_of_an_earlier_release_get_an_inferred_arrow(monkeypatch, kind) -> None:
    monkeypatch.setattr(Replica, "watch_arrivals", lambda _replica, _key: None)
    steps, stages = RECOVERIES[kind]
    assert Run().run(*steps, 5).walk()[stages[0]].repairs


@pytest.mark.slow
def test_arrow_of_a_redundant_transfer_is_a_fault(monkeypatch) -> None:
    add, other = ArrivalLog.add, {"n1": "n5", "n5": "n1"}

    def add_with_other_sender(*arguments, sender, **fields):
        add(*arguments, sender=other.get(sender, sender), **fields)

    monkeypatch.setattr(ArrivalLog, "add", add_with_other_sender)
    with pytest.raises(AssertionError, match="false mark"):
        Run().run("wipe n2", 2, "start n2", 4).walk()


@pytest.mark.slow
def test_cards_have_the_replicas_of_their_stage_although_the_poll_is_late() -> None:
    run = Run().run("kill n2", 20)
    run.is_held = is_poll
    cards = run.run(2).release().walk()["rebuilt"].cards
    ring = run.world.host("n1").node.placement.ring
    owners = ring.owners[partition_of(b"cart", ring.partitions)]
    assert {name for name, card in cards.items() if card.is_replica} == set(owners)


@pytest.mark.slow
def test_write_whose_result_is_reported_last_is_drawn_as_saved() -> None:
    run = Run().run("kill n2", 1)
    run.is_held = lambda fact: fact.node == "n1"
    run.write(b"red")
    run.advance(600 * MS)
    assert run.release().run("start n2", 3).walk()["hints"].cards["n4"].is_saved


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize(
    "steps",
    [("split n1,n2", 33, "heal"), ("kill n5", 5, "pause n4", 1, "start n5", 4, "resume n4")],
)
def test_no_replica_has_an_older_value_at_a_later_stop(steps) -> None:
    stops = Run(load=12).run(*steps, 4).walk()
    for earlier, later in pairwise(stops.values()):
        for name in ("n1", "n2", "n5"):
            assert includes(later.cards[name].context, earlier.cards[name].context), name


def drawn_durations(scene: Scene) -> dict[int, str]:
    """Return the durations below the Recovery panel's stages, by the index of the stage."""
    frame = paint(scene, 160, 45)
    lines = frame.lines()
    y = next(y for y, line in enumerate(lines) if "Silent" in line and "Converged" in line)
    cells = sorted(hit for hit in frame.hits if hit.y == y)
    texts = (lines[y + 1][hit.x : hit.x + hit.width] for hit in cells)
    found = (re.search(r"^[\d.]+ m?s\b", text.strip()) for text in texts)
    return {index: match[0] for index, match in enumerate(found) if match}


@pytest.mark.slow
@pytest.mark.parametrize("late_s", [1, 0, 10])
def test_stage_has_one_duration_throughout_the_walk(late_s: int) -> None:
    run = Run(load=2).run("kill n2")
    run.delivery.overload(dict.fromkeys(run.world.hosts, late_s * SECOND), ())
    run.run(late_s + 2).delivery.overload({}, ())
    final = drawn_durations(run.run("start n2", 5).scene)
    assert len(final) >= 4
    run.dashboard.action_do("replay")
    while walk := run.scene.walk:
        assert drawn_durations(run.scene).items() <= final.items(), walk.stage
        if walk.stage in ("silent", "suspected"):
            assert run.scene.now == walk.latest_incident.stage(walk.stage).ended
            assert walk.incident.stage(walk.stage).open
        run.dashboard.action_do("freeze")
