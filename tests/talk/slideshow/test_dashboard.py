"""Tests of the dashboard inside the talk, with real key events and simulated nodes."""

from __future__ import annotations

from functools import partial
from unittest.mock import AsyncMock

import pytest

from cluster.config import MS
from talk.slideshow.app import KEYS
from talk.slideshow.performance import OFF_SCRIPT, REPLACED
from talk.slideshow.quit_question import QUIT_QUESTION
from tests.talk.slideshow.keyboard import open_deck

DECK = """\
Kill
===
```live
nodes
```
```cue
start nodes=3 answers=1 partitions=8
on enter
write answer B n1
```
```cue
on key
kill n3
sleep 1s
say "Two are left."
```
```claim
two keep running: running >= 2 always
two are left: running = 2 at end
```
<!-- speaker_note: A private remark. -->
<!-- end_slide -->
Same cluster
===
```live
nodes
```
<!-- end_slide -->
Only text
<!-- end_slide -->
Break it
===
```cue
start nodes=3 answers=1 partitions=8 key=demo fresh
sleep 60s
```
<!-- end_slide -->
<!-- talk: {question: 1} -->
Why?
"""
open_stage = partial(open_deck, DECK)


@pytest.mark.slow
@pytest.mark.parametrize(("request_line", "is_large"), [("write answer B n1", True), ("", False)])
async def test_large_picture_opens_only_on_a_slide_that_follows_a_key(
    request_line: str, *, is_large: bool
) -> None:
    async with open_deck(DECK.replace("write answer B n1", request_line or "sleep 1s")) as stage:
        await stage.press("D")
        assert ("z all panels" in stage.terminal_text) == is_large
        assert ("Membership" in stage.terminal_text) != is_large


@pytest.mark.slow
async def test_clicker_walks_through_the_stages_before_it_returns_to_the_slide() -> None:
    async with open_stage() as stage:
        await stage.press("D")
        await stage.command("kill n2")
        await stage.wait(2000)
        await stage.press("r", "pagedown", " ", "pageup")
        assert stage.app.dashboard.walk.stop.stage == "suspected"
        await stage.press("escape", "pagedown")
        assert stage.app.dashboard is None


@pytest.mark.slow
async def test_looking_and_rejected_faults_change_nothing() -> None:
    async with open_stage() as stage:
        await stage.press("D", *"234568901", " ", "L", "K", *"other", "enter")
        await stage.command("start n1")
        await stage.press("D", " ")
        await stage.wait(1500)
        assert stage.talk.view.followed.key == "answer"
        assert (stage.talk.director.caption, stage.talk.renewed) == ("Two are left.", 1)
        assert [result.state for result in stage.talk.claim_results] == ["held", "held"]


@pytest.mark.slow
@pytest.mark.real
async def test_the_replay_with_a_master_has_the_actions_of_the_cues() -> None:
    async with open_stage() as stage:
        await stage.press(" ")
        await stage.press("D", "M")
        assert "write B › kill n3" in stage.terminal_text
        await stage.press("q")
        assert "with a master" in stage.terminal_text
        assert stage.app.dashboard.reruns.table is None


@pytest.mark.slow
async def test_dashboard_can_rewind_to_before_it_was_opened() -> None:
    async with open_stage() as stage:
        before_kill = stage.talk.backend.now - 50 * MS
        await stage.press(" ")
        await stage.press("D")
        dashboard = stage.app.dashboard
        assert dashboard is not None
        assert dashboard.displayed_scene().view.nodes["n3"].process == "gone"
        dashboard.feed.playback.seek(before_kill, stage.talk.backend.now)
        assert dashboard.displayed_scene().view.nodes["n3"].process == "running"


@pytest.mark.slow
async def test_prompts_sheets_and_scrolling_get_the_return_keys_first() -> None:
    async with open_stage() as stage:
        for key in ("D", "q", "pageup", "pagedown"):
            await stage.press("D", key)
            assert (stage.app.dashboard, stage.talk.director.key_presses) == (None, 0)
        await stage.press("D")
        for keys in (": q D escape", "? pagedown q", "e q", "o q", "6 pageup pagedown"):
            dashboard = stage.app.dashboard
            await stage.press(*keys.split())
            assert stage.app.dashboard is dashboard is not None, keys
        stage.app.press("next")
        assert (stage.app.dashboard, stage.talk.director.key_presses) == (None, 0)


@pytest.mark.slow
async def test_one_d_returns_from_a_selected_link_or_a_sheet() -> None:
    async with open_stage() as stage:
        for key in ("tab", "?", "e", "o"):
            await stage.press("D")
            await stage.press(key)
            assert stage.app.dashboard.has_open_sheet, key
            await stage.press("D")
            assert stage.app.dashboard is None, key


@pytest.mark.slow
async def test_q_after_the_dashboard_asks_however_late_or_often_it_is_pressed() -> None:
    async with open_stage() as stage:
        await stage.press("D")
        for _ in range(4):
            stage.now_s += 60
            await stage.press("q")
        assert (stage.app.has_quit, stage.app.slide_scene().notice) == (False, QUIT_QUESTION)
        await stage.press("y")
        assert stage.app.has_quit


