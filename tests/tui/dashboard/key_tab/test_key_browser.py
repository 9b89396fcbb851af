"""Tests of the list of stored keys on the Keys tab."""

from __future__ import annotations

import asyncio
from collections.abc import Callable

import pytest
from msgspec.structs import replace
from textual.pilot import Pilot

from cluster.client.errors import RequestError
from cluster.client.results import KeyList, ListGap
from cluster.config import SECOND
from cluster.observe.view.key_inspection import KeyCopy
from cluster.observe.view.model import ClusterView
from cluster.protocol.records.versions import has_value
from cluster.sim.interactive.commands import AdvanceTime, ListKeys, Setup
from cluster.sim.interactive.session import WatchSession
from cluster.values.members import NodeId
from tests.tui.dashboard.simulated_user import simulated_user
from tests.tui.headless import dashboard, letters, see, see_text, shown
from tests.tui.story import QUIET, scene_at
from tui.dashboard.app import MasterlessApp
from tui.dashboard.key_tab.key_inspector import KeyInspector
from tui.dashboard.options import DashboardOptions


async def read_no_replicas(_key: str, _nodes: tuple[NodeId, ...]) -> tuple[KeyCopy, ...]:
    return ()


class ScriptedScans:
    """Scans that report some progress, and end when the test supplies their result."""

    def __init__(self) -> None:
        self.results: list[asyncio.Future[KeyList]] = []
        self.options = DashboardOptions(
            screen="key", read_replicas=read_no_replicas, list_keys=self.list_keys
        )

    async def list_keys(
        self, _view: ClusterView, on_progress: Callable[[int, int], None]
    ) -> KeyList:
        self.results.append(asyncio.get_running_loop().create_future())
        on_progress(37, 64)
        return await self.results[-1]


async def go_live(app: MasterlessApp, pilot: Pilot[int]) -> None:
    """Make the dashboard treat its prepared facts as those of a running cluster."""
    await see(pilot, lambda: app.feed.ended)
    app.feed.apply_all_facts()
    app.feed.ended = False
    app.paint(app.feed.live_time())


def stored_in(session: WatchSession) -> list[bytes]:
    """Return the live keys on the simulated disks, except those of rooms."""
    keys: set[bytes] = set()
    for host in session.simulation.world.hosts.values():
        for partition, key in host.disk.partition_key_pairs():
            record = host.disk.record(partition, key)
            if record and has_value(record.versions) and not key.startswith(b"room/"):
                keys.add(key)
    return sorted(keys)


@pytest.mark.slow
async def test_simulation_lists_its_keys_and_enter_opens_the_selected_key() -> None:
    async with simulated_user() as user:
        await go_live(user.app, user.pilot)
        await user.press("9", "l", seconds=0)
        inspector = user.app.keys.inspector
        await see(user.pilot, lambda: bool(inspector.seen.stored and inspector.seen.stored.keys))
        expected = stored_in(user.source.session)
        assert inspector.seen.stored is not None
        assert inspector.seen.stored.keys == tuple(expected)
        assert f" {len(expected)} keys " in user.screen()

        matches = [key.decode() for key in expected if key.startswith(b"quiz/")]
        await user.press(*letters("quiz/"), "down", "down", "up", "enter", seconds=0)
        assert (user.app.keys.followed_key, inspector.seen.stored) == (matches[1], None)
        assert not inspector.is_prompt_open


@pytest.mark.slow
def test_scan_in_slices_does_not_change_the_simulation() -> None:
    digests: list[str] = []
    for lists in (False, True):
        session = WatchSession(Setup(1, 3, rooms=0, answers_per_s=10, partitions=8))
        world = session.simulation.world
        for end in (world.now + 6 * SECOND, world.now + 7 * SECOND):
            while world.now < end:
                session.handle_command(AdvanceTime(end, SECOND))
            disk = world.host("n1").disk
            disk.try_corrupt_record(*disk.partition_key_pairs()[0])
            slices = 0
            while lists:
                status = session.handle_command(ListKeys(begins=not slices, within_us=0)).key_list
                slices += 1
                assert status is not None
                if status.keys is not None:
                    assert (slices > 3, status.gap) == (True, None)
                    break
        digests.append(world.state_digest())
    assert digests[0] == digests[1]


@pytest.mark.slow
async def test_scan_runs_only_on_request_shows_progress_and_can_be_cancelled() -> None:
    scans = ScriptedScans()
    app = dashboard(options=scans.options)
    async with app.run_test(size=(80, 24)) as pilot:
        await go_live(app, pilot)
        await pilot.press("slash", "l", "escape")
        assert scans.results == []
        await pilot.press("l")
        await see_text(pilot, "37 of 64")
        await pilot.press("a", "backspace", "escape")
        await see(pilot, scans.results[0].cancelled)
        assert (len(scans.results), app.keys.inspector.seen.stored) == (1, None)


@pytest.mark.slow
async def test_incomplete_list_gives_its_reason_and_keys_stay_text() -> None:
    scans = ScriptedScans()
    app = dashboard(options=scans.options)
    async with app.run_test(size=(80, 24)) as pilot:
        await go_live(app, pilot)
        await pilot.press("l")
        await see(pilot, lambda: bool(scans.results))
        keys = [b"\x1b[2J", b"[bold]x[/]", *(b"key/%03d" % number for number in range(100))]
        scans.results[0].set_result(KeyList(keys, ListGap("nodes-unread", "THE REASON"), {}))
        await see_text(pilot, "THE REASON")
        assert ("\\x1b[2J" in shown(app), "[bold]x[/]" in shown(app)) == (True, True)
        assert f" {100 - shown(app).count('key/0')} more " in shown(app)
        await pilot.press("enter")
        assert (app.keys.followed_key, app.keys.inspector.is_prompt_open) == ("", True)
        await pilot.press(*["pagedown"] * 11)
        await see_text(pilot, "◆ key/099")


@pytest.mark.slow
async def test_rejected_scan_leaves_the_prompt_as_it_is_without_a_list() -> None:
    scans = ScriptedScans()
    app = dashboard(options=scans.options)
    async with app.run_test(size=(80, 24)) as pilot:
        await go_live(app, pilot)
        await pilot.press("l")
        await see(pilot, lambda: bool(scans.results))
        scans.results[0].set_exception(RequestError("403", "auth", "not allowed", "THE REASON"))
        await see_text(pilot, "THE REASON")
        await pilot.press(*"cart", "enter")
        assert app.keys.followed_key == "cart"


@pytest.mark.parametrize("read_replicas", [None, read_no_replicas], ids=["without", "with token"])
def test_browser_viewer_cannot_list(read_replicas) -> None:
    assert not KeyInspector(lambda: None, read_replicas, is_browser_viewer=True).can_list


def test_recording_and_the_past_cannot_be_listed() -> None:
    inspector = KeyInspector(lambda: None)
    live = replace(scene_at(QUIET), live=True)
    for scene in (live, replace(live, frozen=True), replace(live, is_recorded=True)):
        inspector.update_polling(scene, tab_open=False)
        assert inspector.can_list == (scene is live)


@pytest.mark.slow
async def test_low_terminal_shows_the_keys_of_an_incomplete_list() -> None:
    scans = ScriptedScans()
    app = dashboard(options=scans.options)
    async with app.run_test(size=(40, 12)) as pilot:
        await go_live(app, pilot)
        await pilot.press("l")
        await see(pilot, lambda: bool(scans.results))
        scans.results[0].set_result(KeyList([b"apple"], ListGap("nodes-unread", "n1 " * 20), {}))
        await see_text(pilot, "Incomplete")
        assert "apple" in shown(app)
