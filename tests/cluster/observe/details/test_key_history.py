"""Tests of the history of a key: stored values, operations, siblings and repairs."""

from __future__ import annotations

from base64 import b64encode

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from msgspec.structs import replace

from cluster.facts.envelope import Payload
from cluster.facts.node import (
    HintStored,
    OperationFinished,
    OperationStarted,
    ReadRepaired,
    SiblingsKept,
)
from cluster.observe.details.key_detail import KEY_EVENTS_MAX, key_history
from cluster.observe.fold.fold import fold
from cluster.observe.view.key_inspection import KeyCopy, KeyInspection
from cluster.observe.view.model import ClusterView
from cluster.observe.view.trace import Trace, extend_trace
from cluster.values.key_names import SHORT_CHARACTERS_MAX, format_key
from cluster.values.members import NodeId
from cluster.values.replicas import ReplicaJson, SiblingJson
from tests.tui.picture import assert_golden_body, assert_known_roles
from tests.tui.story import DEAD, MS, SECOND, Teller, opening, scene_at
from tui.scene import Scene
from tui.tabs.keys.screen import paint

KEY = "room:7/a1"
N1, N4, N5 = NodeId("n1"), NodeId("n4"), NodeId("n5")
SIZES = [(120, 36), (80, 24)]
WRITTEN = DEAD - 2 * SECOND
DOING: list[tuple[int, NodeId, Payload]] = [
    (WRITTEN, N1, OperationStarted(1, "put", KEY, 7, (N5, N1, N4))),
    (WRITTEN + 2 * MS, N1, HintStored(N4, KEY, 1)),
    (WRITTEN + 3 * MS, N1, OperationFinished(1, "put", KEY, "ok", (N1, N5), 2, 1, 2_300)),
    (WRITTEN + 60 * MS, N5, SiblingsKept(KEY, 2)),
    (WRITTEN + 900 * MS, N1, OperationFinished(2, "get", KEY, "ok", (N1, N5), 2, 2, 1_100)),
    (WRITTEN + 901 * MS, N1, ReadRepaired(KEY, (N5,))),
    (WRITTEN + 950 * MS, N1, OperationFinished(3, "get", KEY, "ok", (N1, N5), 2, 1, 900)),
    (WRITTEN + 960 * MS, N1, OperationFinished(4, "put", "other", "ok", (N1,), 1, 1, 900)),
]


def trace(doing: list[tuple[int, NodeId, Payload]] = DOING) -> Trace:
    teller = Teller()
    opening(teller, WRITTEN - SECOND)
    for at, node, payload in doing:
        teller.say(node, at, payload)
    known = fold(ClusterView(), teller.sorted()).trace
    assert len(known.tail) + len(known.chunks)
    return known


def value(node: str, counter: int, text: str, at: int) -> SiblingJson:
    raw = b64encode(text.encode()).decode()
    return SiblingJson(f"{node}.1f.1", counter, node, at, "value", "text/plain", len(text), raw)


RED, GREEN = value("n1", 3, "red", WRITTEN + MS), value("n5", 1, "green", WRITTEN + 50 * MS)


def copies() -> tuple[KeyCopy, ...]:
    both = {"n1.1f.1": 3, "n5.1f.1": 1}
    return (
        KeyCopy(N5, DEAD, ReplicaJson("n5", True, both, (RED, GREEN))),
        KeyCopy(N1, DEAD, ReplicaJson("n1", True, {"n1.1f.1": 3}, (RED,))),
        KeyCopy(N4, 0, error="its window does not answer"),
    )


def scene(doing: list[tuple[int, NodeId, Payload]] = DOING) -> Scene:
    still = scene_at(DEAD)
    view = replace(still.view, trace=trace(doing))
    return replace(still, view=view, inspection=KeyInspection(KEY, copies=copies()))


def shown(scene: Scene, width: int = 120, height: int = 36) -> list[str]:
    return paint(scene, width, height).lines()


@pytest.mark.slow
@pytest.mark.parametrize(("width", "height"), SIZES)
def test_key_history_matches_golden_file(width: int, height: int) -> None:
    assert_golden_body(f"key-history-{width}x{height}", paint(scene(), width, height))