@pytest.mark.slow
@pytest.mark.parametrize("key", ["q", "escape"])
async def test_cancelling_a_pending_dashboard_stays_on_the_slide_and_q_then_asks(key: str) -> None:
    async with open_stage() as stage:
        stage.app.action_press("again")
        assert stage.talk.director.preparing
        stage.app.action_press("dashboard")
        stage.app.action_press(KEYS[key])
        await stage.wait(100)
        assert not stage.talk.director.preparing
        assert (stage.app.has_quit, stage.app.dashboard) == (False, None)
        assert stage.talk.director.place == 0
        assert stage.app.slide_scene().notice != QUIT_QUESTION
        await stage.press("q")
        assert (stage.app.has_quit, stage.app.slide_scene().notice) == (False, QUIT_QUESTION)


@pytest.mark.slow
async def test_declining_to_quit_does_not_advance_the_slide() -> None:
    async with open_stage() as stage:
        await stage.press("D", "q", "q", "n")
        assert (stage.app.has_quit, stage.talk.director.key_presses) == (False, 0)
        assert stage.app.slide_scene().notice != QUIT_QUESTION


@pytest.mark.slow
@pytest.mark.parametrize("command", ["kill n1", "put answer C"])
async def test_change_stops_an_unfinished_slide_and_space_restarts_it(command: str) -> None:
    async with open_stage() as stage:
        await stage.press(" ")
        before = stage.app.slide_scene()
        await stage.press("D", ":", *command, "enter")
        await stage.wait(1500)
        await stage.press("q")
        after = stage.app.slide_scene()
        assert (after.caption, after.results) == ("", before.results)
        assert after.scene.now == before.scene.now
        assert after.notice.startswith(OFF_SCRIPT)
        await stage.press(" ")
        assert stage.talk.shown[-1].results == before.results
        assert (stage.talk.director.place, stage.running) == (0, {"n1", "n2", "n3"})


@pytest.mark.slow
async def test_slide_after_a_changed_one_gets_a_new_cluster(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    async with open_stage() as stage:
        prepare = AsyncMock(wraps=stage.talk.backend.prepare)
        monkeypatch.setattr(stage.talk.backend, "prepare", prepare)
        await stage.press(" ")
        await stage.wait(1500)
        await stage.press("D", "k", "k")
        assert len(stage.running) == 1
        await stage.press("q", " ")
        assert (stage.talk.director.place, stage.running) == (1, {"n1", "n2", "n3"})
        assert prepare.call_args.kwargs["fresh"], "real nodes would otherwise only undo the faults"
        assert stage.app.slide_scene().notice == REPLACED
        await stage.press("4", "enter")
        assert not stage.app.slide_scene().notice


@pytest.mark.slow
async def test_rehearsal_is_read_only() -> None:
    async with open_stage(is_rehearsal=True) as stage:
        await stage.press("D")
        await stage.command("kill n1")
        await stage.command("put answer C")
        assert (len(stage.running), stage.talk.director.is_off_script) == (3, False)


@pytest.mark.slow
async def test_slide_without_a_running_cluster_says_where_the_dashboard_works() -> None:
    async with open_stage(start=2) as stage:
        await stage.press("D")
        assert stage.app.slide_scene().notice.endswith("4, Enter, D")
        await stage.press("left", "D")
        assert stage.app.dashboard is None
        assert stage.app.slide_scene().notice == "this slide isn't running; press N, and then D"
        await stage.press("N", "D")
        assert "D q to slide 2" in stage.terminal_text


@pytest.mark.slow
async def test_talk_key_names_the_way_back_instead_of_a_second_talk() -> None:
    async with open_stage(start=3) as stage:
        await stage.press("D", "T")
        assert "Press D to return to slide 4" in stage.terminal_text


@pytest.mark.slow
async def test_playground_leads_to_a_question_and_then_restarts_with_the_demo_key() -> None:
    async with open_stage(start=3) as stage:
        await stage.press("D", "k", "k")
        await stage.press("D", " ", " ")
        assert stage.talk.director.slide.question
        await stage.press("left", "D")
        await stage.wait(1000)
        assert stage.app.dashboard is not None
        assert stage.app.dashboard.displayed_scene().view.followed.was_stored


@pytest.mark.slow
async def test_audience_sees_the_dashboard_but_no_typed_text_or_notes() -> None:
    async with open_stage() as stage:
        await stage.press("e")
        assert "private" in stage.terminal_text
        assert "private" not in stage.audience_text + stage.app.frame.words
        await stage.press("D")
        for keys in (":secret", "/secret", "Ksecret", "wsecret", (*":secret", "enter")):
            await stage.press(*keys)
            assert "secret" in stage.terminal_text
            assert "secret" not in stage.audience_text
            assert "Overview" in stage.audience_text
            await stage.press("escape")
