"""Tests `M`, which replays the user's faults and writes on three designs."""

from __future__ import annotations

import re
from collections.abc import Iterator
from pathlib import Path

import pytest
from msgspec.structs import replace

from cluster.client.demo_key.writer import WriterOrder
from cluster.experiments.compare.rerun import COMPARED_DESIGNS, DesignOutcome, Rerun, WriteOutcome
from cluster.experiments.compare.rerun_simulation import simulate_rerun
from cluster.observe.view.model import ClusterView
from cluster.sim.interactive.commands import Rewind
from cluster.sim.interactive.session import InteractiveSim
from cluster.sim.stepping.steps import StepCommand
from cluster.values.action_history import ActionHistory, ClusterSettings, SentRequest
from cluster.values.fault_actions import parse_fault
from cluster.values.key_requests import parse_request
from tests.tui.dashboard.simulated_user import FIVE_NODES, SimulatedUser, simulated_user
from tests.tui.headless import see
from tests.tui.picture import assert_known_roles
from tui.compare_state import RerunState
from tui.dashboard import rerun_player
from tui.explain.rerun import plan_rerun, rerun_refusal, row_of
from tui.scene import Scene
from tui.sheets.rerun import paint_rerun

QUIET = replace(FIVE_NODES, answers_per_s=0)
RUNS = 5


class LocalWorker:
    async def request_async(self, rerun: Rerun) -> DesignOutcome:
        return simulate_rerun(rerun)

    async def end(self) -> None:
        pass


