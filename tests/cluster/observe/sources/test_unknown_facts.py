"""Tests that events from a newer version are decoded as unknown kinds and not counted as lost."""

from __future__ import annotations

from typing import cast

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace

from cluster.facts.envelope import KIND_MAX, Fact, KindUnknown, Payload, decode_fact, decode_facts
from cluster.facts.node import NodeStopped
from cluster.facts.pack import pack_facts, unpack_facts
from cluster.observe.fold.fold import fold
from cluster.values.members import NodeId
from tests.tui.every_fact import EVERY
from tests.tui.story import QUIET, scene_at, view_at
from tui.tabs.events.screen import paint

N1 = NodeId("n1")


def fact(payload: Payload) -> Fact:
    head = view_at(QUIET).heads[N1]
    return Fact(N1, head[0], head[1] + 1, QUIET + 1, QUIET + 1, payload)


def newer(payload: object) -> bytes:
    """Encode three events. The middle event has `payload`, whose type might be unknown."""
    known = fact(NodeStopped("told to"))
    row: list[object] = msgspec.msgpack.decode(msgspec.msgpack.encode(known), type=list[object])
    row[2], row[5] = known.seq + 1, payload
    return msgspec.msgpack.encode([known, row, replace(known, seq=known.seq + 2)])


def test_unknown_kind_keeps_its_position_among_known_facts() -> None:
    read = decode_facts(newer(["moon.phase", 4, {"waxing": True}]))
    assert [each.payload for each in read] == [
        NodeStopped("told to"),
        KindUnknown("moon.phase"),
        NodeStopped("told to"),
    ]
    assert [each.seq - read[0].seq for each in read] == [0, 1, 2]


@pytest.mark.parametrize("payload", [[], [7], ["\x1b[2J", 1], {}, {"type": "x"}, 3, None, "text"])
def test_malformed_payload_is_an_unnamed_unknown_kind(payload: object) -> None:
    assert decode_facts(newer(payload))[1].payload == KindUnknown("")


def test_known_kind_with_incompatible_fields_is_unknown() -> None:
    assert decode_facts(newer(["msg.send", "seven"]))[1].payload == KindUnknown("msg.send")
    long = decode_facts(newer(["k" * 500]))[1].payload
    assert long == KindUnknown("k" * KIND_MAX)


def test_invalid_bytes_raise_an_error() -> None:
    for junk in (b"", b"\xc1", msgspec.msgpack.encode({"a": 1}), msgspec.msgpack.encode([[1, 2]])):
        with pytest.raises(msgspec.MsgspecError):
            decode_facts(junk)


@given(st.lists(st.sampled_from(EVERY), max_size=6))
def test_known_facts_round_trip(payloads: list[Payload]) -> None:
    facts = [fact(payload) for payload in payloads]
    assert decode_facts(msgspec.msgpack.encode(facts)) == facts


def test_unknown_kind_is_logged_as_muted_and_not_counted_as_lost() -> None:
    strange = decode_facts(newer(["moon.phase", 4]))[1]
    view = fold(view_at(QUIET), [strange])
    assert view.lost == 0
    assert view.events[-1].tone == "muted"
    assert "moon.phase" in view.events[-1].text


def test_log_line_for_a_fact_of_an_unknown_kind() -> None:
    view = fold(view_at(QUIET), [decode_facts(newer(["moon.phase", 4]))[1]])
    text = "\n".join(paint(replace(scene_at(QUIET), view=view, now=QUIET + 2), 80, 24).lines())
    assert "reported a fact of kind moon.phase" in text


def test_flood_of_unknown_facts_is_one_log_line() -> None:
    base = decode_facts(newer(["moon.phase", 4]))[1]
    flood = [replace(base, seq=base.seq + n) for n in range(50)]
    lines = [line for line in fold(view_at(QUIET), flood).events if line.tone == "muted"]
    assert len(lines) == 1


def test_unknown_kind_keeps_its_position_in_a_recording() -> None:
    class MoonPhase(msgspec.Struct, frozen=True, array_like=True, tag="moon.phase"):
        share: int

    strange = fact(cast("Payload", MoonPhase(4)))
    span = unpack_facts(pack_facts([strange, fact(NodeStopped("y"))], [QUIET, QUIET]))
    assert [each.payload for each in span.facts] == [KindUnknown("moon.phase"), NodeStopped("y")]
    assert span.unsupported == 1


def test_single_unknown_fact_decodes_like_a_batch() -> None:
    one = msgspec.msgpack.encode(msgspec.msgpack.decode(newer(["moon.phase", 3]))[1])
    assert decode_fact(one) == decode_facts(newer(["moon.phase", 3]))[1]
    with pytest.raises(msgspec.MsgspecError):
        decode_fact(b"\x00not a fact")
