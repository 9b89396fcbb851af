"""Tests what the screens say about reads, writes and lost data under overlapping faults."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from cluster.values.fault_actions import parse_fault
from tests.system.truth.judges.data_checks import false_statements_in
from tests.system.truth.runs.scenarios import (
    ARCHITECTURES,
    COMMANDS,
    EXAMPLES,
    command_scenario,
    draw_commands,
    draw_scenario,
    draw_wipes,
)

QUICK_EXAMPLES = ("one-replica", "two-workers")


@pytest.mark.slow
@pytest.mark.parametrize("name", QUICK_EXAMPLES)
def test_missing_data_is_never_shown_as_recovered(name: str) -> None:
    assert not false_statements_in(EXAMPLES[name])


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize("name", [name for name in EXAMPLES if name not in QUICK_EXAMPLES])
def test_screens_match_the_data_in_an_example(name: str) -> None:
    assert not false_statements_in(EXAMPLES[name])


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(16))
def test_screens_match_the_data_in_a_random_scenario(seed: int) -> None:
    assert not false_statements_in(draw_scenario(seed))


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(8))
def test_screens_match_the_data_after_several_wipes(seed: int) -> None:
    assert not false_statements_in(draw_wipes(seed))


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(len(ARCHITECTURES)))
@pytest.mark.parametrize("name", COMMANDS)
def test_screens_match_the_data_after_each_command(name: str, seed: int) -> None:
    assert not false_statements_in(command_scenario(name, seed))


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(16))
def test_screens_match_the_data_after_two_commands(seed: int) -> None:
    assert not false_statements_in(draw_commands(seed))


def kind_of(command: str) -> tuple[str, bool, bool]:
    action = parse_fault(command)
    return action.order, action.one_way, bool(action.amount)


def test_every_command_of_the_fault_reference_has_a_scenario() -> None:
    page = Path(__file__).parents[3] / "docs/reference/faults.md"
    table = page.read_text("utf-8").partition("\n## ")[0]
    documented = re.findall(r"^\| `([^`]+)` \|", table, re.MULTILINE)
    steps = [step for name in COMMANDS for step in command_scenario(name, 0).steps]
    covered = {kind_of(step) for step in steps if isinstance(step, str)}
    assert documented
    assert [command for command in documented if kind_of(command) not in covered] == []


def test_200_seeds_cover_every_size_and_architecture() -> None:
    scenarios = [draw_scenario(seed) for seed in range(200)]
    assert {each.nodes for each in scenarios} == set(range(3, 13))
    assert {each.replicas for each in scenarios} == set(range(1, 6))
    assert {each.architecture for each in scenarios} == set(ARCHITECTURES)
