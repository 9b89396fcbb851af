"""Tests of the keyboard shortcuts, commands and screen of the dashboard's step mode, in which the
user delivers or drops each simulated message.
"""

from __future__ import annotations

import re
from contextlib import asynccontextmanager
from typing import get_args

import pytest
from msgspec.structs import replace

from cluster.config import ArchitectureName
from cluster.observe.fold.fold import fold
from cluster.observe.view.model import ClusterView
from cluster.sim.interactive.commands import Setup
from cluster.sim.interactive.links import MAY_DIFFER, parse_link, replay_notice_text
from tests.cluster.sim.stepping.support import play, stepping
from tests.tui.dashboard.test_app import see, see_text, shown
from tui.actions.commands import InvalidCommandError, completions, parse_command
from tui.app import attach_simulation
from tui.dashboard.actions import FaultInjector
from tui.dashboard.app import MasterlessApp
from tui.dashboard.feed import FactSink, FactSource
from tui.dashboard.options import DashboardOptions
from tui.dashboard.simulated_source import SimSource
from tui.scene import Scene
from tui.step_mode import StepModeView
from tui.tabs.registry import paint_screen


def test_commands_are_offered_only_in_a_simulation() -> None:
    view = ClusterView()
    assert completions("dro", view, can_inject_faults=True) == ()
    assert completions("dro", view, can_inject_faults=True, can_step=True) == ("drop",)
    assert completions("drop * * wr", view, can_inject_faults=True) == ("drop * * write",)
    with pytest.raises(InvalidCommandError, match="FROM TO KIND"):
        parse_command("drop n1", view)


@pytest.mark.slow
@pytest.mark.parametrize("architecture", get_args(ArchitectureName))
def test_small_screen_shows_the_choices_the_replicas_and_the_whole_sentence(
    architecture: ArchitectureName,
) -> None:
    simulation = stepping(architecture)
    scene = Scene(fold(ClusterView(), simulation.take_facts()), simulation.world.now)
    for line in ("put n2 cat new", "deliver", "deliver", "drop * * *", "kill n1"):
        state = play(simulation, line)
        scene = replace(scene, stepping=StepModeView(state))
        lines = paint_screen("messages", scene, 80, 24).lines()
        text = " ".join(" ".join(line.strip("│").split()) for line in lines)
        assert state.sentence in text
        assert all(f"{m.sender} → {m.receiver}" in text for m in state.messages)
        assert all(f"│ {replica.node} " in "\n".join(lines) for replica in state.replicas)
        wide = "\n".join(paint_screen("messages", scene, 120, 36).lines())
        assert state.forecast in wide
        leaders = {"master", "coordinator"} & set(state.roles.values())
        assert all(role in wide and role in text for role in leaders)
        phone = "\n".join(paint_screen("messages", scene, 64, 52).lines())
        for title in ("Sequence", "In flight", "Replicas"):
            assert re.search(f"(?m)^╭ {title}[^╭]{{40,}}?╮$", phone), title
        for size in ((40, 12), (100, 12), (40, 30), (60, 18), (60, 20), (120, 36), (200, 60)):
            lines = paint_screen("messages", scene, *size).lines()
            assert "STEP" in lines[1]
            if size == (60, 18):
                assert all(row[0] in "╭│╰" for row in lines[2:-1])
            for first in state.messages[:1]:
                assert any(f"▸{first.sender} → {first.receiver}" in row for row in lines), size


