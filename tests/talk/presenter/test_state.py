"""Tests of the data in the presenter's view: scripted actions, slide assertions, and the elapsed
time compared with the plan and with rehearsals.
"""

from __future__ import annotations

import re

import msgspec
import pytest

from cluster.config import SECOND
from talk.deck.model import Deck, Slide
from talk.deck.parser import read_deck
from talk.presenter.cue_text import slide_text_lines
from talk.presenter.model import SlideshowMessage, decode_key_press
from talk.presenter.timing import build_deck_outline
from talk.rehearsal import UNKNOWN, RehearsalTiming, TalkTimings
from tests.talk.presenter.served_talk import presented, small

DIES, RUMOUR = "What happens when a node dies?", "The rumour spreads"
REHEARSED = TalkTimings(
    (
        RehearsalTiming({DIES: 30.0, RUMOUR: 100.0}, {"the others notice": 0.8}),
        RehearsalTiming({DIES: 50.0}, {"the others notice": 1.1}),
        RehearsalTiming({DIES: 40.0}),
    )
)


@pytest.mark.slow
async def test_state_has_the_notes_the_content_and_the_next_slide() -> None:
    async with presented() as talk:
        await talk.press("next")
        moment = talk.moment()
        assert (moment.number, moment.title) == (2, DIES)
        assert moment.notes == (
            "Nobody is in charge. That is the whole point, and it is the problem.",
            "Let it run. Do not talk over the matrix <b>turning</b>.",
        )
        assert [(line.text, line.shown) for line in moment.words] == [
            ("Nobody is in charge.", True),
            ("So nobody can announce it.", False),
        ]
        assert moment.live == "matrix"
        assert moment.next_slide is not None
        assert (moment.next_slide.number, moment.next_slide.title) == (3, RUMOUR)
        await talk.press("next")
        assert all(line.shown for line in talk.moment().words)


def test_next_slide_preview_has_only_the_first_line_of_code() -> None:
    code = "```elixir\ndef of(room) do\n  1\nend\n```"
    (slide,) = read_deck(f"Words.\n\n{code}\n", "deck.md").slides
    assert slide_text_lines(slide) == ["Words.", "def of(room) do", "  1", "end"]
    assert slide_text_lines(slide, full_code=False) == ["Words.", "def of(room) do …"]


@pytest.mark.slow
async def test_space_hint_predicts_the_next_action() -> None:
    async with presented() as talk:
        assert talk.moment().space.endswith(DIES)
        await talk.press("next")
        assert talk.moment().space.endswith("So nobody can announce it.")
        await talk.press("next")
        assert talk.moment().space.endswith("kill n3")
        await talk.press("next")
        assert [line.state for line in talk.moment().cues[:2]] == ["done", "now"]
        await talk.pass_time(3 * SECOND)
        assert talk.moment().cues[2].state == "now"
        await talk.press("next")
        assert talk.moment().states == ("frozen",)
        assert talk.moment().caption == "All know it."
        assert talk.moment().space.endswith(RUMOUR)
        await talk.press("next")
        await talk.press("next")
        assert talk.moment().number == 4
        assert talk.moment().next_slide is None


