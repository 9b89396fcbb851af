"""Tests of the dashboard inside the talk, with real key events and simulated nodes."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager
from unittest.mock import AsyncMock

import pytest
from textual.events import Key

from cluster.config import MS
from talk.stage.app import QUIT_GUARD_S, StageApp, StageOptions
from talk.stage.dashboard import NOT_RUNNING
from talk.stage.performance import OFF_SCRIPT, RunningTalk
from talk.stage.simulated import SimulatedBackend
from tests.talk.small_decks import read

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
KEY_NAMES = {":": "colon", "?": "question_mark", "/": "slash", " ": "space"}


class Stage:
    def __init__(self, options: StageOptions) -> None:
        self.now_s = 1000.0
        self.talk = RunningTalk(read(DECK), SimulatedBackend(1))
        self.app = StageApp(self.talk, options, {}, lambda: self.now_s)

    async def press(self, *keys: str) -> None:
        for key in keys:
            await self.app.on_event(Key(KEY_NAMES.get(key, key), key if len(key) == 1 else None))
        await self.wait(100)

    async def command(self, line: str) -> None:
        await self.press(":", *line, "enter")

    async def wait(self, duration_ms: int) -> None:
        await asyncio.sleep(0.05)
        await self.talk.wait_until_idle()
        await self.talk.backend.pass_time(duration_ms * MS)
        self.app.tick()

    @property
    def audience_text(self) -> str:
        return "\n".join(self.app.frame.lines())

    @property
    def terminal_text(self) -> str:
        return "\n".join(self.app.query_one("FrameView").render_line(y).text for y in range(24))

    @property
    def running(self) -> set[str]:
        return {name for name, node in self.talk.view.nodes.items() if node.process == "running"}


@asynccontextmanager
async def open_stage(start: int = 0, *, is_rehearsal: bool = False) -> AsyncGenerator[Stage]:
    stage = Stage(StageOptions(start=start, is_rehearsal=is_rehearsal))
    async with stage.app.run_test(size=(80, 24)):
        await stage.wait(100)
        await stage.wait(100)
        yield stage
    await stage.talk.stop()
    assert stage.app.failure is None


async def test_clicker_walks_through_the_stages_before_it_returns_to_the_slide() -> None:
    async with open_stage() as stage:
        await stage.press("D")
        await stage.command("kill n2")
        await stage.wait(2000)
        await stage.press("r", "pagedown", " ", "pageup")
        assert stage.app.dashboard.walk.stop.stage == "suspected"
        await stage.press("escape", "pagedown")
        assert stage.app.dashboard is None


async def test_looking_and_rejected_faults_change_nothing() -> None:
    async with open_stage() as stage:
        await stage.press("D", *"234568901", " ", "L", "K", *"other", "enter")
        await stage.command("start n1")
        await stage.press("D", " ")
        await stage.wait(1500)
        assert stage.talk.view.followed.key == "answer"
        assert (stage.talk.director.caption, stage.talk.renewed) == ("Two are left.", 1)
        assert [result.state for result in stage.talk.claim_results] == ["held", "held"]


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


async def test_one_d_returns_from_a_selected_link_or_a_sheet() -> None:
    async with open_stage() as stage:
        for key in ("tab", "?", "e", "o"):
            await stage.press("D")
            await stage.press(key)
            assert stage.app.dashboard.has_open_sheet, key
            await stage.press("D")
            assert stage.app.dashboard is None, key


async def test_repeated_q_ends_the_talk_only_after_a_pause() -> None:
    async with open_stage() as stage:
        await stage.press("D")
        for _ in range(4):
            stage.now_s += QUIT_GUARD_S / 2
            await stage.press("q")
        assert not stage.app.has_quit
        stage.now_s += QUIT_GUARD_S
        await stage.press("q")
        assert stage.app.has_quit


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


async def test_rehearsal_is_read_only() -> None:
    async with open_stage(is_rehearsal=True) as stage:
        await stage.press("D")
        await stage.command("kill n1")
        await stage.command("put answer C")
        assert (len(stage.running), stage.talk.director.is_off_script) == (3, False)


@pytest.mark.wording
async def test_slide_without_a_running_cluster_says_where_the_dashboard_works() -> None:
    async with open_stage(start=2) as stage:
        await stage.press("D")
        assert stage.app.slide_scene().notice.endswith("4, Enter, D")
        await stage.press("left", "D")
        assert (stage.app.dashboard, stage.app.slide_scene().notice) == (None, NOT_RUNNING)
        await stage.press("N", "D")
        assert "D q to slide 2" in stage.terminal_text


@pytest.mark.wording
async def test_talk_key_names_the_way_back_instead_of_a_second_talk() -> None:
    async with open_stage(start=3) as stage:
        await stage.press("D", "T")
        assert "Press D to return to slide 4" in stage.terminal_text


async def test_playground_leads_to_a_question_and_then_restarts_with_the_demo_key() -> None:
    async with open_stage(start=3) as stage:
        await stage.press("D", "k", "k")
        await stage.press("D", " ", " ")
        assert stage.talk.director.slide.question
        await stage.press("left", "D")
        await stage.wait(1000)
        assert stage.app.dashboard is not None
        assert stage.app.dashboard.displayed_scene().view.followed.was_stored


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
