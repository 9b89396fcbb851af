"""Tests of `:reset`, which replaces the dashboard's cluster."""

from __future__ import annotations

from unittest.mock import Mock

import pytest
from msgspec.structs import replace
from textual.events import Key

import masterless
from cluster.observe.view.model import ClusterView
from tests.tui.headless import FakeHands, dashboard, see, see_cluster
from tui.actions.commands import InvalidCommandError, ResetCluster, completions, parse_command
from tui.dashboard.app import MasterlessApp
from tui.dashboard.reset import NO_RESET, ClusterShape, NextCluster, ResetOffer
from tui.draw.themes import AppearanceOptions

LIGHT = AppearanceOptions("light", "ascii", motion=False)


@pytest.mark.parametrize(
    ("line", "expected"),
    [
        ("reset", ResetCluster()),
        ("reset 7", ResetCluster(None, 7)),
        ("reset Majority", ResetCluster("majority")),
        ("reset 3  f", ResetCluster("failover", 3)),
    ],
)
def test_design_and_size_are_optional_and_in_any_order(line, expected):
    assert parse_command(line, ClusterView()) == expected


@pytest.mark.parametrize(
    "line", ["rese", "reset ma", "reset raft", "reset 3 4", "reset single primary", "reset -1"]
)
def test_unclear_reset_is_rejected(line):
    with pytest.raises(InvalidCommandError):
        parse_command(line, ClusterView())


def resettable() -> MasterlessApp:
    app = dashboard(hands=FakeHands())
    offer = ResetOffer(
        current=ClusterShape("masterless", 5), node_counts=range(3, 9), start=app.leave_for_cluster
    )
    app.options = replace(app.options, reset=offer)
    return app


def offered(app: MasterlessApp) -> bool:
    scene = app.displayed_scene()
    return "reset" in completions("re", scene.view, can_inject_faults=True, scene=scene)


@pytest.mark.slow
async def test_reset_keeps_the_theme_and_the_omitted_size():
    app = resettable()
    async with app.run_test(size=(80, 24)) as pilot:
        await see_cluster(pilot)
        assert offered(app)
        for line in ("theme light", "glyphs ascii", "motion reduced", "reset 0", "reset 9"):
            app.command_line.run_command(line)
        assert not app.state.closing
        app.command_line.run_command("reset majority")
    assert app.next_cluster == NextCluster(ClusterShape("majority", 5), LIGHT)


def key_events(text: str) -> list[Key]:
    names = {":": "colon", " ": "space", "\r": "enter"}
    return [Key(names.get(character, character), character) for character in text]


@pytest.mark.slow
async def test_keys_during_a_reset_reach_the_next_dashboard_in_order():
    first, second = resettable(), resettable()
    async with first.run_test(size=(80, 24)) as pilot:
        await see_cluster(pilot)
        for event in key_events(":reset\r:reset maj"):
            first.post_message(event)
        await see(pilot, lambda: first.next_cluster is not None)
    second.typed_ahead = first.next_cluster.typed_ahead
    async with second.run_test(size=(80, 24)) as pilot:
        for event in key_events("ority 4\rk"):
            second.post_message(event)
        await see(pilot, lambda: second.next_cluster is not None)
    assert second.next_cluster.shape == ClusterShape("majority", 4)
    assert [event.key for event in second.next_cluster.typed_ahead] == ["k"]


def test_refusal_names_every_place_within_one_line():
    assert len(NO_RESET) <= 72


@pytest.mark.slow
async def test_quitting_during_a_reset_starts_no_cluster():
    app = resettable()
    async with app.run_test(size=(80, 24)) as pilot:
        await see_cluster(pilot)
        app.command_line.run_command("reset")
        app.leave()
        app.command_line.run_command("reset")
    assert app.next_cluster is None


@pytest.mark.slow
async def test_reset_is_neither_offered_nor_run_where_it_cannot_work():
    app = dashboard(hands=FakeHands())
    async with app.run_test(size=(80, 24)) as pilot:
        await see_cluster(pilot)
        app.command_line.run_command("reset")
        assert (offered(app), app.state.closing, app.state.notice) == (False, False, NO_RESET)


def starts_of(command: str, shapes: list[ClusterShape], monkeypatch) -> list:
    """Run a command whose user resets to each shape, and return the arguments of each start."""
    start = Mock(side_effect=[*(NextCluster(shape, LIGHT) for shape in shapes), 0])
    for name in ("run.is_ansi_terminal", "sim.is_ansi_terminal"):
        monkeypatch.setattr(f"masterless.cli.commands.{name}", Mock(return_value=True))
    monkeypatch.setattr("cluster.lab.processes.new_fork_server", Mock())
    monkeypatch.setattr("tui.app.run_demo", start)
    monkeypatch.setattr("tui.app.run_sim", start)
    assert masterless.main(command.split()) == 0
    return [call.args for call in start.call_args_list]


@pytest.mark.parametrize("command", ["demo", "sim"])
def test_next_cluster_has_the_chosen_shape_and_the_options_that_fit_it(command, monkeypatch):
    shapes = [ClusterShape("masterless", 7), ClusterShape("majority", 3)]
    first, second, third = starts_of(f"{command} --replicas 5", shapes, monkeypatch)
    assert (second[0].nodes, second[0].replicas) == (7, 5)
    assert (third[0].architecture, third[0].nodes) == ("majority", 3)
    assert third[0].replicas != 5
    assert [LIGHT in arguments for arguments in (first, second, third)] == [False, True, True]


@pytest.mark.slow
def test_fault_schedule_does_not_overrule_the_chosen_design(monkeypatch):
    _, second = starts_of("sim --faults voters", [ClusterShape("failover", 5)], monkeypatch)
    assert second[0].effective_architecture == "failover"
