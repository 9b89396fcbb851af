"""Checks that every page of every lesson shows only what its step discusses."""

from __future__ import annotations

import asyncio
import re
from pathlib import Path
from unittest.mock import patch

import pytest

from cluster.values.key_requests import KeyRequest
from talk.deck.model import line_text
from talk.learn.lesson import LessonStep
from tests.talk.learn.visitor import LESSONS, Visitor, visit

pytestmark = pytest.mark.slow
BACKGROUND = re.compile(
    r"quiz/|answer\d|(?:[4-9]|\d\d) hints|\d rooms?\b|per second|\w/s\b|another key"
)
"""Matches the requests, the counts and the rates of traffic that the reader didn't cause. The
lessons' own writes leave at most three hints, unless `OWN_COUNTS` lists a larger count.
"""
OWN_COUNTS = {15: {"4 hints", "5 hints", "6 hints"}}
"""The matches of `BACKGROUND` that a lesson's own writes can cause, by lesson number. Each of the
three writes of challenge 15 misses two replicas.
"""
OTHER_TERMS = re.compile(r"(?i)hash mod|◐ stale|stale replica|out of date|ping-req")
"""Matches the synonyms that a lesson must not use, because the demo has another term."""


def words_of(step: LessonStep) -> set[str]:
    lines = [line_text(line) for block in (*step.text, *step.explanation) for line in block.lines]
    lines += [step.instruction, *(line_text(answer.text) for answer in step.choices)]
    return set(re.findall(r"[\w+]+", " ".join(lines)))


def assert_buttons_match_text(visitor: Visitor) -> None:
    app, step = visitor.app, visitor.session.state.step
    words = words_of(step)
    for offer in app.offers(app.displayed_scene()):
        if isinstance(offer.command, KeyRequest):
            assert offer.command.key in words, (step.title, offer.label)
        if isinstance(offer.command, KeyRequest) and offer.command.value and not step.is_challenge:
            assert offer.command.value in words, (step.title, offer.label)


def assert_enter_accepts_the_suggested_write(visitor: Visitor) -> None:
    app = visitor.app
    app.command_line.open_prompt("write")
    shown = app.offers(app.displayed_scene())[0].command
    assert isinstance(shown, KeyRequest)
    with patch.object(app.keys, "submit_request") as submit:
        for _ in range(2):
            app.command_line.handle_key("enter", None)
    submit.assert_called_once_with(KeyRequest("put", shown.key, shown.value))


@pytest.mark.long
@pytest.mark.parametrize("number", [lesson.number for lesson in LESSONS])
async def test_page_shows_only_what_its_step_discusses(tmp_path: Path, number: int) -> None:
    async with visit(tmp_path, number) as visitor:
        state = visitor.session.state
        while not visitor.app.in_menu:
            await visitor.wait(1.5)  # A replay starts only after its messages have settled.
            assert_buttons_match_text(visitor)
            text = visitor.pictures
            assert set(BACKGROUND.findall(text)) <= OWN_COUNTS.get(number, set()), text
            assert OTHER_TERMS.findall(text) == [], text
            if number == 2:
                assert not re.search(r"partitions|replica\b", text), text
            if state.has_open_question:
                await visitor.tap("answer 1")
            if "write" in visitor.labels:
                assert_enter_accepts_the_suggested_write(visitor)
            if state.next_action == "act":
                visitor.session.advance_lesson()  # In a challenge, this plays the solution.
            elif state.next_action == "wait":
                await asyncio.sleep(0)  # In step mode, `wait` returns without letting the cue run.
            else:
                await visitor.tap("next")


async def go_to_page(visitor: Visitor, step: int, *, is_result: bool) -> None:
    state = visitor.session.state
    while (state.shown + 1, state.showing_result) != (step, is_result):
        if state.has_open_question:
            await visitor.tap("answer 1")
        await visitor.tap("next")
    await visitor.wait(1.5)


@pytest.mark.parametrize(
    ("number", "step", "is_result", "labels"),
    [
        (1, 2, True, ["2nd ack", "saved"]),
        (4, 3, False, ["ping n[12] for me"]),
        (9, 3, True, [r"reply: \?"]),
    ],
)
async def test_card_quotes_the_labels_that_its_picture_draws(
    tmp_path: Path, number: int, step: int, is_result: bool, labels: list[str]
) -> None:
    async with visit(tmp_path, number) as visitor:
        await go_to_page(visitor, step, is_result=is_result)
        visitor.app.draws_controls = True
        for size in ((120, 36), (80, 24)):
            text = "\n".join(visitor.app.frame(visitor.app.displayed_scene(), *size).lines())
            picture, card = text.split(f"Lesson {number}")
            card = " ".join(card.replace("│", "").split())
            for label in labels:
                assert re.search(label, picture), text
                assert re.search(f"“{label}”", card), text


async def test_next_highest_score_replaces_the_node_that_leaves(tmp_path: Path) -> None:
    async with visit(tmp_path, 5) as visitor:
        await go_to_page(visitor, 7, is_result=True)
        rows = re.findall(r"(?m)^.*?│ +\d+ (.*)moved n2 → n(\d)", visitor.pictures)
        assert rows
        assert "( )" not in visitor.pictures, "the legend explains a mark that no row has"
        for cells, winner in rows:
            scores = re.findall(r"\[ ?\d+\]|--|\d+", cells)
            losers = [int(score) for score in scores if score.isdecimal()]
            assert int(scores[int(winner) - 1].strip("[]")) >= max(losers), cells


async def test_first_page_in_step_mode_has_neither_timers_nor_the_sequence(tmp_path: Path) -> None:
    async with visit(tmp_path, 9) as visitor:
        await go_to_page(visitor, 3, is_result=True)
        visitor.app.draws_controls = True
        text = "\n".join(visitor.app.frame(visitor.app.displayed_scene(), 120, 36).lines())
        assert re.findall("In flight|TIMERS|Sequence", text.split("Lesson 9")[0]) == ["In flight"]


@pytest.mark.long
async def test_both_increments_are_drawn_and_no_label_touches_a_client(tmp_path: Path) -> None:
    async with visit(tmp_path, 17) as visitor:
        await go_to_page(visitor, 6, is_result=True)
        visitor.app.draws_controls = True
        text = "\n".join(visitor.app.frame(visitor.app.displayed_scene(), 80, 24).lines())
        assert text.count("╌ saved ╌") == 2, text
        assert re.search("client +2 from n4", text), text


async def test_a_small_matrix_names_every_column(tmp_path: Path) -> None:
    async with visit(tmp_path, 11) as visitor:
        visitor.app.draws_controls = True
        lines = visitor.app.frame(visitor.app.displayed_scene(), 60, 20).lines()
        assert any(re.search("n1 +n2 +n3 +n4 +n5", line) for line in lines), lines


@pytest.mark.parametrize(
    ("number", "kinds"),
    [(11, ["kill", "isolate", "menu cut"]), (14, ["move", "write", "read"])],
    ids=["with decoys", "three actions"],
)
async def test_challenge_offers_its_actions_first_for_any_node(
    tmp_path: Path, number: int, kinds: list[str]
) -> None:
    async with visit(tmp_path, number) as visitor:
        assert visitor.app.state.selection.selected is None
        for node in ("n1", "n3"):
            await visitor.tap(f"select {node}")
            offers = visitor.app.offers(visitor.app.displayed_scene())
            assert [offer.kind for offer in offers if offer.group != "lesson"][:3] == kinds
