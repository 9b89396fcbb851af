"""Tests the guided demo's strip and keys: the first screen, the earlier steps, and what is never hidden."""

from __future__ import annotations

import re

import pytest
from msgspec.structs import replace

from cluster.observe.view.model import ClusterView
from cluster.protocol.messages import GetRequest, PutRequest, ReadResponse
from tests.tui.dashboard import obedient_reader
from tests.tui.dashboard.lesson_judge import unexplained_terms
from tests.tui.dashboard.obedient_reader import ReaderRun, speed_up
from tui.dashboard.demo import pages
from tui.dashboard.demo.model import Step
from tui.dashboard.demo.narration import narrate

pytestmark = pytest.mark.slow

SIZES = (80, 24), (120, 36)


@pytest.fixture(autouse=True)
def _fast_experiments(monkeypatch: pytest.MonkeyPatch) -> None:
    speed_up(monkeypatch)


async def after_kill(size: tuple[int, int] = (80, 24), **options) -> ReaderRun:
    run = ReaderRun(size, **options)
    await run.next_frame()
    await run.click("k")
    return run


def running(run: ReaderRun) -> set[str]:
    return {name for name, host in run.world.hosts.items() if host.running}


# --- The first screen and the introduction -------------------------------------------------------


@pytest.mark.parametrize("size", SIZES)
async def test_first_screen_is_a_dashboard_and_c_lights_the_views_of_each_step(size) -> None:
    run = ReaderRun(size)
    await run.next_frame()
    assert "This live cluster of 5 equal nodes" in run.strip
    assert "k kill" in run.lines[-1]
    assert not run.narration.focus
    for views in ("ring", "ranking"), ("membership", "messages"), ("membership", "messages"):
        await run.click("c")
        assert run.narration.focus == views
        middle = "ranking" if "ranking" in views else "Messages"
        assert all(title in run.text for title in ("Ring", "Membership", middle, "Recovery"))
    assert len(running(run)) == 5
    await run.click("c")
    assert len(running(run)) == 4


async def test_k_during_the_introduction_starts_the_first_experiment() -> None:
    run = ReaderRun()
    await run.next_frame()
    await run.click("c")
    await run.click("k")
    assert "Experiment 1 of 6" in run.strip
    assert len(running(run)) == 4


async def test_experiments_are_counted_only_after_the_cluster_has_formed() -> None:
    run = ReaderRun()
    await run.next_frame()
    unformed = replace(run.scene, view=ClusterView())
    narration = narrate(unformed, "overview", Step(("Wait.",)), run.progress, is_guided=True)
    assert narration.heading == ("Guided demo",)
    assert run.narration.heading == ("Guided demo: 6 experiments",)


@pytest.mark.long
async def test_k_skips_the_introduction_and_still_explains_each_term() -> None:
    run, strips = ReaderRun(), []
    run.on_frame = lambda: strips.append(run.strip)
    await run.next_frame()
    await run.click("k")
    await run.obey(until="experiment 3")
    assert not any("Introduction" in strip for strip in strips)
    assert unexplained_terms(strips) == []


async def test_r_and_space_walk_through_the_recovery_and_return_to_the_result() -> None:
    run = await after_kill()
    await run.click("s")
    await run.wait_for("experiment 2")
    result, stages = run.strip, []
    assert re.search(r"r replay .*e explain .*\d+ writes/s .*fault \d+ s ago", run.lines[-1])
    run.press("r")
    while run.scene.walk is not None:
        stages.append(run.scene.walk.stage)
        run.press("space")
    await run.next_frame()
    assert len(stages) > 4
    assert run.strip == result


# --- Going back ----------------------------------------------------------------------------------


@pytest.mark.parametrize("size", SIZES)
async def test_page_up_shows_earlier_steps_and_page_down_acts_only_in_the_present(size) -> None:
    run = await after_kill(size)
    events = [run.narration.caption]
    for _ in range(4):
        await run.click()
        events.append(run.narration.caption)
    faults, stored = list(run.wiretap.faults), run.stored("n1")
    for caption in reversed(events[:-1]):
        await run.click("pageup")
        assert run.narration.caption == caption
        assert "EARLIER" in run.text
        assert re.search("[Nn]othing was undone", run.strip)
    for caption in events[1:]:
        await run.click()
        assert run.narration.caption == caption
    await run.wait(2)
    assert "EARLIER" not in run.text
    assert (list(run.wiretap.faults), run.stored("n1")) == (faults, stored)
    await run.click()
    assert "Stale read: " in run.strip


async def test_other_key_on_an_earlier_step_only_returns_to_the_present() -> None:
    run = await after_kill()
    await run.click("pageup")
    assert "nothing was undone" in run.strip
    await run.click("s")
    await run.wait(2)
    assert "EARLIER" not in run.text
    assert "will miss" in run.line


async def test_earlier_steps_are_bounded(monkeypatch) -> None:
    monkeypatch.setattr(pages, "PAGES_MAX", 2)
    run = ReaderRun()
    await run.next_frame()
    for key in ["pagedown"] * 4 + ["pageup"] * 2:
        await run.click(key)
    run.press("pageup")
    assert run.dashboard.state.notice == "There is no earlier step."
    await run.next_frame()
    assert "Quorum: " in run.strip


