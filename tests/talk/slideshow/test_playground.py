"""Tests of `:reset` and of the hold on a dead node's removal, on a Q & A slide."""

from __future__ import annotations

import pytest

from cluster.observe.state.holds import held_timers
from cluster.observe.state.masters import architecture_of
from talk.slideshow.removal_hold import HOLDING, NOTHING_HELD
from tests.talk.slideshow.keyboard import Stage, open_deck
from tui.dashboard.reset import NO_RESET, ClusterShape

DECK = """\
Break it
===
```cue
start nodes=4 answers=1 partitions=8 profile=demo fresh
on enter
write answer B n4
```
<!-- end_slide -->
Watch it
===
```live
nodes
```
```cue
start nodes=4 answers=1 partitions=8 profile=demo fresh
```
"""
REMOVED_WITHIN_S = 12


async def pass_seconds(stage: Stage, seconds: int) -> None:
    for _ in range(2 * seconds):
        await stage.wait(500)


def ring_of(stage: Stage) -> set[str]:
    return set(stage.talk.view.nodes["n1"].ring.members)


@pytest.mark.slow
async def test_command_that_is_typed_during_a_reset_reaches_the_new_dashboard(monkeypatch) -> None:
    async with open_deck(DECK) as stage:
        await stage.press("D")
        with monkeypatch.context() as starting:
            starting.setattr(stage.app, "_update_dashboard", lambda: None)
            await stage.press(":", *"reset 5", "enter", ":", *"kill n3", "enter")
            assert stage.app.dashboard is None
        await pass_seconds(stage, 4)
        assert stage.app.dashboard is not None
        assert set(stage.running) == {"n1", "n2", "n4", "n5"}


@pytest.mark.slow
async def test_reset_reopens_the_dashboard_on_the_chosen_cluster_with_the_same_theme() -> None:
    async with open_deck(DECK) as stage:
        await stage.press("D")
        await stage.press(":", *"theme light", "enter", ":", *"reset majority 3", "enter")
        await pass_seconds(stage, 2)
        state, view = stage.app.dashboard.state, stage.app.dashboard.displayed_scene().view
        assert (architecture_of(view), set(view.nodes)) == ("majority", {"n1", "n2", "n3"})
        assert state.notice == ClusterShape("majority", 3).greeting
        assert state.appearance.palette == "light"
        assert view.followed.was_stored, "the cue's write must not need the missing n4"
        await stage.command("reset 5")
        await pass_seconds(stage, 1)
        assert (architecture_of(stage.talk.view), len(stage.running)) == ("majority", 5)
        await stage.press("D", "N")
        assert (architecture_of(stage.talk.view), len(stage.running)) == ("masterless", 4)


@pytest.mark.slow
async def test_reset_to_too_many_nodes_keeps_the_cluster() -> None:
    async with open_deck(DECK) as stage:
        await stage.press("D")
        dashboard = stage.app.dashboard
        await stage.command("reset 31")
        assert (stage.app.dashboard, stage.talk.renewed) == (dashboard, 1)
        assert "30" in dashboard.state.notice


@pytest.mark.slow
@pytest.mark.parametrize(("start", "is_rehearsal"), [(1, False), (0, True)])
async def test_reset_is_not_offered_on_another_slide_or_in_a_rehearsal(
    start: int, is_rehearsal: bool
) -> None:
    async with open_deck(DECK, start, is_rehearsal=is_rehearsal) as stage:
        await stage.press("D")
        await stage.command("reset 3")
        assert not stage.app.dashboard.displayed_scene().can("reset")
        assert (stage.app.dashboard.state.notice, stage.talk.renewed) == (NO_RESET, 1)


@pytest.mark.slow
async def test_dead_node_stays_on_the_ring_until_each_release() -> None:
    async with open_deck(DECK) as stage:
        await stage.press("D")
        await stage.command("release")
        assert stage.app.dashboard.state.notice == NOTHING_HELD
        for victim in ("n4", "n3"):
            await stage.command(f"kill {victim}")
            await pass_seconds(stage, 2)
            assert stage.app.dashboard.state.notice == HOLDING
            await stage.press("D")  # The hold doesn't need the dashboard, and outlasts its lease.
            await pass_seconds(stage, 2 * REMOVED_WITHIN_S)
            await stage.press("D", "z")
            assert victim in ring_of(stage)
            assert ":release" in stage.terminal_text
            await stage.command("release")
            await pass_seconds(stage, 3)
            assert victim not in ring_of(stage)


@pytest.mark.slow
async def test_hold_ends_when_the_node_returns() -> None:
    async with open_deck(DECK) as stage:
        await stage.press("D")
        await stage.command("kill n4")
        await pass_seconds(stage, 3)
        assert "removal" in held_timers(stage.talk.view)
        await stage.command("start n4")
        await pass_seconds(stage, 5)
        assert not held_timers(stage.talk.view)


@pytest.mark.slow
async def test_another_slide_removes_a_dead_node_without_a_release() -> None:
    async with open_deck(DECK, 1) as stage:
        await stage.press("D")
        await stage.command("kill n4")
        await pass_seconds(stage, REMOVED_WITHIN_S)
        assert "n4" not in ring_of(stage)
