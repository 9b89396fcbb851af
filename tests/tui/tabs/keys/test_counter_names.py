"""Tests that each counter of a node has its own name."""

from __future__ import annotations

from cluster.observe.details.counter_names import counter_names
from cluster.observe.details.key_detail import format_context


def test_counters_are_ordered_by_age_and_not_by_text() -> None:
    actors = ["n1.f.f", "n1.f.10", "n1.10.1", "typed.by.a client"]
    assert list(counter_names([dict.fromkeys(reversed(actors), 1)])) == actors


def test_different_counters_of_one_node_differ_in_adjacent_vectors() -> None:
    vectors = {"n1.1.1": 1}, {"n1.2.1": 1}
    assert len({format_context(each, vectors) for each in vectors}) == 2
