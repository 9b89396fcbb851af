"""Tests of every cluster metric (measure) that slides can refer to, on scenarios with and without
the measured event.
"""

from __future__ import annotations

from collections.abc import Callable

import pytest
from msgspec.structs import replace

from cluster.config import SECOND
from cluster.facts.envelope import Fact
from cluster.facts.node import StallNoticed, TermRefused
from cluster.facts.observer import MessagesObserved, RoomCounted
from cluster.observe.view.model import ClusterView
from cluster.values.members import NodeId
from cluster.values.observer.process_messages import ProcessMessage, ProcessRef
from talk.deck.model import ALL
from talk.pictures.story.steps import ScriptedWrite
from talk.slideshow.evidence import UNKNOWN, ClusterStats, FactStatistics
from talk.slideshow.measures import MEASURES
from tests.talk.slideshow import stories
from tui.explain.meaning import Meaning
from tui.explain.write_steps import DiagramRow

EMPTY = ClusterStats(ClusterView(), SECOND, FactStatistics(ClusterView(), SECOND))
Row = tuple[str, Callable[[], stories.Snapshots], str, str, float | None]
"""A test case: (metric name, scenario, phase of the scenario, comparison operator, bound). A bound
of None means that the metric must have no value.
"""
ROWS: list[Row] = [
    ("views", stories.death, "quiet", "=", 1),
    ("views", stories.split, "apart", ">=", 2),
    ("views", stories.split, "whole", "=", 1),
    ("finished dead", stories.death, "dead", "=", 1),
    ("finished rejoin", stories.death, "dead", "=", 0),
    ("finished rejoin", stories.death, "back", "=", 1),
    ("outage-on n4", stories.death, "dead", ">=", 5),
    ("outage-on n1", stories.death, "dead", "=", 0),
    ("lost-on n1", stories.crowned, "healed", "=", 0),
    ("lost-on n4", stories.crowned, "healed", ">", 0),
    ("traced write", stories.death, "quiet", "=", 6),
    ("traced hint", stories.death, "quiet", "=", None),
    ("traced hint", stories.death, "dead", "=", 6),
    ("copies your-answer", stories.death, "quiet", "=", None),
    ("copies your-answer", stories.hinted, "written", "=", 3),
    ("stores n4 your-answer", stories.hinted, "written", "=", None),
    ("stores n4 your-answer", stories.hinted, "back", "=", 1),
    ("lww-discarded cat", stories.last_write_wins, "apart", "=", 0),
    ("lww-discarded cat", stories.last_write_wins, "whole", "=", 1),
    ("stores-value n4 B your-answer", stories.hinted, "back", "=", 1),
    ("stores-value n4 A your-answer", stories.hinted, "back", "=", 0),
    ("is-replica n4 your-answer", stories.hinted, "written", "=", None),
    ("is-replica n4 your-answer", stories.hinted, "back", "=", 1),
    ("stores n4 cat", stories.deleted, "marked", "=", 0),
    ("tombstones cat", stories.deleted, "marked", "=", 3),
    ("tombstones cat", stories.deleted, "purged", "=", 0),
    ("purged cat", stories.deleted, "marked", "=", 0),
    ("purged cat", stories.deleted, "purged", "=", 1),
    ("rings", stories.death, "quiet", "=", 1),
    ("rings", stories.split, "apart", ">=", 2),
    ("members", stories.death, "quiet", "=", 5),
    ("members", stories.death, "dead", "=", 4),
    ("suspecting n3", stories.death, "quiet", "=", 0),
    ("suspecting n3", stories.suspected, "doubted", ">=", 1),
    ("suspecting n3", stories.suspected, "answered", "=", 0),
    ("believing-dead n4", stories.death, "quiet", "=", 0),
    ("believing-dead n4", stories.death, "dead", "=", ALL),
    ("believing-dead n3", stories.suspected, "doubted", "=", 0),
    ("believing-alive n4", stories.death, "dead", "=", 0),
    ("believing-alive n4", stories.death, "back", "=", ALL),
    ("suspicions", stories.death, "quiet", "=", 0),
    ("suspicions", stories.death, "dead", ">=", 1),
    ("deaths", stories.death, "quiet", "=", 0),
    ("deaths", stories.death, "dead", "=", 4),
    ("deaths", stories.suspected, "answered", "=", 0),
    ("deaths-of n4", stories.death, "dead", "=", 4),
    ("deaths-of n3", stories.death, "dead", "=", 0),
    ("refutations", stories.death, "dead", "=", 0),
    ("refutations", stories.suspected, "answered", "=", 1),
    ("incarnations n3", stories.suspected, "doubted", "=", 0),
    ("incarnations n3", stories.suspected, "answered", "=", 1),
    ("incarnations n4", stories.death, "back", "=", None),
    ("noticed-s n4", stories.death, "quiet", "=", None),
    ("noticed-s n4", stories.death, "dead", "<=", 3),
    ("declared-s n4", stories.death, "quiet", "=", None),
    ("declared-s n4", stories.death, "dead", "<=", 6),
    ("declared-s n3", stories.suspected, "doubted", "=", None),
    ("declared-s n3", stories.suspected, "answered", "=", None),
    ("spread-s n4", stories.death, "quiet", "=", None),
    ("spread-s n4", stories.death, "dead", "<=", 3),
    ("back-s n4", stories.death, "dead", "=", None),
    ("back-s n4", stories.death, "back", "<=", 10),
    ("ring-changes", stories.death, "dead", "=", 0),
    ("ring-changes", stories.left, "gone", ">=", 3),
    ("messages-per-node", stories.crashed, "quiet", "=", 0),
    ("messages-per-node", stories.death, "quiet", ">", 10),
    ("lag", stories.death, "quiet", "=", 0),
    ("lag", stories.suspected, "answered", ">", 100),
    ("answers", stories.death, "quiet", ">", 20),
    ("answers", stories.crashed, "stopped", "<=", 8),
    ("answers-failed", stories.death, "quiet", "=", 0),
    ("answers-failed", stories.swamped, "swamped", ">", 0),
    ("availability", stories.death, "quiet", ">=", 99),
    ("availability", stories.swamped, "swamped", "<", 99),
    ("silence", stories.death, "quiet", "<", 1),
    ("silence", stories.crashed, "stopped", ">=", 3),
    ("lost", stories.death, "quiet", "=", None),
    ("lost", stories.death, "back", "=", 0),
    ("lost", stories.crowned, "healed", ">", 0),
    ("hints", stories.death, "quiet", "=", 0),
    ("hints", stories.death, "dead", ">", 0),
    ("hints", stories.death, "back", "=", 0),
    ("hints-for n4", stories.death, "dead", ">", 0),
    ("hints-for n3", stories.death, "dead", "=", 0),
    ("hints-stored", stories.death, "quiet", "=", 0),
    ("hints-stored", stories.death, "dead", ">", 0),
    ("hints-delivered", stories.death, "dead", "=", 0),
    ("hints-delivered", stories.death, "back", ">", 0),
    ("unserved", stories.death, "quiet", "=", 0),
    ("unserved", stories.crashed, "stopped", "=", ALL),
    ("short", stories.death, "quiet", "=", 0),
    ("short", stories.death, "dead", ">", 0),
    ("filling", stories.death, "quiet", "=", 0),
    ("filling", stories.left, "moving", ">", 0),
    ("unequal-trees", stories.suspected, "doubted", ">", 0),
    ("unequal-trees", stories.death, "back", "=", 0),
    ("keys-repaired", stories.death, "quiet", "=", 0),
    ("keys-repaired", stories.split, "whole", ">", 0),
    ("share n2", stories.left, "stays", ">", 10),
    ("share n2", stories.left, "gone", "=", 0),
    ("moved", stories.death, "dead", "=", 0),
    ("moved", stories.left, "gone", ">", 10),
    ("homes n2", stories.left, "stays", ">", 0),
    ("homes n2", stories.left, "gone", "=", 0),
    ("homes-moved", stories.death, "dead", "=", 0),
    ("homes-moved", stories.left, "gone", ">", 0),
    ("live-replicas your-answer", stories.hinted, "written", "=", 2),
    ("live-replicas your-answer", stories.hinted, "back", "=", 3),
    ("replica-work cat", stories.heated, "even", "<", 75),
    ("replica-work cat", stories.heated, "hot", ">", 90),
    ("largest-share", stories.left, "stays", "<=", 1.25),
    ("largest-share", stories.left, "gone", ">=", 1),
    ("running", stories.death, "quiet", "=", 5),
    ("running", stories.death, "dead", "=", 4),
    ("masters", stories.death, "quiet", "=", 0),
    ("masters", stories.crowned, "one", "=", 1),
    ("masters", stories.crowned, "two", "=", 2),
    ("two-masters", stories.death, "quiet", "=", None),
    ("two-masters", stories.crowned, "one", "=", 0),
    ("two-masters", stories.crowned, "two", ">", 1),
    ("discarded", stories.crowned, "one", "=", 0),
    ("discarded", stories.crowned, "healed", ">", 0),
    ("queue", stories.swamped, "calm", "<=", 2),
    ("queue", stories.swamped, "swamped", ">", 8),
    ("rooms", stories.death, "quiet", "=", 6),
    ("rooms", stories.crowned, "one", "=", None),
    ("rooms-served", stories.death, "back", "=", ALL),
    ("rooms-served", stories.split, "apart", "<", 12),
    ("rooms-unserved", stories.death, "quiet", "=", 0),
    ("rooms-unserved", stories.suspected, "doubted", ">", 0),
    ("rooms-twice", stories.split, "apart", ">", 0),
    ("rooms-twice", stories.split, "whole", "=", 0),
    ("rooms-on n4", stories.death, "quiet", ">", 0),
    ("rooms-on n4", stories.death, "dead", "=", 0),
    ("crashes", stories.crashed, "quiet", "=", 0),
    ("crashes", stories.crashed, "once", "=", 1),
    ("restarts", stories.crashed, "quiet", "=", 0),
    ("restarts", stories.crashed, "once", "=", 1),
    ("restart", stories.crashed, "quiet", "=", None),
    ("restart", stories.crashed, "once", "<=", 100),
    ("escalations", stories.crashed, "once", "=", 0),
    ("escalations", stories.crashed, "often", "=", 1),
    ("handed-over", stories.left, "stays", "=", 0),
    ("handed-over", stories.left, "gone", ">=", 1),
    ("handover", stories.left, "stays", "=", None),
    ("handover", stories.left, "gone", "<=", 2_000),
    ("merged", stories.split, "apart", "=", 0),
    ("merged", stories.split, "whole", ">", 0),
]  # fmt: skip
HOLDS: dict[str, Callable[[float, float], bool]] = {
    "=": lambda a, b: a == b,
    ">": lambda a, b: a > b,
    "<": lambda a, b: a < b,
    ">=": lambda a, b: a >= b,
    "<=": lambda a, b: a <= b,
}
BY_HAND = {
    "terms-refused",
    "answers-in",
    "kill-signals",
    "merge-calls",
    "acked-with",
    "interrupted",
}
"""The metrics that are tested below with handwritten events instead of a scenario."""


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize(
    ("name", "story", "moment", "relation", "bound"),
    [pytest.param(*row, id=f"{row[0]} {row[2]}") for row in ROWS],
)
def test_measure_reports_the_expected_value(
    name: str,
    story: Callable[[], stories.Snapshots],
    moment: str,
    relation: str,
    bound: float | None,
) -> None:
    measure, *args = name.split()
    found = MEASURES[measure].read(story()[moment], tuple(args))
    if bound is None:
        assert found.value is None
        return
    assert found.value is not None
    assert found.total > 0, "every measure has a denominator"
    assert HOLDS[relation](found.value, found.total if bound == ALL else bound), found


