"""Tests of the key screen: replica comparison, siblings, read results and the key prompt."""

from __future__ import annotations

from base64 import b64encode

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace

from cluster.observe.details.key_detail import (
    KEY_TARGET,
    format_context,
    key_hash_partition_and_owners,
    query_unavailable_reason,
    value_text,
)
from cluster.observe.state.data.coverage import most_common_ring
from cluster.observe.view.key_inspection import KeyCopy, KeyInspection, KeyReadResult
from cluster.observe.view.key_operation import KeyOperation
from cluster.observe.view.model import ClusterView
from cluster.protocol.records.versions import Sibling, Versions
from cluster.protocol.store.ring import partition_of
from cluster.runtime.http_api.routes_kv import replica_to_json
from cluster.sim.interactive.manual_requests import ManualRequest
from cluster.values.key_names import format_key
from cluster.values.key_requests import KeyRequest
from cluster.values.members import NodeId
from cluster.values.replicas import Context, ReplicaJson, RoomRecordJson, SiblingJson
from tests.tui.picture import assert_golden_body, assert_known_roles
from tests.tui.story import DEAD, N4, QUIET, SECOND, START, scene_at, view_at
from tests.tui.tabs.overview.simulated import SimulatedCluster
from tests.tui.traced import view as real_view
from tui.dashboard.key_tab.key_inspector import KeyInspector
from tui.draw.frame import Frame
from tui.own_requests import OwnRequests
from tui.scene import Scene
from tui.tabs.keys.screen import paint

KEY = "room:7/a1"
SIZES = [(120, 36), (80, 24)]


def value(node: str, counter: int, text: str, at: int = QUIET) -> SiblingJson:
    return SiblingJson(f"{node}.1f.1", counter, node, at, "value", "text/plain", len(text),
                        b64encode(text.encode()).decode())  # fmt: skip


def copy(node: NodeId, context: Context, *siblings: SiblingJson, at: int = DEAD) -> KeyCopy:
    return KeyCopy(node, at, ReplicaJson(node, True, context, siblings))


def owners() -> tuple[NodeId, ...]:
    return key_hash_partition_and_owners(KEY, most_common_ring(view_at(QUIET).nodes, QUIET))[2]


RED, BLUE = value("n1", 1, "red", QUIET - SECOND), value("n1", 2, "blue")
A: Context = {"n1.1f.1": 1}
B: Context = {"n1.1f.1": 2}


def whole() -> KeyInspection:
    return KeyInspection(
        KEY,
        copies=tuple(copy(name, B, BLUE) for name in owners()),
        readings=(KeyReadResult(owners()[0], 0, 200, 2_300, owners()[:2]),),
    )


def forked() -> KeyInspection:
    first, second, third = owners()
    other = value("n5", 1, "green", QUIET + 40_000)
    fork: Context = {**A, "n5.1f.1": 1}
    missing = KeyCopy(third, 0, error="HTTP unreachable")
    keeper = next(name for name in view_at(QUIET).nodes if name not in owners())
    return KeyInspection(
        KEY,
        copies=(
            copy(first, {**B, "n5.1f.1": 1}, BLUE, other),
            copy(second, fork, RED, other),
            missing,
            copy(keeper, B, BLUE),
        ),
        readings=(
            KeyReadResult(first, 0, 300, 2_300, (first, second)),
            KeyReadResult(first, 3, 503, 1_500_000, (), "2 of 3 replicas answered"),
        ),
    )


def scene(seen: KeyInspection, at: int = DEAD) -> Scene:
    return replace(scene_at(at), inspection=seen)


def text(frame: Frame) -> str:
    return "\n".join(frame.lines())


MOMENTS = {"asked": lambda: KeyInspection(KEY), "whole": whole, "forked": forked}


@pytest.mark.parametrize(("width", "height"), SIZES)
@pytest.mark.parametrize("moment", MOMENTS)
def test_key_screen_matches_golden_file(moment: str, width: int, height: int) -> None:
    assert_golden_body(
        f"key-{moment}-{width}x{height}", paint(scene(MOMENTS[moment]()), width, height)
    )


@pytest.mark.slow
@given(st.integers(1, 220), st.integers(1, 70), st.sampled_from(sorted(MOMENTS)))
def test_frame_has_the_requested_size(width: int, height: int, moment: str) -> None:
    frame = paint(scene(MOMENTS[moment]()), width, height)
    assert [len(row) for row in frame.chars] == [width] * height
    assert_known_roles(frame)


