"""Random commands have the same refusals, active faults and effects as in the simulator.

The commands omit `add`, `leave` and `drain` where a node would decide, because its answer depends on
timing. `test_backends` has their scenarios.
"""

from __future__ import annotations

from collections import Counter
from pathlib import Path
from random import Random

import pytest

from cluster.lab.beam.cluster import is_elixir_installed
from cluster.values.fault_actions import (
    FaultRequest,
    parse_fault,
    requested_fault,
    toggle_if_repeated,
)
from tests.system.faults.backends import (
    DELAY_MS,
    NODES,
    Backend,
    InspectedNodes,
    PublicSimulation,
    Simulator,
    beam_nodes,
    inspected_nodes,
    real_nodes,
    refusal_code,
    wait_for_effects,
)

COMMANDS = (
    "kill {a}", "stop {a}", "wipe {a}", "start {a}", "start {a}", "start {b}", "pause {a}",
    "resume {a}", "cut {a} {b}", "cut {a} > {b}", "isolate {a}", "split {a}", "split {a},{b}",
    "heal", "undo", "undo", "undo", "lose 1%", "lose 2%", "lose nothing",
    f"slow {{a}} {DELAY_MS}ms", "slow {a} nothing", "fill-disk {a}", "free-disk {a}",
    "slow-disk {a} 5ms", "slow-disk {a} 9ms", "slow-disk {a} nothing", "corrupt {a} absent",
    "clock {a} +1h", "clock {a} -1h", "clock {a} nothing", "kill n9",
)  # fmt: skip


def draw_request(rng: Random, backend: Backend, omitted: str) -> FaultRequest:
    while True:
        a, b = rng.sample([f"n{number + 1}" for number in range(NODES)], 2)
        fault = parse_fault(rng.choice(COMMANDS).format(a=a, b=b))
        if fault.order in backend.supported and fault.order != omitted:
            can_toggle = not isinstance(backend, PublicSimulation)
            return toggle_if_repeated(fault) if can_toggle and rng.random() < 0.5 else fault


def accepted_refusals(backend: Backend) -> tuple[str, ...]:
    """Return the simulator's refusals for which a back end reports success and changes nothing."""
    if isinstance(backend, PublicSimulation):
        return "already-cut", "not-cut"
    return ("not-cut",) if isinstance(backend, InspectedNodes) else ()


async def compare_with_simulator(backend: Backend, seed: int, count: int) -> None:
    rng, simulator, outcomes = Random(seed), Simulator(), Counter[str]()
    simulator.is_scripted = isinstance(backend, PublicSimulation)
    # An empty node exits if its disk is full, and only the simulator then restarts it.
    omitted = "wipe" if seed % 2 else "fill-disk"
    history: list[str] = []
    for _ in range(count):
        request = draw_request(rng, backend, omitted)
        history.append(requested_fault(request).text)
        label = f"seed {seed}: {'; '.join(history)}"
        expected = await refusal_code(simulator, request)
        outcomes[expected] += 1
        code = await refusal_code(backend, request)
        assert code == ("" if expected in accepted_refusals(backend) else expected), label
        assert backend.active_faults() == simulator.active_faults(), label
        await wait_for_effects(backend, await simulator.observe(), label)
    assert len(outcomes) >= 4, "the commands must meet several kinds of refusal"
    assert outcomes[""] >= count // 4


async def assert_other_commands_are_refused(backend: Backend) -> None:
    for text in COMMANDS:
        fault = parse_fault(text.format(a="n1", b="n2"))
        if fault.order not in backend.supported:
            assert await refusal_code(backend, fault) == "unsupported-order", text


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(3))
async def test_public_simulation(seed: int) -> None:
    await compare_with_simulator(PublicSimulation(), seed, 40)


@pytest.mark.slow
@pytest.mark.real
@pytest.mark.parametrize("seed", range(3))
async def test_real_nodes(seed: int) -> None:
    async with real_nodes() as backend:
        await compare_with_simulator(backend, seed, 80)


@pytest.mark.slow
@pytest.mark.real
async def test_inspected_nodes() -> None:
    async with inspected_nodes() as backend:
        await assert_other_commands_are_refused(backend)
        await compare_with_simulator(backend, 0, 60)


@pytest.mark.slow
@pytest.mark.real
@pytest.mark.skipif(not is_elixir_installed(), reason="NO ELIXIR HERE: BEAM faults are not tested")
async def test_beam_nodes(tmp_path: Path) -> None:
    async with beam_nodes(tmp_path) as backend:
        await assert_other_commands_are_refused(backend)
        await compare_with_simulator(backend, 0, 40)
