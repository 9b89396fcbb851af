"""Tests that a browser viewer without the token sees the values of the followed key only."""

from __future__ import annotations

import pytest
from aiohttp import ClientSession
from msgspec.structs import replace

from cluster.lab.demo import Demo
from cluster.lab.options import DemoOptions
from cluster.observe.view.followed_key import FollowedKey, ObservedCopy
from cluster.runtime.http_api.http_client import HttpApiClient
from cluster.values.members import NodeId
from cluster.values.replicas import ReplicaJson
from tests.tui.story import QUIET, scene_at
from tests.tui.web.served_dashboard import Viewer, served, viewer
from tui.dashboard.key_tab.key_inspector import NOT_SHARED, KeyInspector
from tui.scene import Scene

N1, N2 = NodeId("n1"), NodeId("n2")
RECORD = ReplicaJson(N1, True, {"n1.1.1": 1}, ())


def scene_following(key: str) -> Scene:
    copies = {N1: ObservedCopy(RECORD, QUIET), N2: ObservedCopy(RECORD, QUIET, responds=False)}
    scene = scene_at(QUIET)
    return replace(scene, view=replace(scene.view, followed=FollowedKey(key, copies)), live=True)


def test_viewer_shows_the_key_that_the_operator_follows_without_a_query() -> None:
    inspector = KeyInspector(lambda: None, is_browser_viewer=True)
    for key in ("first", "second"):
        # Without an event loop, starting a query would raise RuntimeError.
        inspector.update_polling(scene_following(key), tab_open=True)
        assert inspector.seen.key == key
        assert {copy.node: copy.held for copy in inspector.seen.copies} == {N1: RECORD, N2: None}


def test_viewer_gets_no_records_of_another_key() -> None:
    inspector = KeyInspector(lambda: None, is_browser_viewer=True)
    inspector.update_polling(scene_following("shared"), tab_open=True)
    inspector.show_key("salary")
    inspector.update_polling(scene_following("shared"), tab_open=True)
    assert (inspector.seen.why_not, inspector.seen.copies) == (NOT_SHARED, ())


@pytest.mark.slow
@pytest.mark.real
async def test_viewer_cannot_read_a_key_of_an_inspected_cluster() -> None:
    demo = Demo(DemoOptions(nodes=1, rooms=0, answers_per_s=1), lambda _fact: None)
    try:
        await demo.start()
        await demo.lab.wait_until_serving()
        address = demo.http_addresses_by_node()[N1]
        async with HttpApiClient(address) as client:
            assert (await client.send("PUT", "/kv/salary", body=b"private-value")).status == 201
        async with (
            served("inspect", address) as pages,
            ClientSession() as session,
            viewer(session, pages, pages.viewing_token) as read_only,
        ):
            await look_up_in_vain(read_only)
    finally:
        await demo.stop()


@pytest.mark.slow
@pytest.mark.real
async def test_lookup_with_the_token_shares_nothing_with_other_viewers() -> None:
    async with (
        served("demo", "--nodes", "1") as pages,
        ClientSession() as session,
        viewer(session, pages) as read_only,
        viewer(session, pages, pages.token) as controlling,
    ):
        await controlling.until("HEALTHY", within=120)
        await controlling.press(":put salary private-value\r:key salary\r")
        await controlling.until("is stored on n1", within=60)
        await controlling.until('"private-value"')
        await read_only.press("9")
        await read_only.until("Value of demo/cart", within=60)
        await read_only.until("is stored on n1")
        await look_up_in_vain(read_only)


async def look_up_in_vain(read_only: Viewer) -> None:
    await read_only.until("HEALTHY", within=120)
    await read_only.press(":get salary\r")
    await read_only.until("Value of salary", within=60)
    await read_only.until(NOT_SHARED)
    assert "private-value" not in read_only.screen()