@pytest.mark.slow
@pytest.mark.long
async def test_keys_step_through_a_write_and_undo_a_kill_on_every_tab() -> None:
    source = SimSource(Setup(1, 3, rooms=0, answers_per_s=0), 20.0)

    async def begin(_take: FactSink) -> tuple[FactSource, FaultInjector]:
        return source, source

    options = DashboardOptions(title="sim", store=source, steps=source)
    app = MasterlessApp(begin, options, now=lambda view: max(source.now, view.at), clockwork=source, environ={})  # fmt: skip
    source.on_step = app.steps.sync_with_simulator
    try:
        async with app.run_test(size=(80, 24)) as pilot:
            await see(pilot, lambda: app.feed.view.load is not None)
            await pilot.press("d")
            await see_text(pilot, "STEP 0")
            app.command_line.run_command("put cat new")
            await see_text(pilot, "STEP 1")
            await pilot.press("enter", "x")
            await see_text(pilot, "You dropped the write")
            await pilot.press("backspace", "h")
            await see_text(pilot, "You held the write")
            assert "STEP 3" in shown(app)
            view, now = app.feed.view, source.now
            app.command_line.run_command("kill n2")
            await see(pilot, lambda: app.feed.view.nodes["n2"].process == "gone")
            await pilot.press("backspace")
            await see(pilot, lambda: app.feed.view is view)
            assert source.now == now
            line = app.displayed_scene().timeline
            assert line is not None
            assert line.begin >= view.at
            await pilot.press("space")
            await see(pilot, lambda: app.steps.view is None and source.now > now)
    finally:
        await source.stop()


@asynccontextmanager
async def opened(fragment: str):
    """Open the simulation that a URL fragment describes, and yield the dashboard and the Textual
    `Pilot` that controls it.
    """
    link = parse_link(f"#rooms=0&answers_per_s=0&{fragment}")
    source = SimSource(link.setup, link=link)

    async def begin(_take: FactSink) -> tuple[FactSource, FaultInjector]:
        return source, source

    options = DashboardOptions(
        title="sim", greeting=replay_notice_text(link, ""), store=source, steps=source
    )
    app = MasterlessApp(begin, options, now=lambda view: max(source.now, view.at), clockwork=source, environ={})  # fmt: skip
    attach_simulation(app, source)
    try:
        async with app.run_test(size=(80, 24)) as pilot:
            await see(pilot, lambda: source.now >= link.shown_from and not source.rewinding_to)
            yield app, pilot
    finally:
        await source.stop()


@pytest.mark.slow
@pytest.mark.long
async def test_step_calls_a_read_stale_only_if_the_write_was_acknowledged_before_it() -> None:
    steps = (
        "step", "put n3 cat new w=1", "deliver", "deliver n3 client reply",
        "get n1 cat r=1", "deliver client n1 request", "deliver n1 client reply",
    )  # fmt: skip
    link = "nodes=3&at=6&do=5+put+n3+cat+old" + "".join(f"&do=6+{step}" for step in steps)
    async with opened(link) as (app, pilot):

        async def is_stale_after(step: int, *commands: str) -> bool:
            for command in commands:
                before = app.steps.view
                app.command_line.run_command(command)
                await see(pilot, lambda before=before: app.steps.view != before)
            await see_text(pilot, f"STEP {step}")
            return "Stale read" in shown(app)

        assert await is_stale_after(6)
        assert app.keys.operations.finished[-1].missed.cause == "small-quorums"
        assert not await is_stale_after(5, "back")
        assert await is_stale_after(6, steps[-1])
        assert not await is_stale_after(2, *["back"] * 4)
        app.command_line.run_command("quorum r=1 w=1")
        await pilot.press("right")
        await see(pilot, lambda: app.state.selection.selected == "n1")
        assert not await is_stale_after(6, "get cat", steps[-2], steps[3], steps[-1])
        assert [each.values for each in app.keys.operations.finished] == [(), (), ("old",)]


@pytest.mark.slow
@pytest.mark.long
async def test_read_misses_the_write_of_a_link_whose_only_replica_left_the_ring() -> None:
    # The partition keeps other replicas. If it lost all of them, the read would fail with 503.
    link = "do=4.5+split+n4&do=5+put+n4+cat+b+w=1&do=8+kill+n4&at=24"
    async with opened(link) as (app, pilot):
        app.command_line.run_command("get cat")
        await see(pilot, lambda: len(app.keys.operations.finished) == 2)
        assert app.keys.operations.finished[-1].missed.cause == "left-ring"


@pytest.mark.slow
@pytest.mark.long
async def test_skipped_action_waits_for_the_version_warning(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr("tui.dashboard.state.NOTICE_US", 10**9)
    async with opened("do=5+kill+n9&do=5+step&sim=abc") as (app, pilot):
        assert app.state.notice == MAY_DIFFER
        app.state.show_notice("")
        await see(pilot, lambda: "n9" in app.state.notice)
