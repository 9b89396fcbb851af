"""Tests that the user can read and write keys from the dashboard, and that a read-only dashboard
rejects writes.
"""

from __future__ import annotations

import asyncio
import socket

import pytest
from msgspec.structs import replace
from textual.events import Paste

from cluster.observe.view.key_inspection import KeyCopy, KeyReadResult
from cluster.observe.view.key_operation import KeyOperation, KeyOutcome
from cluster.observe.view.model import ClusterView
from cluster.observe.wording.key_operations import describe_operation, timeline_label
from cluster.protocol.store.ring import partition_of
from cluster.util.printable import format_stored_value
from cluster.values.key_requests import KeyRequest
from cluster.values.members import NodeId
from cluster.values.replicas import ReplicaJson
from tests.tui.dashboard.simulated_user import simulated_user
from tests.tui.headless import FakeHands, dashboard, letters, see, see_cluster, see_notice, shown
from tests.tui.story import DEAD, N4, QUIET, scene_at, view_at
from tui.dashboard.actions import SHOWING_PAST
from tui.dashboard.app import MasterlessApp
from tui.dashboard.command_line import EMPTY_KEY, EMPTY_VALUE, TOO_LONG
from tui.dashboard.feed import KEY_MARK
from tui.dashboard.key_tab import key_inspector
from tui.dashboard.key_tab.key_operations import READ_ONLY, KeyOperationRunner, choose_coordinator
from tui.dashboard.options import DashboardOptions
from tui.line_editor import LINE_MAX
from tui.web.dashboard_page import RelayedApp, ViewerOperation, ViewerRelay, encode_message
from tui.web.viewer import ViewerSource

N1 = NodeId("n1")
PUT = KeyOperation("put", "cat", "meow", N1)


class RecordingStore:
    def __init__(self) -> None:
        self.requests: list[KeyOperation] = []

    async def perform(self, operation: KeyOperation, view: ClusterView) -> KeyOperation:
        self.requests.append(operation)
        return replace(operation, outcome="ok", replicas=tuple(view.nodes)[:2])


def writable(store: RecordingStore | None) -> MasterlessApp:
    return dashboard(hands=FakeHands(), options=DashboardOptions(screen="events", store=store))


@pytest.mark.slow
async def test_prompt_writes_through_the_selected_node_and_follows_the_key() -> None:
    store = RecordingStore()
    app = writable(store)
    async with app.run_test(size=(120, 36)) as pilot:
        await see_cluster(pilot)
        await pilot.press("down", "down", "w", *letters("k 猫"), "enter", *letters('"q"'), "enter")
        await see(pilot, lambda: bool(store.requests) and not app.keys.operations.busy)
        assert store.requests == [KeyOperation("put", "k 猫", '"q"', NodeId("n2"), at=QUIET)]
        scene = app.displayed_scene()
        assert scene.followed_key == "k 猫"
        assert scene.own_requests.latest is not None
        assert scene.notice == describe_operation(scene.own_requests.latest)
        marks = [mark for mark in app.feed.playback.timeline.marks if mark.kind == KEY_MARK]
        assert [(mark.t, mark.label) for mark in marks] == [
            (QUIET, timeline_label(scene.own_requests.latest))
        ]


@pytest.mark.slow
async def test_nothing_is_written_while_the_display_shows_the_past() -> None:
    store = RecordingStore()
    app = writable(store)
    async with app.run_test(size=(120, 36)) as pilot:
        await see_cluster(pilot)
        await pilot.press("space")
        app.keys.submit_request(KeyRequest("put", "cat", "meow"))
        assert (app.displayed_scene().notice, app.keys.operations.latest) == (SHOWING_PAST, None)


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize(
    ("typed", "remaining", "key", "value"),
    [((), 2, "cat", "v1"), (("x", "enter"), 1, "x", "v1"), (("x", "enter", "C"), 1, "x", "C")],
)
async def test_enter_performs_the_write_that_the_prompt_shows(
    typed: tuple[str, ...], remaining: int, key: str, value: str
) -> None:
    async with simulated_user() as user:
        await user.press("w", *typed, seconds=0)
        assert f"Write {key} = {value}" in user.screen()
        await user.press(*["enter"] * remaining, seconds=1)
        written = user.app.keys.operations.latest
        assert (written.key, written.value) == (key, value)


