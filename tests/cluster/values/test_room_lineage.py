"""Tests of the lists of closes that tombstones and checkpoints carry."""

from __future__ import annotations

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from cluster.protocol.records.versions import Sibling
from cluster.values.room_lineage import (
    CLOSED_MAX,
    Lineage,
    decode_tombstone_type,
    encode_tombstone_type,
    join_closes,
    make_opening,
    merge_lineages,
)

openings = st.builds(make_opening, st.integers(1, 2**48), st.sampled_from("abc"), st.integers(0, 9))
opening_lists = st.lists(openings, max_size=20).map(tuple)


@pytest.mark.slow
@given(opening_lists)
def test_tombstone_keeps_the_latest_closes(closed) -> None:
    content_type = encode_tombstone_type(join_closes(closed))
    encoded = msgspec.msgpack.encode(Sibling("n1", 1, None, content_type, 0))
    sibling = msgspec.msgpack.decode(encoded, type=Sibling)
    assert decode_tombstone_type(sibling.content_type) == join_closes(closed)[:CLOSED_MAX]


@pytest.mark.slow
@given(st.lists(openings, min_size=1, max_size=9), opening_lists, openings)
def test_close_covers_every_opening_however_many_closes_are_known(own, closed, current) -> None:
    lineage = merge_lineages([Lineage((opening,)) for opening in own], join_closes(closed))
    closes = decode_tombstone_type(encode_tombstone_type(lineage.closes_after_closing(current)))
    assert all(Lineage((opening,)).is_closed_by(closes) for opening in lineage.openings)


def test_close_covers_only_the_earlier_openings_of_the_same_process() -> None:
    closed = (make_opening(5, "n1", 1),)
    assert Lineage((make_opening(4, "n1", 1),)).is_closed_by(closed)
    for other in (make_opening(6, "n1", 1), make_opening(4, "n1", 2), make_opening(4, "n2", 1)):
        assert not Lineage((other,)).is_closed_by(closed)
