"""Tests what the screens say about reads, writes and lost data under overlapping faults."""

from __future__ import annotations

import pytest

from tests.tui.truth.data_checks import false_statements_in
from tests.tui.truth.scenarios import ARCHITECTURES, EXAMPLES, draw_scenario, draw_wipes

pytestmark = pytest.mark.wording
QUICK_EXAMPLES = ("one-replica", "two-workers")


@pytest.mark.parametrize("name", QUICK_EXAMPLES)
def test_missing_data_is_never_shown_as_recovered(name: str) -> None:
    assert not false_statements_in(EXAMPLES[name])


@pytest.mark.slow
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


def test_200_seeds_cover_every_size_and_architecture() -> None:
    scenarios = [draw_scenario(seed) for seed in range(200)]
    assert {each.nodes for each in scenarios} == set(range(3, 13))
    assert {each.replicas for each in scenarios} == set(range(1, 6))
    assert {each.architecture for each in scenarios} == set(ARCHITECTURES)