def test_every_measure_has_at_least_two_cases() -> None:
    shown: dict[str, set[object]] = {}
    for name, _, moment, relation, bound in ROWS:
        shown.setdefault(name.split()[0], set()).add((name, moment, relation, bound))
    assert set(shown) == set(MEASURES) - BY_HAND
    assert [name for name, rows in shown.items() if len(rows) < 2] == []


@pytest.mark.parametrize("name", sorted(MEASURES))
def test_measure_is_unknown_without_facts(name: str) -> None:
    measure = MEASURES[name]
    found = measure.read(EMPTY, tuple("n1" for _ in measure.args))
    assert found.value is None or not found.total


@pytest.mark.parametrize(("outcome", "count"), [("ok", 2), ("not written", 0), ("unknown", None)])
def test_write_with_an_unknown_outcome_is_neither_acknowledged_nor_refused(outcome, count) -> None:
    response = DiagramRow(meaning=Meaning("response", code=outcome))
    write = ScriptedWrite("key", "B", (response,), frozenset(map(NodeId, ("n1", "n2"))))
    assert MEASURES["acked-with"].read(replace(EMPTY, writes=(write,)), ("key",)).value == count


def test_stale_term_rejections_are_counted_with_their_fact() -> None:
    since = FactStatistics(ClusterView(), SECOND)
    n1 = NodeId("n1")
    fact = Fact(n1, 1, 1, SECOND, SECOND, TermRefused(n1, 1, 2), (), "reported")
    stall = Fact(n1, 1, 2, SECOND, SECOND, StallNoticed(1), (), "reported")
    evidence = ClusterStats(ClusterView(), SECOND, since)
    since.observe([stall])
    assert MEASURES["terms-refused"].read(evidence, ()).value == 0
    since.observe([fact])
    found = MEASURES["terms-refused"].read(evidence, ())
    assert (found.value, found.total, found.fact) == (1, 2, fact)


