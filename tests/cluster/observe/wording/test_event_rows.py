"""Tests that similar lines of the event log are merged by their structured fields, not by their
text.
"""

from __future__ import annotations

import re

import pytest
from msgspec.structs import replace

from cluster.observe.view.model import LAB, EventLine
from cluster.observe.wording.event_rows import (
    HIGHLIGHT_US,
    MERGE_US,
    collapse_similar_rows,
    merge_lines,
    merge_repeated_suspicions,
    most_informative_rows,
)
from cluster.observe.wording.event_wordings import WORDINGS, brief_texts
from cluster.values.members import NodeId

NODES = [NodeId(f"n{number}") for number in range(1, 6)]


def line(at: int, node: str, kind: str, subject: str = "", amount: int = 0) -> EventLine:
    """Return a log line with a unique text, so that any merging must be based on its other fields."""
    fields = {"kind": kind, "subject": NodeId(subject), "amount": amount, "decided": True}
    return EventLine(at, NodeId(node), f"text {at}", "plain", **fields)


def sizes(*lines: EventLine) -> list[int]:
    return [len(row.lines) for row in merge_lines(lines, NODES)]


def test_reports_of_one_event_merge_within_the_time_limit() -> None:
    first, second = line(0, "n1", "dead", "n3"), line(MERGE_US, "n2", "dead", "n3")
    assert sizes(first, second, line(MERGE_US + 1, "n4", "dead", "n3")) == [2, 1]


def test_other_subjects_kinds_and_figures_stay_apart() -> None:
    assert sizes(line(0, "n1", "dead", "n3"), line(1, "n2", "dead", "n4")) == [1, 1]
    assert sizes(line(0, "n1", "dead", "n3"), line(1, "n2", "suspect", "n3")) == [1, 1]
    assert sizes(line(0, "n1", "ring", amount=4), line(1, "n2", "ring", amount=5)) == [1, 1]


def test_the_last_row_about_the_ring_has_its_final_size() -> None:
    changes = [("n1", 5), ("n4", 4), ("n4", 5)]
    lines = [line(at, node, "ring", amount=size) for at, (node, size) in enumerate(changes)]
    assert merge_lines(lines, NODES)[-1].lines[0].amount == 5


@pytest.mark.parametrize("earlier", ["n3", "n4"])
def test_return_follows_a_removal_by_outdated_gossip(earlier: str) -> None:
    changes = [("alive", earlier), ("removed", "n3"), ("alive", "n3")]
    lines = [line(at, "n1", *change) for at, change in enumerate(changes)]
    assert merge_lines(lines, NODES)[-1].kind == "alive"


def test_hints_that_nodes_exchange_take_one_row() -> None:
    pairs = [("n3", "n4"), ("n4", "n5"), ("n5", "n3")]
    assert sizes(*(line(0, node, "hints.delivered", target) for node, target in pairs)) == [3]


@pytest.mark.parametrize(
    "between", [line(1, LAB, "fault.end.kill", "n3"), line(1, "n1", "alive", "n3")]
)
def test_a_fault_or_a_refutation_ends_a_group(between: EventLine) -> None:
    assert sizes(line(0, "n1", "suspect", "n3"), between, line(2, "n2", "suspect", "n3")) == [
        1,
        1,
        1,
    ]


def test_each_side_of_a_split_gets_one_row() -> None:
    pairs = [(a, b) for a in NODES for b in NODES if (a in NODES[:2]) != (b in NODES[:2])]
    lines = [line(at, node, "dead", subject) for at, (node, subject) in enumerate(pairs)]
    assert [row.texts[0] for row in merge_lines(lines, NODES)] == [
        "n1 and n2 declared n3, n4 and n5 dead",
        "n3, n4 and n5 declared n1 and n2 dead",
    ]


def test_all_is_used_only_if_every_other_node_reported() -> None:
    nodes = [NodeId(f"n{number}") for number in range(13)]
    lines = [line(at, node, "dead", "n0") for at, node in enumerate(nodes[1:])]
    assert merge_lines(lines, nodes)[0].texts[0] == "All 12 declared n0 dead"
    assert merge_lines(lines[1:], nodes)[0].texts[0] == "11 nodes declared n0 dead"


def test_nodes_declared_a_death_only_if_none_of_them_was_told() -> None:
    own = [line(at, node, "dead", "n1") for at, node in enumerate(NODES[1:])]
    one_told = [*own[:-1], replace(own[-1], decided=False)]
    assert merge_lines(own, NODES)[0].texts[0] == "All four declared n1 dead"
    assert merge_lines(one_told, NODES)[0].texts[0] == "All four marked n1 as dead"


