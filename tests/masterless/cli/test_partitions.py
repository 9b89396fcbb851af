"""Tests of the number of partitions with which each command starts its cluster."""

from __future__ import annotations

from argparse import ArgumentTypeError
from pathlib import Path
from unittest.mock import AsyncMock, Mock

import pytest

import masterless
from cluster.config import RingConfig
from cluster.lab.options import DemoOptions
from cluster.runtime.option_checks import build_config
from cluster.runtime.options import PARTITIONS_MAX, InvalidOptionsError, NodeOptions
from cluster.sim.interactive.commands import Setup
from cluster.sim.interactive.links import ReplayLink, format_link, parse_link
from cluster.sim.interactive.session import InteractiveSim
from cluster.util.program import Activity
from masterless.cli.argument_types import parse_partition_count
from tui.app import _demo_command, sim_dashboard_options
from tui.dashboard.simulated_source import SimSource
from tui.draw.themes import AppearanceOptions


@pytest.fixture
def start(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Mock:
    """Replace the functions that start a demo or a simulation, and pretend to have a terminal."""
    start = Mock(return_value=0)
    for name in ("run.is_ansi_terminal", "sim.is_ansi_terminal", "run.run_async"):
        monkeypatch.setattr(f"masterless.cli.commands.{name}", Mock(return_value=True))
    monkeypatch.setattr("cluster.lab.processes.new_fork_server", Mock())
    for name in ("plain.run_text_demo", "sim_recording.record_simulation"):
        monkeypatch.setattr(f"masterless.cli.commands.{name}", start)
    monkeypatch.setattr("tui.app.run_demo", start)
    monkeypatch.setattr("tui.app.run_sim", start)
    monkeypatch.chdir(tmp_path)
    return start


def started_by(command: str, start: Mock) -> DemoOptions | Setup:
    start.reset_mock()
    masterless.main(command.split())
    return start.call_args.args[0]


def partitions_of(cluster: DemoOptions | Setup) -> int:
    if isinstance(cluster, Setup):
        return InteractiveSim(cluster).world.config.ring.partitions
    return cluster.partitions or RingConfig().partitions


@pytest.mark.slow
@pytest.mark.parametrize("command", ["demo", "sim"])
@pytest.mark.parametrize(
    ("options", "partitions"),
    [
        ("", 8),
        ("--nodes 8", 8),
        ("--nodes 9", 64),
        ("--replicas 1", 64),
        ("--replicas 2", 8),
        ("--replicas 4", 64),
        ("--architecture failover", 64),
        ("--partitions 64", 64),
        ("--architecture primary --partitions 2", 2),
    ],
)
def test_partitions_in_a_dashboard(
    command: str, options: str, partitions: int, start: Mock
) -> None:
    assert partitions_of(started_by(f"{command} {options}", start)) == partitions


@pytest.mark.slow
@pytest.mark.parametrize(
    ("command", "partitions"),
    [
        ("demo --nodes 1", 64),
        ("demo --nodes 2", 8),
        ("demo --plain", 64),
        ("demo --plain --partitions 8", 8),
        ("sim --faults voters", 64),
        ("sim --record new.rec", 64),
        ("sim #seed=7", 64),
        ("sim #partitions=16", 16),
    ],
)
def test_partitions_of_other_commands(command: str, partitions: int, start: Mock) -> None:
    assert partitions_of(started_by(command, start)) == partitions


def test_piped_demo_has_64_partitions(start: Mock, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("masterless.cli.commands.run.is_ansi_terminal", Mock(return_value=False))
    assert partitions_of(started_by("demo", start)) == 64


@pytest.mark.slow
@pytest.mark.parametrize(("command", "partitions"), [("demo", 8), ("demo --partitions 16", 16)])
def test_demo_that_returns_from_the_talk_keeps_its_partitions(
    command: str, partitions: int, start: Mock, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(
        "masterless.cli.commands.teaching.present_part", AsyncMock(return_value=Activity.DEMO)
    )
    start.side_effect = [Activity.TALK, 0]
    masterless.main(command.split())
    assert [partitions_of(call.args[0]) for call in start.call_args_list] == [partitions] * 2


@pytest.mark.slow
def test_demo_that_the_tutorial_opens_is_the_default_demo(
    start: Mock, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("masterless.cli.commands.learn.is_ansi_terminal", Mock(return_value=True))
    monkeypatch.setattr("talk.learn.live.run_lessons", AsyncMock(return_value=Activity.DEMO))
    assert started_by("learn", start) == started_by("demo --seed 1", start)


@pytest.mark.slow
@pytest.mark.parametrize("options", ["", "--partitions 64", "--replicas 4 --partitions 8"])
def test_printed_commands_and_links_repeat_the_partitions(options: str, start: Mock) -> None:
    demo, setup = started_by(f"demo {options}", start), started_by(f"sim {options}", start)
    assert isinstance(demo, DemoOptions)
    assert isinstance(setup, Setup)
    assert started_by(_demo_command(demo).partition(" ")[2], start) == demo
    greeting = sim_dashboard_options(SimSource(setup, 1.0), AppearanceOptions(), None).greeting
    assert started_by(greeting.partition(" run ")[2], start) == setup
    assert parse_link(f"#{format_link(ReplayLink(setup))}").setup == setup


@pytest.mark.slow
@pytest.mark.parametrize("architecture", ["single", "primary", "failover", "majority"])
def test_printed_command_repeats_the_architecture(architecture: str, start: Mock) -> None:
    setup = started_by(f"sim --architecture {architecture}", start)
    greeting = sim_dashboard_options(SimSource(setup, 1.0), AppearanceOptions(), None).greeting
    assert started_by(greeting.partition(" run ")[2], start) == setup


@pytest.mark.slow
def test_recording_keeps_its_partitions(tmp_path: Path) -> None:
    path = tmp_path / "run.rec"
    options = ["--nodes", "3", "--for", "2", "--partitions", "4", "--record", str(path)]
    assert masterless.main(["sim", *options]) == 0
    with masterless.Recording(path) as recording:
        nodes = recording.status().view.nodes.values()
    assert {node.ring.partitions for node in nodes if node.ring} == {4}


@pytest.mark.parametrize("command", ["sim --check --partitions 8", "sim #seed=7 --partitions 8"])
def test_option_is_an_error_with_a_check_or_a_link(command: str, start: Mock) -> None:
    assert masterless.main(command.split()) == 2
    start.assert_not_called()


@pytest.mark.parametrize("count", [-8, 0, 1, 2, 12, PARTITIONS_MAX, 2 * PARTITIONS_MAX])
def test_option_accepts_the_values_of_node(count: int) -> None:
    try:
        build_config(NodeOptions(name="n1", data="data", partitions=count))
    except InvalidOptionsError:
        with pytest.raises(ArgumentTypeError):
            parse_partition_count(str(count))
    else:
        assert parse_partition_count(str(count)) == count
