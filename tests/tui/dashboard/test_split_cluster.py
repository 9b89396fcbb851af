"""Tests of the dashboard's keyboard shortcuts and commands while a simulated cluster has a network
partition.
"""

from __future__ import annotations

from contextlib import asynccontextmanager

import pytest

from cluster.config import SECOND
from cluster.observe.details.key_detail import key_hash_partition_and_owners
from cluster.sim.interactive.commands import Setup
from tests.tui.headless import see, see_text, shown
from tui.dashboard.app import MasterlessApp
from tui.dashboard.options import DashboardOptions
from tui.dashboard.simulated_source import SimSource
from tui.keymap import has_cut_links

pytestmark = pytest.mark.slow


@asynccontextmanager
async def simulated_dashboard():
    """Yield a Textual `Pilot`, and a function that runs a dashboard command and waits for its
    result.
    """
    source = SimSource(Setup(7, 5), 4.0)

    async def begin(_sink):
        return source, source

    options = DashboardOptions(title="sim", store=source)
    app = MasterlessApp(
        begin, options, now=lambda view: max(source.now, view.at), clockwork=source, environ={}
    )
    try:
        async with app.run_test(size=(80, 24)) as pilot:

            async def command(line: str) -> None:
                app.command_line.run_command(line)
                await see(pilot, lambda: not (app.faults.is_injecting or app.keys.operations.busy))

            await see(pilot, lambda: app.feed.view.load is not None)
            yield pilot, command
    finally:
        await source.stop()


@pytest.mark.long
async def test_stale_read_is_called_stale_on_the_overview_and_in_the_diagram() -> None:
    async with simulated_dashboard() as (pilot, command):
        app = pilot.app
        first, *others = key_hash_partition_and_owners("cat", app.feed.view.nodes["n1"].ring)[2]
        await command("put cat old")
        await command(f"split {','.join(others)}")
        split_at = app.feed.view.at
        await see(pilot, lambda: app.feed.view.at > split_at + 5 * SECOND)
        for node, line in ((first, "put cat new"), (others[0], "get cat")):
            while app.state.selection.selected != node:
                await pilot.press("down")
            await command(line)
        read = app.keys.operations.latest
        assert (read.values, read.missed.cause) == (("old",), "sloppy-quorum")
        await see_text(pilot, "Stale read")
        # At this width, the notice omits the cause instead of cutting it, and the panel has it.
        await see_text(pilot, "a fallback counted in a quorum")
        await pilot.press("4")
        await see_text(pilot, "✕ stale")
        assert "✓ quorum" not in shown(app)
        await command("heal")
        healed_at = app.feed.view.at
        await see(pilot, lambda: app.feed.view.at > healed_at + 10 * SECOND)
        await command("get cat")
        assert app.keys.operations.latest.missed is None


async def test_undo_key_heals_while_the_footer_says_so() -> None:
    async with simulated_dashboard() as (pilot, command):
        app = pilot.app
        await command("cut n1 > n2")
        await command("pause n4")
        await see(pilot, lambda: app.feed.view.nodes["n4"].process == "paused")
        (cut,) = [
            fault for fault in app.feed.view.incident_log.cluster.faults if fault.kind == "cut"
        ]
        assert (cut.subject, cut.peers, cut.direction) == ("n1", ("n2",), "out")
        app.state.show_notice("")
        await see_text(pilot, "u heal")
        await pilot.press("u")
        await see(pilot, lambda: not has_cut_links(app.feed.view))
        assert app.feed.view.nodes["n4"].process == "paused"
        await pilot.press("u")
        await see(pilot, lambda: app.feed.view.nodes["n4"].process == "running")