# --- comparison of replicas ---------------------------------------------------------------------


def test_vectors_and_values_are_short() -> None:
    assert format_context({"n1.1f.1": 2, "n1.20.1": 1, "n5.1f.3": 4}) == "n1:2 n1(2nd):1 n5:4"
    assert value_text(BLUE) == '"blue"'
    assert value_text(replace(BLUE, value="/wA=", size=2)) == "2 bytes"
    assert value_text(replace(BLUE, kind="deleted")) == "deleted"
    assert value_text(replace(BLUE, kind="counter", value="7")) == "counter 7"
    room = RoomRecordJson("quiz", 4, "n3", 120, failed=False)
    assert value_text(replace(BLUE, kind="room", room=room)) == "quiz, token 4 of n3, 120 B"


def stored(value: bytes) -> SiblingJson:
    """Return a value as a node reports it, which shortens a long value."""
    sibling = Sibling("n1.1.1", 1, value, "text/plain", 0)
    versions = Versions({"n1.1.1": 1}, (sibling,))
    return replica_to_json(NodeId("n1"), True, versions).siblings[0]


@pytest.mark.parametrize("padding", range(4))
@pytest.mark.parametrize("word", ["購物車", "корзина", "🛒", "टोकरी", "سبد"])
def test_text_stays_text_wherever_it_is_cut(word: str, padding: int) -> None:
    whole = "x" * padding + word * 100
    shown = value_text(stored(whole.encode()), quote="")
    assert len(shown) > 50
    assert shown.endswith("…")
    assert whole.startswith(shown[:-1])
    assert whole.startswith(format_key(whole.encode())[:-1])


@pytest.mark.parametrize(
    ("value", "expected"),
    [
        ("買い物\u3000かご".encode(), "買い物 かご"),
        ("می\u200cخرم".encode(), "میخرم"),
        (b"two\nlines", r"two\nlines"),
        ("a\u202eb".encode(), r"a\u202eb"),
        (b"\x1b[2J", "4 bytes"),
        ("車".encode()[:2], "2 bytes"),
        (b"\xff" * 300, "300 bytes"),
    ],
)
def test_only_binary_values_are_shown_as_a_size(value: bytes, expected: str) -> None:
    assert value_text(stored(value), quote="") == expected


def test_room_key_is_labelled_with_its_room() -> None:
    seen = KeyInspection("room/room-7", copies=(copy(owners()[0], {}),))
    assert "the record of room room-7" in text(paint(scene(seen), 120, 36))


# --- sources that can't be queried --------------------------------------------------------------


def test_key_location_is_shown_when_replicas_cannot_be_queried() -> None:
    why = query_unavailable_reason(is_connected=True, shows_present=False, simulated=False)
    shown = text(paint(scene(KeyInspection(KEY, why_not=why)), 120, 36))
    assert "only live" in shown
    assert all(name in shown for name in owners())
    assert "simulated" in query_unavailable_reason(
        is_connected=True, shows_present=True, simulated=True
    )
    assert "No node is reachable" in query_unavailable_reason(
        is_connected=False, shows_present=True, simulated=False
    )
    assert not query_unavailable_reason(is_connected=True, shows_present=True, simulated=False)


def test_key_screen_paints_before_a_ring_is_known() -> None:
    shown = paint(Scene(ClusterView(), START, inspection=KeyInspection(KEY)), 120, 36)
    assert "Querying the nodes" in text(shown)


def cards(frame: Frame) -> dict[str, str]:
    """Return the text of each node's card, and of the row below it."""
    return {
        hit.target: " ".join(
            word for row in frame.chars[hit.y : hit.y + hit.height + 1]
            for word in "".join(row[hit.x : hit.x + hit.width]).split()
        )
        for hit in sorted(frame.hits)
        if isinstance(hit.target, str) and hit.y == 3
    }  # fmt: skip


def test_an_owner_that_is_dead_is_shown_dead() -> None:
    shown = cards(paint(scene(whole()), 120, 36))
    assert [name for name, card in shown.items() if "✕" in card] == [N4]
    assert {name for name, card in shown.items() if "blue" in card} == set(owners())


