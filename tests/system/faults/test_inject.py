"""Tests of what `--inject` adds to the shared grammar: abbreviations, `master` and its errors."""

from __future__ import annotations

import shlex
from pathlib import Path

import pytest

from cluster.config import SECOND
from cluster.facts.node import FaultInjected
from cluster.sim.interactive.commands import Setup
from cluster.sim.interactive.session import InteractiveSim
from cluster.values.fault_actions import FaultAction, FaultRequest, requested_fault
from masterless import main
from masterless.api.recording import Recording
from masterless.cli.commands.sim_recording import (
    PlannedFault,
    parse_fault_plan,
    parse_fault_requests,
    parse_planned_fault,
    record_simulation,
)
from masterless.cli.errors import CommandError

RELEASED_ABBREVIATIONS = (
    "ki|ll n3", "st|art n3", "pau|se n3", "i|solate n3", "cu|t n1 n2", "spl|it n1",
    "hea|l", "ad|d", "u|ndo", "lo|se 20%", "sl|ow n1 2s",
)  # fmt: skip
"""The bar follows the shortest prefix that any release accepted."""


def parse(option: str) -> FaultRequest:
    (request,) = parse_fault_requests(parse_fault_plan([shlex.split(option)], 60 * SECOND), 5)
    return request


def error_of(option: str) -> str:
    with pytest.raises(CommandError) as raised:
        parse(option)
    return str(raised.value)


@pytest.mark.parametrize("marked", RELEASED_ABBREVIATIONS)
def test_released_abbreviations_keep_their_meaning(marked: str) -> None:
    verb, _, arguments = marked.replace("|", "").partition(" ")
    for length in range(marked.index("|"), len(verb)):
        assert parse(f"2 {verb[:length]} {arguments}") == parse(f"2 {verb} {arguments}")


@pytest.mark.parametrize("word", ["w", "wip", "dr", "lea", "res"])
def test_risky_or_ambiguous_abbreviation_is_rejected(word: str) -> None:
    assert error_of(f"2 {word} n1")


@pytest.mark.parametrize("time", ["0", "00s", "0.0", "0.00s", ".0"])
def test_every_spelling_of_zero_is_a_time(time: str) -> None:
    assert parse_fault_plan([[time, "heal"]], SECOND) == [PlannedFault(0, "heal")]


@pytest.mark.parametrize(
    ("option", "expected"),
    [
        ("2 kill n4 9 start n4", "Repeat the option"),
        ("2 kill n3,n4", "Repeat the option"),
        ("2 split n1,n2 9 heal", "Repeat the option"),
        ("2 cut n1 n2 9 heal", "Repeat the option"),
        ("2 kill", "needs exactly one node"),
        ("2 freeze n4", "The faults are: kill, start, pause"),
        ("2 kill master", "has no master"),
        ("2", "must follow the time"),
    ],
)
def test_errors_concern_faults(option: str, expected: str) -> None:
    assert expected in error_of(option)


def test_example_of_a_one_way_cut_survives_a_shell() -> None:
    example = error_of("2 cut n1").rpartition("--inject ")[2]
    assert shlex.split(example) == ["2", "cut n1 > n2"]
    assert parse(example) == FaultAction("cut", ("n1", "n2"), one_way=True)


def test_an_erlang_node_can_be_named_master() -> None:
    fault = parse_planned_fault(PlannedFault(0, "kill master"), ["master@host", "web@host"])
    assert fault.nodes == ("master@host",)


@pytest.mark.slow
def test_master_is_the_node_that_leads_when_it_is_first_named(tmp_path: Path, monkeypatch) -> None:
    applied: list[tuple[str, bool]] = []
    apply_action = InteractiveSim.apply_action

    def note_target(simulation: InteractiveSim, request: FaultRequest) -> str:
        (name,) = requested_fault(request).nodes
        node = simulation.world.host(name).node
        applied.append((name, node is not None and node.policy.rule().leads))
        return apply_action(simulation, request)

    monkeypatch.setattr(InteractiveSim, "apply_action", note_target)
    options = [["2 kill n1"], ["2.1 kill master"], ["7 kill master"], ["12 restart master"]]
    setup = Setup(seed=1, nodes=3, rooms=0, answers_per_s=0, architecture="failover")
    planned = parse_fault_plan(options, 13 * SECOND)
    record_simulation(setup, tmp_path / "a.rec", 13 * SECOND, planned, "masterless")
    assert applied == [("n1", True), ("n2", True), ("n2", False)], "no node leads at 2.1 s"


@pytest.mark.slow
def test_negative_offset_is_no_option(tmp_path: Path) -> None:
    path = tmp_path / "clock.rec"
    options = ["--nodes", "3", "--record", str(path), "--for", "1s"]
    assert main(["sim", *options, "--inject", "0.5", "clock", "n2", "-1h"]) == 0
    with Recording(path) as recording:
        payloads = [fact.payload for fact in recording.facts()]
    assert FaultInjected("clock", "n2", amounts=(("", -3_600_000),)) in payloads
