"""Tests of fault commands on a cluster that the dashboard started, on an existing cluster that it
connected to, and in read-only views.
"""

from __future__ import annotations

import pytest
from textual._xterm_parser import XTermParser

from tests.tui.headless import (
    FakeHands,
    dashboard,
    letters,
    see,
    see_cluster,
    see_notice,
    see_screen,
    see_text,
    shown,
)
from tests.tui.story import DEAD
from tui.dashboard.actions import CANCELLED, NO_PROCESS, ONLY_CUTS, READ_ONLY_VIEW, SHOWING_PAST
from tui.dashboard.options import DashboardOptions


def ready() -> FakeHands:
    hands = FakeHands()
    hands.go.set()
    return hands


@pytest.mark.slow
async def test_commands_cut_partition_and_heal_links() -> None:
    hands = ready()
    app = dashboard(hands=hands)
    async with app.run_test(size=(80, 24)) as pilot:
        await see_cluster(pilot)
        for line in ("cut n1 n3", "split n1,n2 | n3 n4,n5", "heal", "undo", "slow n2 1s"):
            await pilot.press("colon", *letters(line), "enter")
        await see(pilot, lambda: len(hands.done) == 5)
    assert hands.done[:5] == ["cut n1 n3", "split n1 n2", "heal", "undo", "slow n2 1000ms"]


@pytest.mark.slow
async def test_fault_on_an_attached_cluster_needs_confirmation() -> None:
    hands = ready()
    app = dashboard(
        DEAD, hands=hands, options=DashboardOptions(screen="overview", inspected_cluster=True)
    )
    async with app.run_test(size=(120, 36)) as pilot:
        await see_cluster(pilot)
        assert "k kill" not in shown(app), "its processes are not ours"
        await pilot.press("down", "i")
        await see_notice(pilot, "n1")
        assert app.faults.awaits_confirmation
        await pilot.press("2")
        await see_text(pilot, CANCELLED)
        assert app.state.selection.screen == "overview", "the answer is no key besides"
        await pilot.press("i", "y")
        await see(pilot, lambda: hands.done == ["isolate n1"])
        await pilot.press("u")
        await see(pilot, lambda: hands.done == ["isolate n1", "undo"])
        await pilot.press("colon", *letters("lose 20%"), "enter")
        await see_text(pilot, ONLY_CUTS)
        await pilot.press("colon", *letters("cut n1 n2"), "enter")
        await see_notice(pilot, "n1")
        assert app.faults.awaits_confirmation
        await pilot.press("n")
        await see_text(pilot, CANCELLED)
    assert hands.done[:2] == ["isolate n1", "undo"]
    assert "cut n1 n2" not in hands.done


@pytest.mark.slow
async def test_modifier_key_does_not_answer_a_confirmation() -> None:
    hands = ready()
    app = dashboard(
        DEAD, hands=hands, options=DashboardOptions(screen="overview", inspected_cluster=True)
    )
    # Shift, Ctrl, AltGr, Caps Lock, Shift with Num Lock, and Y, in the kitty keyboard protocol.
    codes = ("57441;2", "57442;5", "57453", "57358;65", "57360;2", "121;2;89")
    async with app.run_test(size=(80, 24)) as pilot:
        await see_cluster(pilot)
        await pilot.press("down", "i")
        for code in codes:
            assert app.faults.awaits_confirmation, f"answered before {code}"
            (key,) = XTermParser().feed(f"\x1b[{code}u")
            app.post_message(key)
            await pilot.pause()
        await see(pilot, lambda: hands.done == ["isolate n1"])


@pytest.mark.slow
async def test_process_faults_on_an_attached_cluster_are_rejected_without_a_prompt() -> None:
    hands = ready()
    app = dashboard(
        DEAD, hands=hands, options=DashboardOptions(screen="overview", inspected_cluster=True)
    )
    async with app.run_test(size=(80, 24)) as pilot:
        await see_cluster(pilot)
        await pilot.press("down")
        for key in ("k", "s", "p", "a"):
            app.state.show_notice("")
            await pilot.press(key)
            await see_text(pilot, NO_PROCESS)  # The whole notice fits in 80 columns.
            assert not app.faults.awaits_confirmation
        await pilot.press("y")
        assert hands.done == []


@pytest.mark.slow
async def test_read_only_view_explains_how_to_enable_faults() -> None:
    app = dashboard(DEAD, options=DashboardOptions(screen="overview"))
    async with app.run_test(size=(120, 36)) as pilot:
        await see_screen(pilot, "overview")
        await pilot.press("colon", *letters("split n1"), "enter")
        await see_text(pilot, READ_ONLY_VIEW)


@pytest.mark.slow
@pytest.mark.parametrize("size", [(80, 24), (120, 36)])
async def test_faults_are_disabled_while_viewing_the_past(size: tuple[int, int]) -> None:
    hands = FakeHands()
    hands.go.set()
    app = dashboard(hands=hands)
    async with app.run_test(size=size) as pilot:
        await see_cluster(pilot)
        await pilot.press("down")
        await see_text(pilot, "k kill")
        await pilot.press("space")
        await see_text(pilot, "FROZEN")
        assert not any(word in shown(app) for word in ("k kill", "i isolate", "u undo", "a add"))
        for keys in ("k", "p", "i", "a", "u"), ("colon", *"heal", "enter"):
            for key in keys:
                app.state.show_notice("")
                await pilot.press(key)
            await see_text(pilot, SHOWING_PAST)
        assert hands.done == []
        await pilot.press("L", "k")
        await see_text(pilot, "kill n1, done")
    assert hands.done[0] == "kill n1"