@pytest.mark.slow
def test_wording_of_the_history() -> None:
    lines = key_history(copies(), trace(), KEY, DEAD)
    assert [line.text for line in lines] == [
        'n1 wrote "red" as version n1:3',
        "n1 stored a hint for n4",
        'n1 replied "saved", acknowledged by n1 n5',
        'n5 wrote "green" as version n5:1',
        "n5 keeps concurrent writes as 2 siblings",
        "n1 returned 2 siblings to a read",
        "n1 started read repair on n5",
    ]


@pytest.mark.slow
def test_the_history_is_in_order_of_time() -> None:
    times = [line.at for line in key_history(copies(), trace(), KEY, DEAD)]
    assert len(times) == 7
    assert times == sorted(times)


@pytest.mark.slow
def test_history_omits_future_events() -> None:
    lines = key_history((), trace(), KEY, WRITTEN + 10 * MS)
    assert [line.node for line in lines] == [N1, N1]


def test_version_under_a_master_names_no_writer() -> None:
    (red, _) = key_history(copies(), Trace(), KEY, DEAD, has_master=True)
    assert red.text == '"red" was written, and now has version n1:3'


def test_replaced_value_names_the_replica_that_replaced_it() -> None:
    newer = KeyCopy(N4, DEAD, ReplicaJson("n4", True, {"n1.1f.1": 4}, ()))
    (red, _) = key_history((*copies(), newer), Trace(), KEY, DEAD)
    assert red.text == 'n1 wrote "red" as version n1:3, since replaced on n4'


@pytest.mark.slow
def test_history_without_replicas_uses_the_trace_and_notes_sampling() -> None:
    past = replace(scene(), inspection=KeyInspection(KEY, why_not="This is the past."))
    rows = shown(past)
    assert any("Only a sample of operations" in row for row in rows)
    assert any("n1 started read repair on n5" in row for row in rows)


@pytest.mark.slow
def test_empty_history_shows_a_message() -> None:
    quiet = replace(scene(), inspection=KeyInspection("nobody/knows"))
    assert any("no operation on this key" in row for row in shown(quiet))


@pytest.mark.slow
def test_the_history_of_a_busy_key_is_bounded() -> None:
    doing: list[tuple[int, NodeId, Payload]] = [
        (WRITTEN + i * MS, N1, ReadRepaired(KEY, (N5,))) for i in range(3 * KEY_EVENTS_MAX)
    ]
    assert len(key_history((), trace(doing), KEY, DEAD)) == KEY_EVENTS_MAX


@pytest.mark.slow
def test_long_history_drops_its_oldest_events() -> None:
    doing: list[tuple[int, NodeId, Payload]] = [
        (WRITTEN + i * MS, N1, ReadRepaired(KEY, (N5,))) for i in range(3 * KEY_EVENTS_MAX)
    ]
    rows = shown(scene(doing), 80, 24)
    (last,) = [row for row in rows if "12:15:05.319" in row]
    assert "n1 started read repair on n5" in last


@pytest.mark.slow
def test_long_key_is_matched_by_its_shortened_form() -> None:
    long = "k" * (SHORT_CHARACTERS_MAX + 9)
    doing: list[tuple[int, NodeId, Payload]] = [
        (WRITTEN, N1, SiblingsKept(format_key(long.encode()), 2))
    ]
    assert len(format_key(long.encode())) == SHORT_CHARACTERS_MAX
    assert len(key_history((), trace(doing), long, DEAD)) == 1


def test_history_includes_packed_trace_chunks() -> None:
    teller = Teller()
    for i in range(600):
        teller.say(N1, WRITTEN + i * MS, ReadRepaired(KEY if i == 3 else "other", (N5,)))
    packed = extend_trace(Trace(), teller.sorted())
    assert packed.chunks
    assert [line.at for line in key_history((), packed, KEY, DEAD)] == [WRITTEN + 3 * MS]


@pytest.mark.slow
@pytest.mark.long
@settings(max_examples=40)
@given(st.integers(1, 200), st.integers(1, 60))
def test_history_never_overlaps_the_footer(width: int, height: int) -> None:
    frame = paint(scene(), width, height)
    assert [len(row) for row in frame.chars] == [width] * height
    assert_known_roles(frame)
    if width >= 80 and height >= 8:
        assert not any("12:15:0" in row[:30] for row in frame.lines()[height - 2 :])