def test_lines_of_old_recordings_stay_unmerged() -> None:
    lines = [EventLine(0, node, "n3 is dead", "bad") for node in NODES[:2]]
    assert [row.texts for row in merge_lines(lines, NODES)] == [
        ("n1: n3 is dead",),
        ("n2: n3 is dead",),
    ]


def test_an_important_row_displaces_newer_rows_only_while_it_is_recent() -> None:
    dead = line(0, "n1", "dead", "n3")
    for at, kind in ((HIGHLIGHT_US, "dead"), (HIGHLIGHT_US + 1, "probe")):
        rows = merge_lines([dead, line(at, "n1", "probe", "n2")], NODES)
        assert [row.kind for row in most_informative_rows(rows, 1)] == [kind]


def test_a_count_of_sampled_nodes_says_so() -> None:
    nodes = [NodeId(f"n{number}") for number in range(1000)]
    lines = [line(at, name, "node.start") for at, name in enumerate(nodes[:32])]
    assert merge_lines(lines, nodes, nodes_sampled=True)[0].texts == ("32 sampled nodes started",)


def test_confirmations_of_a_suspicion_get_no_row() -> None:
    assert sizes(line(0, "n1", "suspect", "n3"), line(1, "n2", "confirmed", "n3")) == [1]


def test_a_restart_that_is_reported_late_precedes_its_effects() -> None:
    lines = [
        line(1, "n3", "node.start"),
        line(2, "n1", "rejoined", "n3"),
        line(3, LAB, "fault.end.kill", "n3"),
    ]
    rows = merge_lines(lines, NODES)
    assert [(row.kind, row.at) for row in rows] == [
        ("fault.end.kill", 1),
        ("node.start", 1),
        ("rejoined", 2),
    ]


def test_a_restart_precedes_a_rejoin_without_the_report_of_the_node() -> None:
    lines = [line(2, "n1", "rejoined", "n3"), line(3, LAB, "fault.end.kill", "n3")]
    assert [row.kind for row in merge_lines(lines, NODES)] == ["fault.end.kill", "rejoined"]


def test_a_suspicion_that_was_refuted_at_once_is_not_highlighted() -> None:
    lines = [
        line(0, "n1", "alive", "n3"),
        line(1, "n4", "suspect", "n3"),
        line(2, "n4", "alive", "n3"),
    ]
    assert [row.kind for row in most_informative_rows(merge_lines(lines, NODES), 1)] == ["alive"]


def test_a_short_row_says_who_declared_several_nodes_dead() -> None:
    lines = [line(0, node, "dead", subject) for node in NODES[:2] for subject in NODES[2:]]
    assert all(re.match("(n1 n2|2 nodes) (marked|lost) ", text) for text in brief_texts(lines))


def test_no_node_seems_to_deliver_hints_to_itself() -> None:
    lines = [line(0, "n3", "hints.delivered", "n5"), line(1, "n5", "hints.delivered", "n4")]
    assert merge_lines(lines, NODES)[0].texts[0] == "n3, n4 and n5 exchanged hints"


@pytest.mark.parametrize(
    ("pairs", "sides", "text"),
    [
        ("12 23 41", "134 2", "The sides of the split suspected each other"),
        ("12 23 31", "", "n1, n2 and n3 suspected each other"),
        ("14 25 36", "123 456", "n4, n5 and n6 were suspected"),
    ],
)
def test_nodes_that_suspect_each_other_are_not_listed_as_failed(pairs, sides, text) -> None:
    lines = [line(0, f"n{node}", "suspect", f"n{subject}") for node, subject in pairs.split()]
    split = tuple(tuple(NodeId(f"n{digit}") for digit in side) for side in sides.split())
    (row,) = collapse_similar_rows(merge_lines(lines, NODES), split)
    assert row.texts[0] == text


@pytest.mark.parametrize("kind", [kind for kind, each in WORDINGS.items() if each.text])
def test_no_wording_of_a_partial_row_lists_or_counts_its_nodes(kind: str) -> None:
    pairs = [(node, subject) for subject in NODES[2:] for node in NODES[:2]]
    lines = [line(at, node, kind, subject) for at, (node, subject) in enumerate(pairs)]
    rows = merge_lines(lines, NODES, dropped_until={kind: 0})
    for row in (*rows, *collapse_similar_rows(rows * 3), *merge_repeated_suspicions(rows * 2)):
        for text in (*row.texts, *brief_texts(row.lines, is_partial=row.is_partial)):
            assert not re.search(r"n1|n3,? n4|[235] (nodes|peers)", text)
