"""Tests of going back during a talk, and of resuming a talk after a crash."""

from __future__ import annotations

import os
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from cluster.config import MS
from talk.presenter.bookmark import Bookmark
from talk.presenter.follower import TalkTimingTracker
from talk.presenter.model import PresenterSnapshot
from talk.presenter.state import build_presenter_snapshot
from talk.presenter.timing import build_deck_outline
from talk.rehearsal import UNKNOWN
from talk.slideshow.app import ResumePoint, SlideshowApp, SlideshowOptions
from talk.slideshow.backends.simulated import SimulatedBackend
from talk.slideshow.navigation import NOT_RUN, UNFINISHED
from talk.slideshow.painting import paint_slide
from talk.slideshow.performance import RunningTalk
from tests.talk.small_decks import read

pytestmark = pytest.mark.slow

DEMO = """
===
```live
nodes
```
```cue
start nodes=2 answers=1 fresh
on key
kill n2
```
```claim
one is left: running = 1 at end
```
<!-- end_slide -->
"""
TEXT = f"Title\n<!-- end_slide -->\nTwo{DEMO}Three{DEMO}Four{DEMO}<!-- talk: {{question: 1}} -->\nWhy{DEMO}"


class Speaker:
    def __init__(self) -> None:
        self.now_s = 1000.0
        self.talk = RunningTalk(read(TEXT), SimulatedBackend(1))
        self.bookmark = Bookmark(self.talk.deck)
        options = SlideshowOptions(resume_point=self.bookmark.resume_point)
        self.app = SlideshowApp(self.talk, options, {}, lambda: self.now_s)
        self.app.on_tick.append(lambda: self.bookmark.update(self.app))
        self.talk.go_to_slide(0)

    async def press(self, keys: str) -> int:
        """Press the keys, and return the number of the displayed slide."""
        for key in keys.split():
            self.app.action_press(key)
            await self.talk.wait_until_idle()
            await self.talk.backend.pass_time(300 * MS)
            self.app.tick()
        return self.app.slide_scene().slide.number

    def presenter_view(self) -> PresenterSnapshot:
        outline = build_deck_outline(self.talk.deck, UNKNOWN)
        tracker = TalkTimingTracker(5)
        return build_presenter_snapshot(self.talk, tracker, self.app, outline, UNKNOWN, 0)


@pytest.fixture(name="speaker")
async def _speaker(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Speaker]:
    monkeypatch.setattr("talk.presenter.bookmark.user_state_path", lambda _name: tmp_path)
    speaker = Speaker()
    yield speaker
    await speaker.talk.stop()


@pytest.mark.parametrize(
    "keys", ["backward backward", "2 forward", "first space space", "backward " * 5 + "space space"]
)
async def test_going_back_shows_the_last_picture_and_keeps_the_cluster(
    speaker: Speaker, keys: str
) -> None:
    await speaker.press("space space")
    last = speaker.app.slide_scene()
    assert await speaker.press("space space") == 3
    before = (speaker.talk.renewed, speaker.talk.director.visit, speaker.talk.claim_results)
    assert await speaker.press(keys) == 2
    assert speaker.app.slide_scene().scene.view is last.scene.view
    assert [result.state for result in speaker.app.slide_scene().results] == ["held"]
    assert await speaker.press("space space") == 3
    assert speaker.talk.past_slide is None
    assert (speaker.talk.renewed, speaker.talk.director.visit, speaker.talk.claim_results) == before


@pytest.mark.parametrize("node", ["", "1"])
async def test_going_back_one_step_undoes_nothing(speaker: Speaker, node: str) -> None:
    await speaker.press(f"space {node}")
    before_kill = speaker.app.slide_scene().scene.view
    await speaker.press("space")
    runs = list(speaker.talk.director.runs)
    assert await speaker.press("backward") == 2
    assert speaker.app.slide_scene().scene.view is before_kill
    assert await speaker.press("space") == 2
    assert speaker.talk.past_slide is None
    assert (speaker.talk.director.runs, speaker.talk.renewed) == (runs, 1)
    assert await speaker.press("again backward") == 1


async def test_presenter_view_follows_the_displayed_slide(speaker: Speaker) -> None:
    await speaker.press("space space space backward")
    view = speaker.presenter_view()
    assert (view.number, [claim.state for claim in view.claims]) == (2, ["held"])


@pytest.mark.parametrize(
    ("keys", "announcement", "number", "is_live", "starts_cluster"),
    [
        ("space space backward", "return to the running step of: Two", 2, True, False),
        ("space space space backward", "return to the running step of: Three", 3, True, False),
        ("space space space backward backward", "show the next step", 2, False, False),
        ("space space backward backward", "show the next slide", 2, False, False),
        ("space ask after forward space", "return to the talk: Two", 2, False, False),
        ("space ask after forward backward", "run this slide from its beginning", 2, True, True),
        ("space space ask after forward backward", "next slide: Three", 3, True, True),
    ],
)
async def test_presenter_view_announces_what_the_next_key_does(
    speaker: Speaker, keys: str, announcement: str, number: int, is_live: bool, starts_cluster: bool
) -> None:
    await speaker.press(keys)
    assert speaker.presenter_view().space.startswith(announcement)
    clusters = speaker.talk.renewed
    assert await speaker.press("space") == number
    assert (speaker.talk.past_slide is None) == is_live
    assert (speaker.talk.renewed > clusters) == starts_cluster