@pytest.mark.slow
async def test_prompt_suggests_no_write_to_a_users_own_cluster() -> None:
    app = writable(RecordingStore())
    async with app.run_test(size=(120, 36)) as pilot:
        await see_cluster(pilot)
        await pilot.press("w", "x", "enter")
        app.paint(app.feed.live_time())
        assert "Value of x:" in shown(app)
        assert "Write x =" not in shown(app)


@pytest.mark.slow
async def test_invalid_input_sends_nothing() -> None:
    store = RecordingStore()
    app = writable(store)
    async with app.run_test(size=(120, 36)) as pilot:
        await see_cluster(pilot)
        for keys, notice in (((), EMPTY_KEY), (("a", "enter"), EMPTY_VALUE)):
            await pilot.press("w", *keys, "enter")
            assert app.displayed_scene().notice == notice
        commands = [("colon", text) for text in ("put a ", "put ", 'get "', "room ", "mark ")]
        for opener, text in (*commands, ("w", "")):
            app.state.show_notice("")
            await pilot.press(opener)
            app.on_paste(Paste(text + "x" * (LINE_MAX + 1)))
            await pilot.press("enter")
            assert app.displayed_scene().notice == TOO_LONG
        app.keys.submit_request(KeyRequest("put", "quiz/answer1", "x"))
        app.keys.submit_request(KeyRequest("put", "a", "\x1b[2J"))
        assert (app.keys.operations.latest, app.keys.followed_key) == (None, "")
    assert store.requests == []


@pytest.mark.slow
async def test_read_only_dashboard_refuses_to_write_and_only_looks_a_key_up() -> None:
    app = writable(None)
    async with app.run_test(size=(120, 36)) as pilot:
        await see_cluster(pilot)
        await pilot.press("w")
        await see_notice(pilot, READ_ONLY)
        app.command_line.run_command("put cat meow")
        assert (app.command_line.input_line, app.keys.followed_key) == (None, "")
        app.command_line.run_command("get cat")
        assert (app.state.selection.screen, app.keys.followed_key) == ("key", "cat")
        assert (app.displayed_scene().can("write"), app.keys.operations.latest) == (False, None)


@pytest.mark.parametrize("may_write", [False, True])
async def test_keys_tab_makes_quorum_reads_only_if_it_may_write(
    monkeypatch: pytest.MonkeyPatch, may_write: bool
) -> None:
    quorums: list[int] = []
    round_ended = asyncio.Event()

    async def copy_of(name: NodeId, _address: str, _key: str) -> KeyCopy:
        return KeyCopy(name, 1, ReplicaJson(name, True, {}, ()))

    async def read(name: NodeId, _address: str, _key: str, r: int) -> KeyReadResult:
        quorums.append(r)
        return KeyReadResult(name, r, 404, 1)

    monkeypatch.setattr(key_inspector, "read_replica", copy_of)
    monkeypatch.setattr(key_inspector, "_quorum_read", read)
    changes: list[None] = []

    def changed() -> None:
        changes.append(None)
        # This callback runs three times: when the key is selected, when its replicas have been
        # read, and when the polling round ends.
        if len(changes) == 3:
            round_ended.set()

    inspector = key_inspector.KeyInspector(changed)
    inspector.show_key("cat")
    inspector.update_polling(
        replace(scene_at(QUIET), capabilities=frozenset({"write"}) if may_write else frozenset()),
        tab_open=True,
    )
    await round_ended.wait()
    await inspector.stop()
    assert inspector.seen.copies
    assert bool(quorums) == may_write


@pytest.mark.slow
async def test_keys_tab_leaves_the_shortcuts_alone_and_slash_finds_a_key() -> None:
    app = writable(None)
    async with app.run_test(size=(80, 24)) as pilot:
        await see_cluster(pilot)
        await pilot.press("9", "2")
        assert app.state.selection.screen == "ring"
        await pilot.press("slash", *letters("cat"), "enter", "right")
        assert (app.keys.followed_key, app.state.selection.filter) == ("cat", "")
        partition = app.state.selection.partition
        await pilot.press("left")
        assert partition is not None
        assert app.state.selection.partition == (partition - 1) % 64
        await pilot.press("escape")
        assert app.state.selection.partition is None