@pytest.mark.parametrize("tab", ["4", "5", "6", "8"])
async def test_tab_that_scrolls_keeps_its_keys_and_says_how_to_return(tab) -> None:
    run = await after_kill()
    for key in (tab, "pagedown", "pageup"):
        run.press(key)
    await run.wait(2)
    assert run.line.startswith("Experiment 1 is waiting. Press  1  to return to it")
    await run.click("1")
    assert "will miss" in run.line


async def test_page_keys_change_no_step_while_the_help_is_open() -> None:
    run = await after_kill()
    for key in ("question_mark", "pagedown", "pagedown", "pageup"):
        run.press(key)
    assert run.progress.run.granted == 1
    assert not run.dashboard.guide.shows_earlier_step


# --- What the guide never hides ------------------------------------------------------------------


async def test_unexpected_alarm_returns_to_the_present_and_ends_the_spotlight() -> None:
    run = ReaderRun((120, 36))
    await run.next_frame()
    for key in ("pagedown", "pagedown", "pageup"):
        await run.click(key)
    run.run("kill n2", 2)
    await run.next_frame()
    assert "EARLIER" not in run.text
    assert "n2" in run.lines[1]
    assert not run.narration.focus


async def test_alarm_that_the_experiment_does_not_explain_has_the_whole_verdict() -> None:
    run = await after_kill(architecture="single", partitions=1)
    assert "All requests fail." in run.text
    assert run.narration.is_alarmed
    assert not run.narration.focus


@pytest.mark.long
@pytest.mark.parametrize("size", SIZES)
async def test_failed_requests_are_counted_until_the_fault_ends(size) -> None:
    run = ReaderRun(size, operations_per_s=0)
    run.choose("fork")
    await run.obey(until="on one side")
    assert "failed" not in run.strip
    responses = []
    for _ in range(3):  # The side of n5 has only two nodes.
        run.world.ask("n5", GetRequest(b"cart", r=3), responses.append)
    await run.obey(until="heal the split")
    await run.wait(20)
    assert sum(not isinstance(each, ReadResponse) for each in responses) == 3
    assert re.search("3 reads (by other clients )?failed", run.strip)
    await run.obey(until="see what a client reads")
    assert "failed" not in run.strip


async def test_failed_write_is_not_called_a_read() -> None:
    run = ReaderRun(operations_per_s=0)
    run.choose("fork")
    await run.obey(until="on one side")
    run.world.ask("n5", PutRequest(b"other", b"value", w=3, pw=3), lambda _: None)
    await run.wait(6)
    assert re.search("1 (other request|request by other clients) failed", run.strip)


@pytest.mark.parametrize("way", ["escape", "fault"])
async def test_escape_or_the_users_own_fault_returns_to_the_full_dashboard(way) -> None:
    run = await after_kill((120, 36))
    assert "Events" not in "".join(run.lines[1:])
    run.press("escape") if way == "escape" else run.enter("pause n3")
    await run.wait(2)
    assert "Events" in "".join(run.lines[1:])
    assert run.narration.caption is None
    assert "press  c  to start n1" in run.line.lower()


# --- Lessons and the summary ---------------------------------------------------------------------


async def test_lesson_is_absent_if_another_mechanism_produced_the_result() -> None:
    run = ReaderRun()
    run.choose("lost hint")
    await run.obey(until="compare their data")
    run.world.ask("n2", GetRequest(run.wiretap.key, r=3), lambda _: None)
    await run.wait(2)
    await run.click()
    assert "in another way" in run.strip
    assert "Anti-entropy" not in run.strip
    assert [move.outcomes[0].term for _, move in run.progress.lessons] == ["Read repair"]


@pytest.mark.long
@pytest.mark.parametrize("size", SIZES)
async def test_summary_has_only_the_experiments_that_reached_their_result(size) -> None:
    run = await after_kill(size)
    await run.obey(until="on one side")
    run.choose("compare")
    await run.obey(until="for the summary")
    await run.click()
    terms = [term for _, term in run.narration.summary]
    assert terms == ["Failure detection", "Sloppy quorum", "Hinted handoff", "CAP theorem"]
    assert "Hinted handoff" in run.text
    scene = replace(run.scene, capabilities=run.scene.capabilities | {"open tutorial", "open talk"})
    offer = "".join(run.dashboard.frame(scene, *size).lines())
    assert re.search(r"Press  c  .* t  for the tutorial, or  T  for the talk\.", offer)
    run.press("pagedown")
    await run.wait_for("Done.")
    await run.click("pageup")
    assert "Summary" in run.strip


async def test_comparison_without_a_trade_off_has_no_lesson(monkeypatch) -> None:
    carts = obedient_reader.simulated_carts()
    alike = tuple(replace(carts[-1], design=story.design) for story in carts)
    monkeypatch.setattr(obedient_reader, "simulated_carts", lambda: alike)
    run = ReaderRun()
    run.choose("compare")
    await run.obey(until="for the summary")
    assert "The picture shows what each design did" in run.strip
    assert "CAP theorem" not in run.strip