async def test_slide_does_not_show_the_previous_cluster_while_its_own_starts(
    speaker: Speaker,
) -> None:
    await speaker.press("space space")
    assert "n2" in "".join(paint_slide(speaker.app.slide_scene(), 80, 24).lines())
    speaker.app.action_press("space")
    assert "n2" not in "".join(paint_slide(speaker.app.slide_scene(), 80, 24).lines())


@pytest.mark.parametrize("way_back", ["backward", "space space"])
@pytest.mark.parametrize(("keys", "is_finished"), [("space", False), ("space space", True)])
async def test_after_a_question_only_an_unfinished_slide_restarts_and_says_so(
    speaker: Speaker, keys: str, is_finished: bool, way_back: str
) -> None:
    assert await speaker.press(f"{keys} ask after forward {way_back}") == 2
    assert (speaker.app.slide_scene().notice == UNFINISHED) != is_finished
    assert await speaker.press("space") == (3 if is_finished else 2)


async def test_last_slide_leads_to_the_questions_again_and_again(speaker: Speaker) -> None:
    await speaker.press("4 forward space space")
    assert speaker.app.slide_scene().questions
    speaker.app.press("next")
    await speaker.talk.wait_until_idle()
    assert speaker.talk.director.slide.question == 1
    assert await speaker.press("space space space") == 4
    assert speaker.app.slide_scene().questions


@pytest.mark.parametrize(
    ("keys", "notice"), [("4 forward", NOT_RUN), ("3 forward skip", UNFINISHED)]
)
async def test_clicker_runs_a_skipped_demonstration(
    speaker: Speaker, keys: str, notice: str
) -> None:
    assert await speaker.press(f"{keys} backward") == 3
    assert speaker.app.slide_scene().notice == notice
    assert await speaker.press("forward forward") == 3
    assert speaker.talk.past_slide is None
    assert [result.state for result in speaker.talk.claim_results] == ["held"]
    assert await speaker.press("forward") == 4


async def test_clicker_runs_a_skipped_diagram_that_has_no_cues(speaker: Speaker) -> None:
    diagram = "Three\n===\n```live\nnodes\n```\n<!-- end_slide -->\n"
    speaker.talk.replace_deck(read(TEXT.replace(f"Three{DEMO}", diagram)), 0)
    assert await speaker.press("before 4 forward backward forward") == 3
    assert speaker.talk.past_slide is None


async def test_skipped_demonstration_does_not_inherit_the_faults_of_the_next_slide(
    speaker: Speaker,
) -> None:
    inheriting = DEMO.replace("start nodes=2 answers=1 fresh\n", "")
    speaker.talk.replace_deck(read(TEXT.replace(f"Three{DEMO}", f"Three{inheriting}")), 0)
    await speaker.press("before 3 forward skip forward backward backward forward forward")
    assert speaker.talk.director.slide.number == 3
    assert [run.state for run in speaker.talk.director.runs] == ["done"]


async def test_skipping_a_demonstration_again_keeps_the_live_slide(speaker: Speaker) -> None:
    await speaker.press("3 forward skip")
    visit = speaker.talk.director.visit
    assert await speaker.press("backward skip") == 4
    assert (speaker.talk.past_slide, speaker.talk.director.visit) == (None, visit)


async def test_escape_skips_unless_it_cancels_an_entry(speaker: Speaker) -> None:
    assert await speaker.press("4 close ask close") == 1
    assert not speaker.app.slide_scene().questions
    assert [await speaker.press(key) for key in ("close", "skip", "close")] == [2, 3, 4]


async def test_escape_closes_the_notes_before_it_skips(speaker: Speaker) -> None:
    assert await speaker.press("notes 4 close") == 1
    assert speaker.app.slide_scene().notes_page == 0
    assert await speaker.press("close") == 1
    assert speaker.app.slide_scene().notes_page is None
    assert [await speaker.press(keys) for keys in ("close", "notes skip")] == [2, 3]


@pytest.mark.parametrize("way_back", ["backward", "space space"])
@pytest.mark.parametrize(("keys", "following"), [("space", 2), ("space space", 3)])
async def test_talk_continues_after_a_question_without_skipping_a_demonstration(
    speaker: Speaker, keys: str, way_back: str, following: int
) -> None:
    assert await speaker.press(f"{keys} ask after forward {way_back}") == 2
    assert speaker.talk.renewed == 2
    assert await speaker.press("space") == following
    assert speaker.talk.past_slide is None


async def test_slide_does_not_inherit_the_faults_of_a_question(speaker: Speaker) -> None:
    inheriting = DEMO.replace("start nodes=2 answers=1 fresh\n", "")
    speaker.talk.replace_deck(read(TEXT.replace(f"Three{DEMO}", f"Three{inheriting}")), 0)
    assert await speaker.press("before space space ask after forward space space space space") == 3
    assert [run.state for run in speaker.talk.director.runs] == ["done"]


