"""Commands and shortcuts that choose their nodes themselves."""

from __future__ import annotations

import pytest

from tests.tui.dashboard.simulated_user import SimulatedUser, simulated_user


def running(user: SimulatedUser) -> set[str]:
    hosts = user.source.session.simulation.world.hosts
    return {name for name, host in hosts.items() if host.running}


async def enter(user: SimulatedUser, line: str) -> None:
    user.app.command_line.run_command(line)
    await user.wait(1)


@pytest.mark.slow
async def test_kill_and_start_take_a_list_or_all() -> None:
    async with simulated_user() as user:
        await enter(user, "kill n2, n4")
        assert running(user) == {"n1", "n3", "n5"}
        await enter(user, "kill all")
        assert running(user) == set()
        await enter(user, "start all")
        assert len(running(user)) == 5


@pytest.mark.slow
@pytest.mark.parametrize(
    ("line", "words"),
    [
        ("kill n1,n9", "n9"),
        ("kill n1,n2", "n2 is not running"),
        ("start n2,n3", "n3 is already"),
        ("kill ,", "no node"),
    ],
)
async def test_a_list_with_a_wrong_node_changes_nothing(line: str, words: str) -> None:
    async with simulated_user() as user:
        await enter(user, "kill n2")
        user.app.command_line.run_command(line)
        assert words in user.app.state.notice
        await user.wait(1)
        assert running(user) == {"n1", "n3", "n4", "n5"}


@pytest.mark.slow
async def test_p_without_a_selection_resumes_the_paused_node() -> None:
    async with simulated_user() as user:
        await enter(user, "pause n3")
        assert "n3" not in running(user)
        await user.press("p", seconds=1)
        assert len(running(user)) == 5
