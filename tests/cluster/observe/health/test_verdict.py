"""Tests that the one-line health summary fits the screen, names every node that is down, and
contains only information that was reported.
"""

from __future__ import annotations

from collections.abc import Callable

import pytest
from msgspec.structs import replace

from cluster.facts.envelope import Fact
from cluster.observe.fold.fold import fold
from cluster.observe.health.verdict import SHORT_MAX, TEXT_MAX, brief_verdict, verdict
from cluster.observe.view.model import ClusterView
from cluster.observe.view.status_line import StatusLine
from cluster.values.members import MemberState, NodeId
from tests.cluster.observe.diagnoses import figures, shown
from tests.tui.story import (
    KILLED,
    MS,
    N4,
    RECOVERED,
    SECOND,
    START,
    Teller,
    lively,
    paused_story,
    removed_story,
    split_story,
    story,
    view_at,
)

Tell = Callable[[], tuple[Fact, ...]]
AT = START + 5 * SECOND


@pytest.mark.slow
@pytest.mark.parametrize("tell", [story, removed_story, paused_story, split_story])
def test_verdict_always_fits_and_is_never_empty(tell: Tell) -> None:
    facts = tell()
    view, index = ClusterView(), 0
    for at in range(START, facts[-1].at, 100 * MS):
        if START + 2 * SECOND < at < KILLED - SECOND:
            continue
        stop = index
        while stop < len(facts) and facts[stop].at <= at:
            stop += 1
        view, index = fold(view, facts[index:stop]), stop
        status_line = verdict(view, at)
        assert status_line.text
        assert status_line.short
        assert len(status_line.text) <= TEXT_MAX, status_line.text
        assert len(status_line.short) <= SHORT_MAX, status_line.short
        assert "\n" not in status_line.text
        assert "  " not in status_line.text


def test_within_returns_the_longest_form_that_fits() -> None:
    status_line = StatusLine("a long sentence.", "good", "short")
    assert status_line.text_for_width(20) == "a long sentence."
    assert status_line.text_for_width(10) == "short"
    assert status_line.text_for_width(4) == "sho…"


@pytest.mark.slow
def test_recovery_is_unaudited_until_writes_are_read_back() -> None:
    before = view_at(KILLED + 10 * SECOND)
    assert shown(verdict(before, KILLED + 10 * SECOND))[-1] == "node-recovered/unaudited"


def removed(teller: Teller, name: NodeId, at: int) -> None:
    others = [n for n in teller.names if n not in (name, *teller.down)]
    record = teller.member_record(name, MemberState.REMOVED, others[0])
    teller.spread(at, record, [(i, n, "") for i, n in enumerate(others)])


@pytest.mark.slow
def test_absent_node_is_named_and_the_verdict_is_not_good() -> None:
    n3 = NodeId("n3")

    def two(teller: Teller) -> None:
        teller.kill(n3, AT)
        removed(teller, n3, AT + SECOND)
        teller.beat(AT + 1_250 * MS, AT + 4 * SECOND)
        teller.kill(N4, AT + 4 * SECOND)
        removed(teller, N4, AT + 5 * SECOND)
        teller.beat(AT + 5_250 * MS, AT + 9 * SECOND)

    facts = lively(two)
    for at in range(AT + 2 * SECOND, AT + 40 * SECOND, SECOND):
        status_line = verdict(
            fold(ClusterView(), [f for f in facts if f.at <= at]), min(at, facts[-1].at)
        )
        assert status_line.tone != "good", status_line.text
        assert "n3" in status_line.text, status_line.text
        assert "n3" in status_line.short, status_line.short
    last = verdict(fold(ClusterView(), facts), facts[-1].at)
    assert {"n3", "n4"} <= {*figures(last.text)}


def shows_recovery(view: ClusterView, now: int) -> bool:
    return brief_verdict(view, now, 100).spans[0].finding.code == "node-recovered"


@pytest.mark.slow
def test_recovery_message_expires() -> None:
    ended = view_at(RECOVERED).incidents[-1].ended
    view = view_at(ended + 9 * SECOND)
    assert shows_recovery(view, ended + 9 * SECOND)
    later = view_at(ended + 11 * SECOND)
    assert not shows_recovery(later, ended + 11 * SECOND)
    n1 = view.nodes[NodeId("n1")]
    news = replace(n1.beliefs[N4], since=ended + SECOND)
    nodes = {**view.nodes, n1.name: replace(n1, beliefs={**n1.beliefs, N4: news})}
    assert not shows_recovery(replace(view, nodes=nodes), ended + 9 * SECOND)
