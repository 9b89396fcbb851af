"""Tests of the drain in the menu, and of the undo shortcut after a drain."""

from __future__ import annotations

import pytest

from tests.tui.dashboard.simulated_user import SimulatedUser, simulated_user

pytestmark = pytest.mark.slow


def owners(user: SimulatedUser) -> set[str]:
    """Return the nodes that own partitions according to the simulator."""
    ring = user.source.session.simulation.world.host("n1").node.placement.ring
    return {name for replicas in ring.owners for name in replicas}


async def test_the_menu_drains_a_node_and_the_shortcut_reverts_only_the_drain() -> None:
    async with simulated_user() as user:
        await user.inject("add")
        assert user.app.perform_offer("select n2")
        assert user.app.perform_offer("drain n2")
        await user.wait(3)
        assert "n2" not in owners(user)
        await user.press("down", "u")
        assert {"n2", "n6"} <= owners(user)
        assert user.recorded == ["add", "drain n2", "undrain n2"]


async def test_the_shortcut_reverts_the_latest_action_first() -> None:
    async with simulated_user() as user:
        await user.inject("drain n2", "kill n4")
        await user.press("u")
        await user.press("u")
        assert user.recorded[2:] == ["undo", "undrain n2"]


async def test_undo_in_a_link_skips_a_drain() -> None:
    async with simulated_user() as user:
        await user.inject("add", "drain n2", "undo")
        assert owners(user).isdisjoint({"n2", "n6"})
