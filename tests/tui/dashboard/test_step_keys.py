"""Tests when a key press advances the guided demo, and that every run teaches the same lesson."""

from __future__ import annotations

from dataclasses import replace

import pytest

from cluster.client.demo_key.writer import PERIOD_US
from cluster.config import MS, SECOND
from cluster.protocol.messages import PutRequest
from tests.tui.dashboard.obedient_reader import ReaderRun, speed_up
from tui.dashboard.demo import progress
from tui.dashboard.demo.experiments import EXPERIMENTS

pytestmark = pytest.mark.slow


@pytest.fixture(autouse=True)
def _fast_experiments(monkeypatch: pytest.MonkeyPatch) -> None:
    speed_up(monkeypatch)


def result_of(run: ReaderRun) -> str:
    """Return the rule on the screen. The sentence of a wait has none."""
    return run.narration.caption.rules[0]


async def next_result(run: ReaderRun) -> None:
    deadline = run.now + 40 * SECOND
    await run.next_frame(100 * MS)
    while not result_of(run):
        assert run.now < deadline, run.text
        await run.next_frame(100 * MS)


async def terms_of_run(run: ReaderRun, *, clicks: int) -> list[str]:
    """Press PageDown in the first frame that has each result, and return the term of each step."""
    terms = []
    await run.wait(1)
    while not terms or not run.narration.summary:
        place = run.progress.place
        run.press("pagedown")
        assert (run.progress.place != place, run.scene.notice) == (True, ""), run.text
        for _ in range(clicks - 1):
            await run.next_frame(250 * MS)
            run.press("pagedown")
            assert run.scene.notice, run.text
        await next_result(run)
        terms.append(run.narration.caption.term)
    return terms


@pytest.mark.long
@pytest.mark.parametrize("seed", range(2, 22))
async def test_key_after_a_result_advances_and_every_run_has_the_same_terms(seed) -> None:
    terms = await terms_of_run(ReaderRun(seed=seed, operations_per_s=10), clicks=1)
    assert terms == intended_terms()


async def test_double_click_skips_nothing() -> None:
    run = ReaderRun(operations_per_s=0)
    assert await terms_of_run(run, clicks=2) == intended_terms()
    await run.wait(3)
    assert run.narration.summary


def intended_terms() -> list[str]:
    run = ReaderRun(operations_per_s=0)
    experiments = run.progress.introduction(run.scene), *run.progress.experiments(run.scene)
    moves = [move for each in experiments for move in each.moves if move.outcomes]
    return [*(move.outcomes[0].term for move in moves), "Eventual consistency"]


@pytest.mark.long
async def test_cart_changes_only_in_a_step_that_writes_it() -> None:
    run = ReaderRun(operations_per_s=0)
    await run.wait(1)
    await run.click()

    def write_count() -> int:
        return sum(isinstance(each.request, PutRequest) for each in run.wiretap.calls)

    while True:
        before = write_count()
        await run.next_frame(PERIOD_US + SECOND)
        assert write_count() == before, run.text
        if run.narration.summary:
            break
        current, index = run.progress.run, run.progress.run.finished_count
        await run.click()
        made = run.progress.run.made_moves[index if run.progress.run is current else 0 :]
        assert write_count() - before == sum(move.operation == "write" for move in made)
    run.press("pagedown")
    await run.wait(10)
    assert write_count() > before
    assert not run.held_timers()


async def test_rewording_changes_no_timing(monkeypatch) -> None:
    async def fault_times() -> list[tuple[int, str]]:
        run = ReaderRun(operations_per_s=0)
        run.choose("lost hint")
        await run.obey(until="if its read asks")
        actions = [(at, repr(action)) for at, action in run.session.simulation.done]
        return [*actions, (run.now, "result")]

    def reworded(experiment):
        moves = []
        for number, move in enumerate(experiment.moves, start=10):
            texts = ("Wait" + " a little longer" * number,)
            moves.append(replace(move, wait=replace(move.wait, texts=texts)))
        return replace(experiment, moves=tuple(moves))

    original = await fault_times()
    monkeypatch.setattr(progress, "EXPERIMENTS", tuple(map(reworded, EXPERIMENTS)))
    assert await fault_times() == original