@pytest.mark.slow
@pytest.mark.parametrize("size", SIZES)
def test_cards_show_the_values_and_versions_on_the_disks(size: tuple[int, int]) -> None:
    cluster = SimulatedCluster().run(6, "split n4,n5", 8)
    key, world = cluster.view.followed.key.encode(), cluster.session.simulation.world
    without_fork = replace(cluster.scene, inspection=KeyInspection(typing=""))
    shown = cards(paint(without_fork, *size))
    values = set()
    for name, host in world.hosts.items():
        if record := host.disk.record(partition_of(key, world.config.ring.partitions), key):
            (sibling,) = record.versions.siblings
            values.add(sibling.value)
            assert sibling.value.decode() in shown[name]
            assert shown[name].endswith(format_context(record.versions.context))
    assert len(values) == 2


def test_one_sentence_explains_a_version_vector() -> None:
    shown = text(paint(scene(forked()), 120, 36))
    assert (
        "n1:2 n5:1 means that the value includes 2 writes coordinated by n1 and 1 by n5." in shown
    )


# --- the key prompt -----------------------------------------------------------------------------


def test_key_prompt_supports_typing_and_editing() -> None:
    inspector = KeyInspector(lambda: None)
    inspector.open_prompt()
    keys = (("r", "r"), ("colon", ":"), ("x", "x"), ("backspace", None), ("up", None), ("7", "7"))
    for key, character in keys:
        assert inspector.handle_key(key, character)
        assert inspector.is_prompt_open
    assert inspector.handle_key("enter", None)
    assert (inspector.is_prompt_open, inspector.seen.key) == (False, "r:7")
    inspector.open_prompt()
    assert inspector.handle_key("escape", None), "the key that was looked at before still is"


@pytest.mark.slow
def test_recent_keys_are_offered_and_selected_with_arrows() -> None:
    seen, now = real_view()
    scene_of = Scene(seen, now, faults="all")
    inspector = KeyInspector(lambda: None)
    inspector.update_polling(scene_of, tab_open=False)
    inspector.open_prompt()
    first, *others = inspector.seen.offered
    assert first == "room:7/a1"
    assert inspector.handle_key("down", None)
    shown = text(paint(replace(scene_of, inspection=inspector.seen), 80, 24))
    assert f"◆ {first}" in shown
    assert inspector.handle_key("up", None)
    assert inspector.seen.typing == [first, *others][-1]
    assert inspector.handle_key("down", None)
    assert inspector.handle_key("enter", None)
    assert inspector.seen.key == first


def test_tab_lists_recent_keys_but_shows_none_that_the_user_did_not_choose() -> None:
    live = Scene(*real_view(), live=False)
    inspector = KeyInspector(lambda: None)
    inspector.update_polling(live, tab_open=True)
    assert inspector.seen.key == ""
    assert "room:7/a1" in inspector.seen.offered
    assert not inspector.is_prompt_open


@pytest.mark.parametrize(("typing", "rows"), [(None, 5), ("", 12)])
def test_other_keys_take_few_rows_until_the_prompt_opens(typing: str | None, rows: int) -> None:
    offered = (KEY, *(f"quiz/answer{number}" for number in range(11)))
    frame = paint(scene(replace(forked(), offered=offered, typing=typing)), 120, 36)
    listed = [hit for hit in frame.hits if str(hit.target).startswith(KEY_TARGET)]
    assert len({hit.y for hit in listed}) == rows


def test_the_explanation_of_the_version_vector_is_whole_or_absent() -> None:
    texts = [text(paint(scene(whole()), 40, height)) for height in range(8, 24)]
    shown = [("The version vector" in each, "by n1." in each) for each in texts]
    assert {*shown} == {(False, False), (True, True)}


@pytest.mark.slow
def test_the_last_operation_disappears_after_a_later_write() -> None:
    cluster, n1 = SimulatedCluster(3), NodeId("n1")
    key = cluster.view.followed.key
    operation = KeyOperation("put", key, "meow", n1, at=cluster.now, outcome="ok")

    def is_shown_after_write(number: int, value: bytes) -> bool:
        cluster.send(ManualRequest(number, KeyRequest("put", key, value.decode(), n1)))
        cluster.advance(SECOND // 5)
        scene = replace(cluster.scene, own_requests=OwnRequests(latest=operation))
        return "Your last operation" in "".join(paint(scene, 120, 36).lines())

    assert is_shown_after_write(1, b"meow")
    assert not is_shown_after_write(2, b"purr")