@pytest.mark.slow
async def test_lookup_and_first_arrow_select_the_partition_of_the_key() -> None:
    app = writable(None)
    async with app.run_test(size=(80, 24)) as pilot:
        await see_cluster(pilot)
        app.keys.track_key("dog")
        await pilot.press("2")
        assert app.state.selection.partition is None
        await pilot.press("slash", *letters("cat"), "enter")
        assert app.state.selection.partition == partition_of(b"cat", 64)
        await pilot.press("escape", "right")
        assert app.state.selection.partition == partition_of(b"cat", 64)


def test_request_avoids_a_selected_node_that_is_down() -> None:
    view = view_at(DEAD)
    assert choose_coordinator(view, DEAD, "cat", N1) == N1
    assert choose_coordinator(view, DEAD, "cat", N4) in view.nodes.keys() - {N4}
    assert choose_coordinator(ClusterView(), DEAD, "cat", None) is None


@pytest.mark.slow
async def test_write_avoids_the_node_that_the_user_has_just_paused() -> None:
    async with simulated_user() as user:
        await user.press(*":put cart A", "enter", seconds=1)
        await user.press("down", "p", seconds=1)
        paused = user.app.state.selection.selected
        await user.press(*":put cart C", "enter", seconds=2)
        await see(
            user.pilot, lambda: user.app.displayed_scene().own_requests.latest.outcome == "ok"
        )
        assert paused not in user.app.displayed_scene().own_requests.latest.replicas
        await user.press(*f":put cart D via {paused}", "enter", seconds=0)
        assert user.app.displayed_scene().own_requests.latest.node == paused


@pytest.mark.parametrize(("has_token", "has_store"), [(True, True), (True, False), (False, True)])
async def test_browser_viewer_writes_only_with_the_token_to_a_writable_dashboard(
    has_token: bool, has_store: bool
) -> None:
    store = RecordingStore()
    app, relay = writable(store if has_store else None), ViewerRelay()
    app.feed.view = view_at(QUIET)
    relay.attach(RelayedApp(app))
    ours, theirs = socket.socketpair()
    for end in (ours, theirs):
        end.setblocking(False)
    relay.accept_viewer(theirs, can_inject_faults=has_token)
    if has_token:
        source, opened, allowed = (
            ViewerSource(ours, can_inject_faults=True),
            asyncio.Event(),
            asyncio.Event(),
        )
        source.on_again, source.on_writable = lambda _view: opened.set(), allowed.set
        running = asyncio.create_task(source.run(lambda _fact: None))
        await opened.wait()
        assert allowed.is_set() == has_store
        assert (await source.perform(PUT, app.feed.view)).outcome == (
            "ok" if has_store else "failed"
        )
        await relay.stop()
        await running
    else:
        reader, writer = await asyncio.open_unix_connection(sock=ours)
        writer.write(encode_message(ViewerOperation(1, PUT)))
        await reader.read()
        writer.close()
        await relay.stop()
    assert len(store.requests) == (has_token and has_store)


async def test_server_side_check_rejects_oversized_input() -> None:
    store = RecordingStore()
    oversized = replace(PUT, value="x" * (LINE_MAX + 1))
    result = await KeyOperationRunner(store, lambda _: None, lambda: 0).perform(
        oversized, ClusterView()
    )
    assert (result.outcome, store.requests) == ("failed", [])


def test_stored_values_are_shown_without_control_characters() -> None:
    assert format_stored_value("é\n\x1b".encode() + b"\xff") == r"é\n\x1b\xff"


@pytest.mark.parametrize(
    ("outcome", "notice", "label"),
    [
        ("ok", 'Wrote cat = "meow" via n1, acknowledged by n1 and n4.', "put cat"),
        ("failed", "Write of cat via n1 failed: no quorum", "put cat failed"),
        ("unknown", "Outcome unknown: the write of cat via n1 might", "put cat: outcome unknown"),
    ],
)
def test_wording_of_results(outcome: KeyOutcome, notice: str, label: str) -> None:
    operation = replace(PUT, outcome=outcome, replicas=(N1, N4), detail="no quorum")
    assert describe_operation(operation).startswith(notice)
    assert timeline_label(operation) == label