@pytest.mark.parametrize(
    ("kind", "tag", "kills", "merges"),
    [
        ("exit", ":kill", 1, 0),
        ("exit", ":normal", 0, 0),
        ("cast", ":kill", 0, 0),
        ("call", ":merge", 0, 1),
        ("cast", ":merge", 0, 0),
    ],
)
def test_kills_and_merges_are_counted_by_kind_and_tag(kind, tag, kills, merges) -> None:
    since = FactStatistics(ClusterView(), SECOND)
    sender, receiver = ProcessRef(NodeId("n1"), ""), ProcessRef(NodeId("n2"), "")
    message = ProcessMessage(1, SECOND, kind, sender, receiver, tag=tag, text="", size=1)
    since.observe(
        [Fact(NodeId("lab"), 1, 1, SECOND, SECOND, MessagesObserved((message,)), (), "reported")]
    )
    evidence = ClusterStats(ClusterView(), SECOND, since)
    assert MEASURES["kill-signals"].read(evidence, ()).value == kills
    assert MEASURES["merge-calls"].read(evidence, ()).value == merges


def test_answers_in_uses_the_last_count_of_the_room() -> None:
    since, lab = FactStatistics(ClusterView(), SECOND), NodeId("lab")
    evidence = ClusterStats(ClusterView(), SECOND, since)

    def counted(seq: int, room: str, held: int) -> Fact:
        payload = RoomCounted(room, "memory", 20, held)
        return Fact(lab, 1, seq, SECOND, SECOND, payload, (), "reported")

    read = MEASURES["answers-in"].read
    since.observe([counted(1, "room-2", 20)])
    assert read(evidence, ("room-1",)) == UNKNOWN
    last = counted(3, "room-1", 0)
    since.observe([counted(2, "room-1", 20), last])
    found = read(evidence, ("room-1",))
    assert (found.value, found.total, found.fact) == (0, 20, last)
    assert read(evidence, ("room-2",)).value == 20
