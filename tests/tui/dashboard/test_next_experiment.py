"""Follows the demo's suggestions with the keys that the screen names."""

from __future__ import annotations

import re

import pytest
from msgspec.structs import replace

from tests.tui.dashboard.simulated_user import SimulatedUser, simulated_user
from tui.offers.experiments import next_experiment

pytestmark = [pytest.mark.slow, pytest.mark.wording]

SUGGESTION = re.compile(r"Next, press  (\S)  (?:and  (Enter) )?")


async def follow_suggestion(user: SimulatedUser) -> None:
    for _ in range(12):
        if match := SUGGESTION.search(user.screen()):
            await user.press(*(key.lower() for key in match.groups() if key), seconds=4)
            return
        await user.wait(1)
    raise AssertionError(user.screen())


async def test_the_suggestions_lead_from_a_kill_to_compare() -> None:
    async with simulated_user() as user:
        assert not SUGGESTION.search(user.screen())
        await user.inject("kill n4", "start n4")
        for remedy in ("u", "p"):
            await follow_suggestion(user)
            assert next_experiment(user.app.displayed_scene()) is None
            await user.press(remedy)
        await follow_suggestion(user)
        assert user.recorded[2:] == ["split n1 n2", "reconnect", "pause n1", "pause n1", "add"]
        await follow_suggestion(user)
        assert user.app.compare.state.playing or user.app.compare.state.found
        await user.app.compare.stop()


async def test_the_suggestions_skip_what_the_user_has_done() -> None:
    async with simulated_user() as user:
        await user.inject("add")
        user.screen()
        # The drain replaces the view's record of the join.
        await user.inject("drain n6", "pause n2", "resume n2", "split n1,n2", "heal")
        await follow_suggestion(user)
        assert user.recorded[-1] == "kill n1"
        await user.press("s", seconds=8)
        scene = user.app.displayed_scene()
        assert next_experiment(scene).name == "compare"
        assert next_experiment(replace(scene, source="slide 8")) is None


async def test_the_suggestions_continue_after_a_rebuild() -> None:
    async with simulated_user() as user:
        await user.inject("kill n4", seconds=20)
        await follow_suggestion(user)
        await follow_suggestion(user)
        assert user.recorded == ["kill n4", "start n4", "split n1 n2"]


async def test_enter_in_the_menu_splits_only_where_that_is_suggested() -> None:
    async with simulated_user() as user:
        await user.inject("kill n4", "start n4", seconds=6)
        await user.pilot.press("2", "o")
        assert user.app.action_menu.highlighted == "write"


async def test_the_outcome_has_only_an_audit_that_followed_the_recovery() -> None:
    async with simulated_user() as user:
        players = user.source.session.simulation.players
        await user.wait(9)
        await user.inject("kill n4", seconds=2)
        await user.inject("start n4", seconds=6)
        assert players.audits == 1
        assert re.search(r"Recovery.*recovered(?!.*lost)", user.screen())
        await user.wait(2)
        assert players.audits == 2
        assert re.search(rf"Recovery.*recovered.* 0 of {players.audited} .*lost", user.screen())
