"""Tests the guided demo when the user or an outside fault departs from its path."""

from __future__ import annotations

import re

import pytest

from cluster.config import MS
from cluster.protocol.messages import GetRequest
from cluster.values.key_requests import KeyRequest, Quorums
from tests.tui.dashboard.obedient_reader import ReaderRun, named_key, speed_up
from tui.dashboard.actions import SHOWING_PAST

pytestmark = pytest.mark.slow


@pytest.fixture(autouse=True)
def _fast_experiments(monkeypatch: pytest.MonkeyPatch) -> None:
    speed_up(monkeypatch)


async def at_step(experiment: str, step: str, size=(80, 24), **options) -> ReaderRun:
    run = ReaderRun(size, **options)
    run.choose(experiment)
    await run.obey(until=step)
    return run


# --- Faults from outside -------------------------------------------------------------------------


async def test_frozen_node_ends_a_split_before_any_result_of_the_write() -> None:
    run, strips = await at_step("fork", "on one side"), []
    run.on_frame = lambda: strips.append(run.strip)
    run.world.pause("n4")  # Like `kill -STOP`, this is no injected fault.
    run.press("c")
    await run.wait(8)
    assert run.progress.run.end_reason in ("n4 stopped responding", "its write wasn't confirmed")
    assert not any("saved" in strip or "keep" in strip for strip in strips)
    assert run.line == "Next, press  c  to heal the split."
    await run.obey(until="n4 responds again")


async def test_unconfirmed_write_ends_the_experiment(monkeypatch) -> None:
    run = await at_step("hint", "will miss")
    monkeypatch.setattr("tui.dashboard.demo.situation.Situation.is_saved", lambda _: False)
    await run.click()
    assert "its write wasn't confirmed" in run.strip


@pytest.mark.parametrize("role", ["wiped", "victim"])
async def test_frozen_node_that_was_just_restarted_is_named_until_it_responds(role) -> None:
    run = await at_step("lost hint", "wipe the disk")
    experiment = run.progress.run
    run.press("c")
    while not (experiment.wiped and run.world.hosts[getattr(experiment, role)].running):
        await run.next_frame(5 * MS)
    node = getattr(experiment, role)
    run.world.pause(node)
    await run.wait(8)
    assert f"{node} stopped responding" in run.strip
    await run.obey(until=f"Wait until {node} responds again.")
    await run.wait(40)
    assert named_key(run.line) is None
    run.choose("rebuild")
    await run.wait_for(f"Wait until {node} responds again.", seconds=1)
    run.world.resume(node)
    await run.wait_for("to kill", seconds=40)


# --- Failed requests -----------------------------------------------------------------------------


@pytest.mark.parametrize(("size", "tab"), [((80, 24), "2"), ((80, 24), "6"), ((60, 18), "1")])
async def test_failed_requests_are_counted_on_every_tab_and_in_a_small_window(size, tab) -> None:
    run = await at_step("fork", "on one side", size, operations_per_s=0)
    for _ in range(3):  # The side of n5 has only two nodes.
        run.world.ask("n5", GetRequest(b"cart", r=3), lambda _: None)
    run.press(tab)
    await run.wait(5)
    assert re.search("3 reads (by other clients )?failed", run.strip)


@pytest.mark.parametrize("page", ["Introduction", "Summary"])
async def test_failed_requests_are_counted_outside_the_experiments(page) -> None:
    if page == "Summary":
        run = await at_step("compare", "for the summary", operations_per_s=0)
    else:
        run = ReaderRun(operations_per_s=0)
    await run.click()
    assert "failed" not in run.strip
    for name in ("n2", "n3", "n4"):
        run.world.pause(name)
    run.world.ask("n1", GetRequest(b"cart", r=3), lambda _: None)
    run.run(3)
    for name in ("n2", "n3", "n4"):
        run.world.resume(name)
    await run.run(10).wait(1)
    assert page in run.strip
    assert re.search("1 (other )?(request|read)[a-z ]* failed", run.strip)


@pytest.mark.parametrize("seed", [1, 2, 4])
async def test_no_request_goes_to_a_node_that_has_not_joined(seed) -> None:
    run = await at_step("join", "add a node", operations_per_s=100, seed=seed)
    await run.click()
    await run.wait(3)
    requests = [sample.rates.key_requests for sample in run.feed.view.nodes["n6"].samples]
    assert sum(each.tried for each in requests) > 0
    assert "failed" not in run.strip


# --- The user's keys -----------------------------------------------------------------------------


async def test_keys_do_nothing_in_a_window_that_shows_nothing() -> None:
    run = ReaderRun((40, 10))
    await run.next_frame()
    for key in "cka":
        run.press(key)
    await run.wait(2)
    assert [host.running for host in run.world.hosts.values()] == [True] * 5
    run.size = 80, 24
    await run.next_frame()
    await run.click("k")
    assert "was killed" in run.strip


async def test_own_write_is_the_reason_for_the_end() -> None:
    run = await at_step("hint", "will miss")
    run.dashboard.keys.submit_request(KeyRequest("put", "cart", "mine"))
    await run.wait(1)
    assert "you sent your own write" in run.strip


async def test_write_prompt_never_opens_in_the_past() -> None:
    run = await at_step("hint", "experiment 2")
    run.press("space")
    run.press("w")
    assert (run.scene.typing, run.scene.notice) == (None, SHOWING_PAST)
    run.press("r")
    assert run.scene.walk is not None
    run.press("w")
    assert run.scene.typing is not None
    assert not run.scene.frozen


async def test_strip_says_that_the_demo_ignores_the_users_quorum() -> None:
    run = await at_step("hint", "will miss")
    run.dashboard.keys.set_quorums(Quorums(w=3))
    await run.click()
    assert "The demo writes with W=2." in run.strip


async def test_first_start_of_a_simulation_keeps_the_introduction() -> None:
    run = ReaderRun()
    run.dashboard.experiments.on_rewind()
    await run.next_frame()
    assert "for the guided demo" in run.line


# --- Earlier steps -------------------------------------------------------------------------------


async def test_steps_that_no_frame_has_shown_are_kept() -> None:
    run = await at_step("compare", "gives up")
    run.press("c")
    run.dashboard.frame = lambda *_: run.frame
    while run.progress.active_run is not None:
        await run.next_frame()
    run.press("c")
    await run.wait(1)
    run.press("c")
    del run.dashboard.frame
    await run.click("pageup")
    assert "Summary" in run.strip
    await run.click("pageup")
    assert "CAP theorem" in run.strip


async def test_earlier_step_is_the_screen_from_before_the_interruption() -> None:
    run = await at_step("rebuild", "skip to")
    victim = run.progress.run.victim
    other = next(name for name in run.world.hosts if name != victim)
    run.run(f"kill {other}")
    run.dashboard.frame(run.scene, *run.size)  # The runner hasn't noticed the fault yet.
    await run.wait(2)
    await run.click("pageup")
    assert f"{victim} stays dead" in run.strip
    assert "were killed" not in run.text
