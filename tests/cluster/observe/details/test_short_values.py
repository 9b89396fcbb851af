"""Tests the names of values that are too long for their place."""

from __future__ import annotations

from hypothesis import given
from hypothesis import strategies as st

from cluster.observe.details.short_values import shortened, sibling_texts
from cluster.util.text_width import text_width


@given(st.lists(st.text("ab鍵", max_size=24), max_size=8, unique=True), st.integers(4, 16))
def test_different_values_get_different_names_that_fit(values: list[str], width: int) -> None:
    names = [shortened(value, tuple(values), width) for value in values]
    assert len(set(names)) == len(values)
    assert all(text_width(name) <= width for name in names)


def test_values_that_begin_alike_are_named_by_their_difference() -> None:
    values = '{"item": "milk", "qty": 2}', '{"item": "milk", "qty": 9}'
    assert [shortened(value, values, 10) for value in values] == ['…"qty": 2}', '…"qty": 9}']
    assert shortened(values[0], (), 10) == '{"item": …'


def test_tombstone_gets_a_shorter_word_that_no_value_has() -> None:
    assert [shortened("tombstone", (), width) for width in (9, 8, 4)] == [
        "tombstone",
        "deleted",
        "del",
    ]
    assert shortened("tombstone", ("deleted",), 8) == "del"
    assert sibling_texts(("tombstone", "hiss"))[2:4] == ["deleted/hiss", "2 siblings"]