@pytest.fixture
def local_worker(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(rerun_player, "start_worker", lambda *_, **__: LocalWorker())


async def enter(user: SimulatedUser, *steps: str | int) -> None:
    for step in steps:
        if isinstance(step, int):
            await user.wait(step)
        else:
            user.app.command_line.run_command(step)
            await user.pilot.pause()
            await user.wait(1)
            while user.app.keys.operations.busy:
                await user.pilot.pause()
                await user.wait(1)


async def open_table(user: SimulatedUser) -> None:
    await user.press("M", seconds=0)
    await see(user.pilot, lambda: len(user.app.reruns.table.outcomes) == RUNS)


def text_of(state: RerunState, width: int = 80, height: int = 24) -> str:
    scene = Scene(ClusterView(), 0, capabilities=frozenset({"rerun"}), colour=False, rerun=state)
    return "\n".join(paint_rerun(scene, state, width, height).lines())


def words(state: RerunState) -> str:
    return " ".join(re.findall("REFUSED|UNKNOWN|LOST|KEPT|SAVED", text_of(state)))


@pytest.mark.slow
@pytest.mark.long
async def test_a_split_is_replayed_with_two_masters(local_worker: None) -> None:
    async with simulated_user(setup=QUIET) as user:
        await enter(user, "split n4,n5", 6)
        assert "with a master" not in user.screen()
        await user.press("M", seconds=0)
        assert "Write a key first" in user.screen()
        await enter(user, "put cart jam via n4", "put cart tea via n1")
        assert "M with a master" in user.screen()

        await open_table(user)
        assert user.app.reruns.table.masters == ("n4", "n1")
        assert words(user.app.reruns.table) == "REFUSED KEPT KEPT LOST KEPT KEPT"
        assert "NETWORK SPLIT" not in user.screen()
        assert "The master is n4, your first victim." in user.screen()
        assert "With master n1, a node that you spared, the result of failover" in user.screen()
        await user.press("M", seconds=0)
        assert "The master is n1, a node that you spared." in user.screen()
        assert words(user.app.reruns.table) == "REFUSED KEPT LOST KEPT KEPT KEPT"

        await user.press("u", seconds=1)  # The user can't see the cluster, so nothing is healed.
        assert "NETWORK SPLIT" in user.screen()


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize(
    ("steps", "expected"),
    [
        (("put a 1 via n1", "split n1,n2", 6, "delete a via n4"), "KEPT KEPT KEPT LOST KEPT KEPT"),
        (
            ("split n1,n2", 6, "increment a via n1", "increment a via n4"),
            "REFUSED KEPT KEPT LOST KEPT KEPT",
        ),
        (
            ("split n1,n2", 6, "lww a B via n1", "lww a C via n4"),
            "REFUSED KEPT KEPT LOST LOST KEPT",
        ),
        (("isolate n4", 6, "put a 1 via n4 w=1", "wipe n4"), "REFUSED LOST LOST"),
        (("put a 1 via n1", "kill n4", 6, "put a 1 via n1"), "KEPT KEPT KEPT KEPT KEPT KEPT"),
    ],
    ids=["delete", "counter", "lww", "wipe", "no difference"],
)
async def test_each_kind_of_write_has_a_result(steps, expected: str, local_worker: None) -> None:
    async with simulated_user(setup=QUIET) as user:
        await enter(user, *steps)
        await open_table(user)
        table = user.app.reruns.table
        assert words(table) == expected
        assert ("don't differ" in text_of(table)) == (set(expected.split()) == {"KEPT"})
        assert "one sample" not in text_of(table)


@pytest.mark.slow
@pytest.mark.long
async def test_a_live_failover_cluster_keeps_its_master_in_one_run(local_worker: None) -> None:
    async with simulated_user(setup=replace(QUIET, architecture="failover")) as user:
        await enter(user, "split n4,n5", 6, "put cart jam via n4", "heal", 12)
        await open_table(user)
        table = user.app.reruns.table
        assert (table.masters, table.live_master) == (("n4", "n1"), "n1")
        assert table.live_fates == ("lost",)
        assert "one sample" not in text_of(table)


@pytest.mark.slow
async def test_the_history_has_an_experiments_write_and_follows_a_rewind() -> None:
    async with simulated_user(setup=replace(QUIET, background_writes=True)) as user:
        source = user.source
        assert not source.history.actions  # The background writes aren't the user's.
        await source.order_writer(WriterOrder("write"))
        await user.wait(1)
        before = source.now - 1
        await user.inject("kill n4", seconds=1)
        assert (len(source.history.writes), len(source.history.faults)) == (1, 1)
        await source._request(Rewind(before))
        await user.wait(8)
        assert (len(source.history.writes), len(source.history.faults)) == (1, 0)


@pytest.mark.slow
def test_a_simulation_notes_a_schedule_and_step_mode_as_omissions() -> None:
    assert InteractiveSim(replace(QUIET, faults="hell")).history.omission == "schedule"
    simulation = InteractiveSim(QUIET)
    simulation.apply_action(StepCommand("step"))
    assert simulation.history.omission == "steps"


def children() -> set[str]:
    files = Path("/proc/self/task").glob("*/children")
    return {word for file in files for word in file.read_text().split()}


@pytest.mark.slow
@pytest.mark.real
@pytest.mark.parametrize("keys", [(), ("escape", "M")], ids=["running", "restarted"])
async def test_quitting_during_a_replay_leaves_no_process(keys: tuple[str, ...]) -> None:
    before = children()
    async with simulated_user(setup=QUIET) as user:
        await enter(user, "kill n4", "put a 1 via n1")
        await user.press("M", *keys, seconds=0)
        await see(user.pilot, lambda: bool(children() - before))
        await user.app.stop_controllers()
        assert not children() - before


def history_of(*texts: str, **fields) -> ActionHistory:
    actions = [
        SentRequest(parse_request(text), "saved") if " via " in text else parse_fault(text)
        for text in texts
    ]
    return ActionHistory(actions=tuple(enumerate(actions)), **fields)


WRITE = "put a 1 via n1"


@pytest.mark.parametrize(
    ("history", "reason"),
    [
        (None, "only on the Python nodes"),
        (history_of(WRITE), "Inject a fault first"),
        (history_of("kill n1", "get a via n2"), "Write a key first"),
        (history_of("drain n1", WRITE), "a drain"),
        (history_of("kill n2", "remove s x via n1"), "a remove"),
        (history_of("corrupt n1 cart", WRITE), "another client wrote it"),
        (history_of("kill n2", WRITE, omission="schedule"), "--faults"),
        (history_of("kill n2", WRITE, omission="steps"), "step mode"),
        (history_of("kill n2", WRITE, omission="crash"), "exited"),
        (history_of("kill n2", WRITE, omission="too-long"), "at most 30"),
        (history_of("kill n2", WRITE, cluster=ClusterSettings(20)), "3 to 9 nodes"),
    ],
)
def test_a_refusal_has_its_reason(history: ActionHistory | None, reason: str) -> None:
    refusal = rerun_refusal(history, ClusterView(), 0)
    assert reason in refusal
    assert len(refusal) <= 76


@pytest.mark.slow
async def test_a_cut_that_the_history_lacks_is_refused() -> None:
    async with simulated_user(setup=QUIET) as user:
        await enter(user, "kill n4", WRITE)
        history = user.source.history
        await user.inject("cut n1 n2")
        assert not user.app.reruns.refusal()
        assert "another program" in rerun_refusal(history, user.app.feed.view, user.source.now)


def table_of(history: ActionHistory, outcome: WriteOutcome) -> RerunState:
    state = plan_rerun(history, ClusterView(), 0)
    runs = (state.run_id(design, name) for name in state.masters for design in COMPARED_DESIGNS)
    writes = (outcome,) * len(history.writes)
    return replace(state, outcomes=dict.fromkeys(runs, DesignOutcome(writes)))


@pytest.mark.parametrize(
    ("replayed", "live_fate", "expected"),
    [
        (WriteOutcome("refused", False), None, "REFUSED REFUSED SAVED"),
        (WriteOutcome("saved", True), "lost", "KEPT KEPT LOST"),
        (WriteOutcome("saved", False), "kept", "LOST LOST KEPT"),
    ],
)
def test_the_live_result_replaces_a_replay_that_contradicts_it(replayed, live_fate, expected):
    state = replace(table_of(history_of("lose 60%", WRITE), replayed), live_fates=(live_fate,))
    assert words(state) == expected
    assert row_of(state, "masterless", state.masters[0])[0].is_live
    assert "one sample" in text_of(state)


def test_the_table_says_what_became_of_the_writes_that_it_omits() -> None:
    history = history_of("kill n2", *(f"put your-answer{n} C via n1" for n in range(9)))
    kept = text_of(table_of(history, WriteOutcome("saved", True)))
    assert "omits 7 writes, which every design kept." in kept
    assert "your-answer8 = C via n1" in kept
    assert "omits 4 writes." in text_of(table_of(history, WriteOutcome("saved", False)))


def tables() -> Iterator[RerunState]:
    long = history_of(*(f"put {'键' * 30}{n} {'v' * 90} via n1" for n in range(29)), "kill n2")
    yield table_of(long, WriteOutcome("unknown", True))
    yield plan_rerun(long, ClusterView(), 0)
    yield replace(plan_rerun(long, ClusterView(), 0), error="The simulation worker crashed.")


@pytest.mark.slow
@pytest.mark.parametrize("size", [(40, 12), (56, 33), (80, 24), (200, 55)])
def test_any_table_fits_any_size(size: tuple[int, int]) -> None:
    for state in tables():
        assert_known_roles(paint_rerun(Scene(ClusterView(), 0, rerun=state), state, *size))
        text = text_of(state, *size)
        assert state.error or all(design in text for design in COMPARED_DESIGNS)
