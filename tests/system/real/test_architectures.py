"""Tests that every architecture starts, serves and fails as expected on real processes."""

from __future__ import annotations

import pytest

from cluster.config import ArchitectureName
from cluster.values.members import NodeId
from tests.system.real.stage import Stage, stage

pytestmark = [pytest.mark.real, pytest.mark.slow]

N1, N2 = NodeId("n1"), NodeId("n2")
FIXED: tuple[ArchitectureName, ...] = ("single", "primary")


@pytest.mark.parametrize("kind", FIXED)
async def test_late_joiner_uses_the_same_master(kind: ArchitectureName) -> None:
    async with stage(nodes=3, architecture=kind) as show:
        await show.lab.apply("add")
        await show.until(lambda: len(masters(show)) == 4, "the fourth knows a master")
        assert masters(show) == dict.fromkeys(show.lab.nodes.names(), "n1")
        assert await show.lab.wait_until_serving()
        await show.answers(40)
        assert not (await show.quiz.check_lost_writes(50)).unreadable_keys


@pytest.mark.parametrize("kind", FIXED)
async def test_no_write_is_acknowledged_while_the_fixed_master_is_down(
    kind: ArchitectureName,
) -> None:
    async with stage(nodes=3, architecture=kind) as show:
        await show.lab.apply("kill", N1)
        before = show.quiz.acknowledged
        await show.until(lambda: show.quiz.failed + show.quiz.maybe > 60, "sixty failures")
        # One write might have succeeded just before the kill, with its response still in flight.
        assert show.quiz.acknowledged - before <= 1
        assert len(show.lab.nodes.running()) == 2
        await show.lab.apply("undo")
        await show.answers(20)
        await show.lab.wait_until_serving()
        assert not (await show.quiz.check_lost_writes(50)).unreadable_keys


async def test_failover_and_majority_replace_a_dead_master() -> None:
    kinds: tuple[ArchitectureName, ...] = ("failover", "majority")
    for kind in kinds:
        async with stage(nodes=3, architecture=kind) as show:
            await show.until(lambda: len(set(masters(show).values())) == 1, "one master")
            first = next(iter(masters(show).values()))
            await show.lab.apply("kill", first)
            await show.until(
                lambda first=first: first not in set(live_masters(show, first).values()),
                "the others follow another",
            )
            await show.answers(40)
            await show.lab.apply("undo")
            assert await show.lab.wait_until_serving()
            if kind == "majority":
                assert not (await show.quiz.check_lost_writes(50)).unreadable_keys


def live_masters(show: Stage, gone: NodeId) -> dict[NodeId, NodeId]:
    """Map each surviving node to its current master. `gone` is the failed node, and is also the
    value for a node that has no master.
    """
    rules = {name: node.rule.master for name, node in show.view.nodes.items() if name != gone}
    return {name: master or gone for name, master in rules.items()}


def masters(show: Stage) -> dict[NodeId, NodeId]:
    """Map each node to the master that it follows, omitting nodes that have no master."""
    rules = {name: node.rule.master for name, node in show.view.nodes.items()}
    return {name: master for name, master in rules.items() if master}