@pytest.mark.slow
async def test_cue_steps_report_their_start_duration_and_limit() -> None:
    async with presented() as talk:
        await talk.press("next")
        await talk.pass_time(2 * SECOND)
        cues = talk.moment().cues
        assert [line.state for line in cues] == ["next", "then", "then", "then", "then"]
        assert cues[0].text == "kill n3"
        assert cues[1].detail.endswith(" 10 s")
        await talk.press("next")
        await talk.press("next")
        await talk.pass_time(SECOND // 2)
        cues = talk.moment().cues
        assert [line.state for line in cues] == ["done", "now", "next", "then", "then"]
        assert re.findall(r"[\d.]+ s", cues[1].detail) == ["0.6 s", "10 s"]
        assert cues[0].at_s == pytest.approx(2.05, abs=0.2)
        await talk.pass_time(2 * SECOND)
        cues = talk.moment().cues
        took = float(cues[1].detail.split()[0])
        assert 0.3 < took < 2.0, cues[1]
        assert cues[1].detail.endswith(" 10 s")
        assert cues[2].state == "now"


@pytest.mark.slow
async def test_early_presses_leave_a_wait_running() -> None:
    other = "```cue\non key\nwait deaths >= 99 within 60s\n```\n"
    async with presented(deck=small(other)) as talk:
        for _ in range(6):
            await talk.press("next")
        assert [line.state for line in talk.moment().cues] == ["done", "now", "next", *["then"] * 3]


@pytest.mark.slow
async def test_restarted_slide_resets_its_steps() -> None:
    async with presented() as talk:
        await talk.press("next")
        await talk.press("next")
        await talk.press("next")
        await talk.pass_time(3 * SECOND)
        await talk.press("again")
        await talk.pass_time(SECOND)
        cues = talk.moment().cues
        assert [line.state for line in cues] == ["next", "then", "then", "then", "then"]
        assert all(line.at_s < 0 for line in cues)


@pytest.mark.slow
async def test_claims_come_with_what_was_measured_and_what_rehearsals_took() -> None:
    async with presented(REHEARSED) as talk:
        await talk.press("next")
        await talk.press("next")
        await talk.press("next")
        await talk.pass_time(SECOND // 2)
        notice, answers = talk.moment().claims
        assert (notice.state, notice.text) == ("pending", "the others notice")
        assert notice.found.endswith(" 10 s")
        assert notice.bound == "believing-dead n3 = all"
        assert notice.usual_s == (0.8, 1.1)
        assert answers.usual_s == ()
        await talk.pass_time(2 * SECOND)
        assert talk.moment().claims[0].state == "held"
        assert re.match(r"2 \w+ 2 ", talk.moment().claims[0].found)


@pytest.mark.slow
async def test_the_timer_begins_with_the_second_slide() -> None:
    async with presented() as talk:
        talk.wait(60)
        clocks = talk.moment().clocks
        assert (clocks.running, clocks.elapsed_s, clocks.baseline) == (False, 0, "")
        await talk.press("next")
        talk.wait(20)
        clocks = talk.moment().clocks
        assert clocks.running
        assert clocks.elapsed_s == pytest.approx(20, abs=1)
        assert (clocks.total_s, clocks.planned_s) == (600, 60)
        assert talk.moment().spent_s[:2] == (0, clocks.slide_s)


@pytest.mark.slow
async def test_pace_compares_elapsed_time_with_the_slide_plans() -> None:
    async with presented() as talk:
        await talk.press("next")
        talk.wait(59)
        assert talk.moment().clocks.behind_s == 0
        talk.wait(11)
        assert talk.moment().clocks.behind_s == pytest.approx(10, abs=1)
        await talk.press("go", 3)
        assert talk.moment().clocks.behind_s == 0, "the slide has a plan of two minutes"
        await talk.press("go", 4)
        assert talk.moment().clocks.behind_s == pytest.approx(-110, abs=1)
        assert talk.moment().clocks.baseline == "plan"


@pytest.mark.slow
async def test_skipped_slides_do_not_count_as_time_ahead() -> None:
    async with presented() as talk:
        await talk.press("go", 3)
        talk.wait(100)
        clocks = talk.moment().clocks
        assert (clocks.behind_s, clocks.baseline) == (0, "plan")
        assert clocks.total_s == 600 - 60, "the total excludes skipped slides"
        talk.wait(40)
        assert talk.moment().clocks.behind_s == pytest.approx(20, abs=1)
        await talk.press("go", 4)
        assert talk.moment().clocks.behind_s == 0
        assert talk.moment().clocks.plan_share == pytest.approx(120 / 540, abs=0.01)
        await talk.press("go", 2)
        assert 0 <= talk.moment().clocks.plan_share <= talk.moment().clocks.time_share


@pytest.mark.slow
async def test_pace_uses_rehearsal_medians_if_available() -> None:
    async with presented(REHEARSED) as talk:
        await talk.press("next")
        talk.wait(50)
        clocks = talk.moment().clocks
        assert clocks.baseline == "rehearsal"
        assert clocks.behind_s == pytest.approx(10, abs=1)
        await talk.press("go", 4)
        assert talk.moment().clocks.baseline == "plan", "the last slide was never rehearsed"


@pytest.mark.slow
async def test_recovery_options_reflect_what_is_available() -> None:
    async with presented() as talk:
        ways = {way.key: way for way in talk.moment().fallbacks}
        assert list(ways) == ["R", "N", "S", "B", "F5"]
        assert not ways["R"].available, "this deck names no recording"
        assert not ways["S"].available, "nothing live is on the first slide"
        await talk.press("next")
        assert {way.key for way in talk.moment().fallbacks if way.available} == {
            "N",
            "S",
            "B",
            "F5",
        }
        await talk.press("still")
        await talk.press("black")
        assert len(talk.moment().states) == 2
        assert "black" in talk.moment().states
        assert {way.key: way.text for way in talk.moment().fallbacks}["S"] != ways["S"].text


@pytest.mark.slow
async def test_state_round_trips_through_json() -> None:
    async with presented(REHEARSED) as talk:
        for _ in range(3):
            await talk.press("next")
            moment = talk.moment()
            assert msgspec.json.decode(msgspec.json.encode(moment), type=SlideshowMessage) == moment
        assert (
            msgspec.json.decode(msgspec.json.encode(talk.programme), type=SlideshowMessage)
            == talk.programme
        )


def test_question_slides_are_labelled_by_question_number() -> None:
    slides = [Slide(n, f"s{n}", question=q) for n, q in enumerate((0, 0, 1, 1, 12, 0), 1)]
    cards = build_deck_outline(Deck("t", tuple(slides)), UNKNOWN).cards
    assert [card.label for card in cards] == ["1", "2", "1", "1b", "12", "6"]
    assert [card.number for card in cards] == [1, 2, 3, 4, 5, 6]


def test_unplanned_slides_share_the_remaining_time() -> None:
    talk = build_deck_outline(small(), REHEARSED)
    assert [card.plan_s for card in talk.cards] == [0.0, 60.0, 120.0, 420.0]
    assert [card.usual_s for card in talk.cards] == [None, 40.0, 100.0, None]
    assert talk.total_s == 600
    assert talk.rehearsals == 3


@pytest.mark.parametrize(
    "text",
    ["", "{}", "[]", '{"do": "quit"}', '{"do": "go", "slide": "x"}', '{"do": "next", "a": 1}'],
)
def test_invalid_key_message_is_rejected(text: str) -> None:
    with pytest.raises(msgspec.MsgspecError):
        decode_key_press(text)


@pytest.mark.slow
async def test_presenter_hints_have_this_wording() -> None:
    async with presented() as talk:
        hints = [talk.moment().space]
        for _ in range(3):
            await talk.press("next")
            hints.append(talk.moment().space)
        assert hints[:3] == [
            f"next slide: {DIES}",
            "reveal: So nobody can announce it.",
            "run: kill n3",
        ]
        assert "no effect during" in hints[3]
        await talk.pass_time(3 * SECOND)
        assert talk.moment().space == "continue: freeze the diagram"
        assert talk.moment().cues[1].detail.endswith("s, limit 10 s")
        assert talk.moment().cues[2].detail == "press space"
        await talk.press("still")
        assert talk.moment().states == ("diagram hidden",)
        assert "show the diagram" in [way.text for way in talk.moment().fallbacks]
        await talk.press("go", 4)
        assert talk.moment().space == "no effect on the last slide"
