"""Tests that options and fault schedules depend only on the seed and stay within the fault model."""

from __future__ import annotations

from typing import get_args

import pytest
from msgspec.structs import replace

from cluster.config import DEMO, SECOND
from cluster.sim.faults import FaultEpisodeInjector, TimedFault, nodes_allowed_to_lose_data
from cluster.sim.options import FaultProfile, options_from_seed
from cluster.sim.schedules import fault_rates, generate_faults
from cluster.sim.simulator import World
from cluster.values.faults import FAULTS, LastingFault

MINUTE = 60 * SECOND


@pytest.mark.parametrize("name", get_args(FaultProfile))
def test_equal_seeds_draw_equal_options_and_schedules(name: FaultProfile) -> None:
    options = options_from_seed(7, name, MINUTE)
    assert options == options_from_seed(7, name, MINUTE)
    assert generate_faults(options) == generate_faults(options)
    assert options != options_from_seed(8, name, MINUTE)


def test_every_schedule_except_calm_injects_faults() -> None:
    for name in get_args(FaultProfile):
        hurt = sum(len(generate_faults(options_from_seed(seed, name, MINUTE))) for seed in range(5))
        assert bool(hurt) == (name != "calm"), name


def test_hell_includes_every_fault_kind() -> None:
    everything = {family.kind for name in get_args(FaultProfile) for family in fault_rates(name)}
    assert {family.kind for family in fault_rates("hell")} == everything
    drawn = {
        e.kind
        for seed in range(20)
        for e in generate_faults(options_from_seed(seed, "hell", MINUTE))
    }
    assert drawn == everything


@pytest.mark.parametrize("seed", range(60))
def test_fewer_than_w_nodes_ever_lose_a_disk(seed: int) -> None:
    options = options_from_seed(seed, "hell", MINUTE)
    losing = {e.subject for e in generate_faults(options) if FAULTS[e.kind].destructive}
    assert losing <= set(nodes_allowed_to_lose_data(options))
    assert len(losing) < options.write_quorum
    assert options.read_quorum + options.write_quorum > options.replicas


@pytest.mark.parametrize("seed", range(10))
def test_shorter_run_has_a_prefix_of_the_faults_of_a_longer_run(seed: int) -> None:
    long = options_from_seed(seed, "hell", MINUTE)
    short = replace(long, duration_us=20 * SECOND)
    count = len(generate_faults(short))
    assert generate_faults(short) == generate_faults(long)[:count]


def test_only_a_kill_without_overlapping_faults_is_clean() -> None:
    world = World(1, DEMO)
    hand, start = FaultEpisodeInjector(world, ()), world.now

    def begun(kind: LastingFault, at: int, lasts: int) -> tuple[int, TimedFault]:
        return start + at * SECOND, TimedFault(at, kind, at * SECOND, lasts * SECOND, "n1")

    hand.begun = [
        begun("kill", 1, 3),
        begun("kill", 10, 1),  # This node restarts before the deadline for detecting its failure.
        begun("kill", 20, 4),
        begun("pause", 21, 1),  # This fault overlaps the previous kill.
        begun("kill", 26, 3),  # This kill comes too soon after the previous faults.
        begun("kill", 40, 3),
    ]

    def clean() -> list[int]:
        found = hand.clean_kills(settled_us=4 * SECOND + 1, within_us=2 * SECOND)
        return [kill.number for _, kill in found]

    world.run(start + 41 * SECOND)
    assert clean() == [1]  # The deadline for detecting the last kill hasn't passed yet.
    world.run(start + 42 * SECOND)
    assert clean() == [1, 40]


def test_subset_of_episodes_can_be_selected() -> None:
    options = options_from_seed(3, "hell", MINUTE)
    everything = generate_faults(options)
    some = generate_faults(replace(options, only=(2, 5)))
    assert some == (everything[1], everything[4])