async def test_edited_deck_keeps_the_displayed_picture(speaker: Speaker) -> None:
    await speaker.press("space space space backward")
    speaker.talk.replace_deck(read(f"New\n<!-- end_slide -->\n{TEXT}"), 3)
    assert await speaker.press("before") == 3
    assert [result.state for result in speaker.app.slide_scene().results] == ["held"]


async def test_node_number_at_the_wrong_step_does_not_leave_the_demonstration(
    speaker: Speaker,
) -> None:
    assert await speaker.press("space space 4 space") == 2
    assert speaker.app.slide_scene().notice
    assert await speaker.press("4 forward") == 4


async def test_new_talk_keeps_its_own_timer_and_ends_the_offer(speaker: Speaker) -> None:
    await speaker.press("space space")
    speaker.now_s += 75
    await speaker.press("space")
    second = Speaker()
    await second.press("space space space")
    second.now_s += 31
    assert (await second.press("before resume"), second.app.elapsed_s) == (3, 31)
    assert not second.app.slide_scene().notice
    await second.talk.stop()


async def test_slide_that_was_renamed_after_a_crash_is_offered(speaker: Speaker) -> None:
    await speaker.press("space")
    assert Bookmark(read(TEXT.replace("Two", "Renamed"))).resume_point == ResumePoint(1, 0)
    assert Bookmark(read("Title")).resume_point is None


@pytest.mark.parametrize(
    "keys",
    ["resume", "3 forward", "space resume", "space backward resume", "space " * 5 + "resume"],
)
async def test_talk_offers_to_resume_after_a_crash(speaker: Speaker, keys: str) -> None:
    await speaker.press("space space")
    speaker.now_s += 75
    await speaker.press("space")
    second = Speaker()
    await second.press("before")
    assert "1:15" in second.app.slide_scene().notice
    assert (await second.press(keys), second.app.elapsed_s) == (3, 75)
    assert not second.app.slide_scene().notice
    await second.talk.stop()


async def test_offer_names_a_question_as_a_question(speaker: Speaker) -> None:
    await speaker.press("ask after forward")
    second = Speaker()
    await second.press("before")
    assert second.app.slide_scene().notice == "press y to resume at question 1, 0:00"
    assert await second.press("resume") == 5
    await second.talk.stop()


async def test_notice_disappears_but_the_talk_can_still_be_resumed(speaker: Speaker) -> None:
    await speaker.press("space space space")
    second = Speaker()
    for seconds, has_notice in ((0, True), (29, True), (1, False), (600, False)):
        second.now_s += seconds
        await second.press("before")
        assert bool(second.app.slide_scene().notice) == has_notice
    assert await second.press("resume") == 3
    await second.talk.stop()


async def test_explicit_start_gets_an_offer_only_after_a_crash(speaker: Speaker) -> None:
    deck = speaker.talk.deck
    await speaker.press("space")
    assert Bookmark(deck, has_explicit_start=True).resume_point == ResumePoint(1, 0)
    speaker.app.has_quit = True
    speaker.bookmark.on_quit(speaker.app)
    assert Bookmark(deck, has_explicit_start=True).resume_point is None
    assert Bookmark(deck).resume_point == ResumePoint(1, 0)


async def test_quitting_keeps_the_position_until_the_last_slide(speaker: Speaker) -> None:
    speaker.bookmark.token = "a" * 14
    await speaker.press("space")
    speaker.bookmark.on_quit(speaker.app)
    saved = Bookmark(speaker.talk.deck)
    assert (saved.resume_point, saved.token) == (ResumePoint(1, 0), "")
    assert await speaker.press("space " * 4) == 4
    speaker.bookmark.on_quit(speaker.app)
    assert Bookmark(speaker.talk.deck).resume_point is None


async def test_only_a_recent_and_intact_bookmark_of_an_ended_talk_is_offered(
    speaker: Speaker, tmp_path: Path
) -> None:
    deck = speaker.talk.deck
    await speaker.press("space")
    (path,) = (tmp_path / "talks").iterdir()
    assert path.stat().st_mode & 0o077 == 0, "the file contains the presenter's token"
    assert Bookmark(deck).resume_point == ResumePoint(1, 0)
    os.utime(path, (0, 0))
    assert Bookmark(deck).resume_point is None
    text = path.read_text()
    still_running = text.replace(str(os.getpid()), str(os.getppid()))
    for unusable in (text[:-2], "", "[]", still_running):
        path.write_text(unusable)
        assert Bookmark(deck).resume_point is None


async def test_finished_slide_keeps_its_result_after_an_earlier_slide_runs(
    speaker: Speaker,
) -> None:
    await speaker.press("3 forward space 2 forward")
    renewed = speaker.talk.renewed
    assert await speaker.press("3 forward") == 3
    assert speaker.talk.renewed == renewed
    assert [result.state for result in speaker.app.slide_scene().results] == ["held"]
    assert await speaker.press("space") == 4
    assert speaker.talk.past_slide is None
