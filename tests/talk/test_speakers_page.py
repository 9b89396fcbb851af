"""Tests that the keys on the speaker's page answer its questions, at the size of a projector.

The tests press the keys of each table row on the Q & A slide, and look for the row's bold texts.
"""

from __future__ import annotations

import asyncio
import re
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import NamedTuple
from unittest.mock import patch

import pytest
from msgspec.structs import replace
from textual.events import Key
from textual.keys import _character_to_key

from cluster.config import MS, SECOND
from masterless.cli.commands.talk_deck import BUNDLED_DECK, bundled_outline
from talk.deck.model import is_in_main_sequence
from talk.slideshow.app import SlideshowApp, SlideshowOptions
from talk.slideshow.backends.pair_worker import ExperimentWorkers
from talk.slideshow.backends.recorded import load_experiment_results
from talk.slideshow.backends.simulated import SimulatedBackend
from talk.slideshow.navigation import SHOWN_EARLIER
from talk.slideshow.painting import SEARCH_HINT
from talk.slideshow.performance import RunningTalk
from talk.slideshow.question_input import QuestionInput
from tui.actions.commands import parse_command
from tui.explain.last_join import modulo_moved_share

PAGE = Path(__file__).parents[2] / "docs" / "guide" / "give-the-talk.md"
DECK = bundled_outline().deck
Q_AND_A = max(slide.number for slide in DECK.slides if is_in_main_sequence(slide))
SIZE = (80, 24)
PRESSES_MAX = 20
RECIPES_MAX = 10
NAMED_KEYS = {"Enter": "enter", "Space": " ", "Tab": "tab", "↓": "down"}
TICK_US = 500 * MS
PAUSE_US = 8 * SECOND
"""The time for which the speaker talks at a comma, while the dashboard is open."""
TICKS_MAX = 120


class Answer(NamedTuple):
    question: str
    steps: list[list[str]]
    """The code spans between the commas, at which the speaker waits."""
    texts: list[str]
    """The texts that the speaker points at."""

    @property
    def needs_elixir(self) -> bool:
        return self.steps[0][0] == "E"


def read_answers() -> list[Answer]:
    rows = re.findall(r"(?m)^\| (.+) \| (`.+`) \| (.+) \|$", PAGE.read_text("utf-8"))
    return [
        Answer(
            question,
            [re.findall(r"`(.+?)`", step) for step in re.split(r"(?<=`), ", keys)],
            re.findall(r"\*\*(.+?)\*\*", result),
        )
        for question, keys, result in rows
    ]


def presses(spans: list[str]) -> list[str]:
    return [key for span in spans for key in ([NAMED_KEYS[span]] if span in NAMED_KEYS else span)]


PREPARED_ANSWERS = [
    Answer("Is it CP or AP?", [["?1", "Enter"], ["Space"], ["Space"]], ["None lost"]),
    Answer("Why not Raft or etcd?", [["?2", "Enter"], ["Space"]], ["n1 killed"]),
    Answer(
        "How fast is a failure detected?",
        [["?3", "Enter"], ["Space"], ["Space"]],
        ["frozen n6", "killed n5"],
    ),
    Answer(
        "Why not a shorter timeout? What about a long pause?",
        [["?4", "Enter"], ["Space"]],
        ["n3 is only paused"],
    ),
    Answer(
        "Can an acknowledged write be lost?",
        [["?5", "Enter"], ["Space"], ["Space"], ["Space"]],
        ["no node has your B"],
    ),
    Answer("What if W=1?", [["?5", "Enter"], ["Tab"]], ["acknowledged writes lost"]),
    Answer("Can a read be stale?", [["?6", "Enter"]], ["the old value"]),
    Answer("Do clocks matter?", [["?clock", "Enter"], ["Space"], ["Space"]], ["discarded C"]),
    Answer("Can my process run twice?", [["?8", "Enter"], ["Space"]], ["runs twice"]),
    Answer(
        "What happens to a process's state?",
        [["?9", "Enter"], ["Space"], ["Space"]],
        ["has all its answers"],
    ),
    Answer("Why not Horde or Swarm?", [["?10", "Enter"]], ["In a netsplit"]),
    Answer("How far does it scale?", [["?11", "Enter"]], ["a full mesh"]),
    Answer(
        "How do I deploy on Kubernetes?",
        [["?12", "Enter"], ["Space"]],
        ["moved here with its state"],
    ),
    Answer(
        "What if a node pauses?",
        [["?pause", "Enter"], ["Space"], ["Space"]],
        ["PAUSED", "put your-answer = C", "hint for n4"],
    ),
    Answer("How do I delete?", [["?delete", "Enter"], ["Space"]], ["B on disk", "delete your"]),
    Answer("How do I count?", [["?counter", "Enter"], ["Space"], ["Space"]], ["5 + 2"]),
    Answer(
        "What if a key is hot?", [["?hot key", "Enter"], ["Space"]], ["nearly all", "records/s"]
    ),
    Answer("What if the coordinator dies?", [["?coord", "Enter"], ["Space"]], ["n1 stopped"]),
    Answer("What if a disk fills up?", [["?disk full", "Enter"], ["Space"]], ["are a quorum."]),
    Answer(
        "What if two nodes die?", [["?two nodes", "Enter"], ["Space"], ["Space"]], ["hint for n2"]
    ),
    Answer("What about Mnesia?", [["?mnesia", "Enter"]], ["you repair it"]),
    Answer("What does gossip cost?", [["?gossip", "Enter"]], ["failure detection"]),
    Answer("Why not modulo?", [["?modulo", "Enter"]], ["one replica per key", "moves 50% of them"]),
    Answer("How are replicas repaired?", [["?repair", "Enter"]], ["Merkle trees"]),
    Answer("What if a paused master wakes up?", [["?paused master", "Enter"]], ["fencing token"]),
    Answer(
        "What if writes conflict?", [["?conflict", "Enter"], ["Space"], ["Space"]], ["siblings"]
    ),
]
"""The answers to the questions that `?` finds, for which the page has no rows."""
ANSWERS = [*PREPARED_ANSWERS, *read_answers()]


def question_of(answer: Answer) -> str:
    return answer.question


@asynccontextmanager
async def open_q_and_a() -> AsyncGenerator[SlideshowApp]:
    records = load_experiment_results(BUNDLED_DECK.with_suffix(".pairs.json"))
    workers = ExperimentWorkers(SlideshowOptions().seed)
    workers.preload_results(records.values())
    talk = RunningTalk(DECK, SimulatedBackend(workers.seed, workers), unattended=True)
    app = SlideshowApp(talk, SlideshowOptions(start=Q_AND_A - 1), {})
    try:
        with patch.object(app.films, "start_simulations"):
            async with app.run_test(size=SIZE):
                await finish_step(app)
                yield app
    finally:
        await talk.stop()
    assert app.failure is None


async def tick(app: SlideshowApp) -> None:
    await asyncio.sleep(TICK_US / SECOND)
    await app.performance.wait_until_idle()
    await app.performance.backend.pass_time(TICK_US)
    app.tick()


async def finish_step(app: SlideshowApp) -> None:
    for _ in range(TICKS_MAX):
        await tick(app)
        if app.performance.director.wait_reason() in ("key", "end"):
            return
    pytest.fail(f"slide {app.performance.director.slide.number} is stuck")


async def press(app: SlideshowApp, keys: list[str]) -> None:
    for key in keys:
        event = Key(_character_to_key(key), key) if len(key) == 1 else Key(key, None)
        await app.on_event(event)
        await asyncio.sleep(0.1)


async def pause(app: SlideshowApp) -> None:
    await finish_step(app)
    if app.dashboard is not None:
        for _ in range(PAUSE_US // TICK_US):
            await tick(app)


def screen_text(app: SlideshowApp) -> str:
    view = app.query_one("FrameView")
    return "\n".join(view.render_line(y).text for y in range(SIZE[1]))


def test_table_of_parts_matches_the_deck() -> None:
    starts = [slide.number for slide in DECK.slides if slide.stage]
    ends = [*(start - 1 for start in starts[1:]), DECK.slides[-1].number]
    rows = []
    for part, (title, start, end) in enumerate(zip(DECK.parts, starts, ends, strict=True), 1):
        slides = filter(is_in_main_sequence, DECK.slides[start - 1 : end])
        seconds = round(sum(slide.seconds for slide in slides))
        time = f"{seconds // 60}:{seconds % 60:02}" if seconds else "As needed"
        rows.append(f"| {part} | {title} | {start} to {end} | {time} |")
    assert re.findall(r"(?m)^\| \d .*", PAGE.read_text("utf-8")) == rows


def test_page_has_few_recipes() -> None:
    assert len(read_answers()) <= RECIPES_MAX


def test_every_prepared_question_has_an_answer() -> None:
    searches = [QuestionInput(answer.steps[0][0].removeprefix("?")) for answer in PREPARED_ANSWERS]
    asked = {search.selected_answer(DECK).question for search in searches}
    assert asked - {0} == {slide.question for slide in DECK.slides if slide.question}


def test_every_question_and_appendix_slide_has_keywords() -> None:
    extra = [slide for slide in DECK.slides if not is_in_main_sequence(slide)]
    assert [slide.title for slide in extra if not slide.keywords] == []


@pytest.mark.parametrize(
    ("search", "title"),
    [
        ("page views", "How do I count without a master?"),
        ("traffic", "What if one key is hot?"),
        ("disk full", "What if a disk fills up?"),
        ("what happens when the disk is full", "What if a disk fills up?"),
        ("old data", "R + W > N is consistent, isn't it?"),
        ("live migration", "What happens to a process's state?"),
        ("two nodes die", "What if two nodes die at once?"),
        ("could we lose data", "Can an acknowledged write be lost?"),
        ("too many requests", "Let the consumer ask for more"),
        ("zero downtime", "A rolling restart, with and without draining"),
        ("encrypt data", None),
        ("malicious node", None),
    ],
)
def test_search_in_the_audiences_words_selects_their_answer(search: str, title: str | None) -> None:
    selected = QuestionInput(search).selected_answer(DECK)
    assert (selected and selected.title) == title


@pytest.mark.slow
@pytest.mark.long
def test_every_keyword_selects_a_slide_that_has_it() -> None:
    for keyword in {each for slide in DECK.slides for each in slide.keywords.split(", ") if each}:
        selected = QuestionInput(keyword).selected_answer(DECK)
        assert keyword.casefold() in selected.keywords.casefold().split(", ")


@pytest.mark.slow
async def test_search_without_an_answer_says_how_to_improvise() -> None:
    async with open_q_and_a() as app:
        await press(app, presses(["?6", "Enter", str(Q_AND_A), "Enter"]))
        await tick(app)
        assert SHOWN_EARLIER in screen_text(app)
        await press(app, presses(["?malicious node", "Enter"]))
        await tick(app)
        assert f"Esc, {Q_AND_A}, Enter and D" in screen_text(app)
        await press(app, ["ctrl+u"])
        await tick(app)
        assert SEARCH_HINT in screen_text(app)
        assert SHOWN_EARLIER not in screen_text(app)


def test_modulo_slide_quotes_the_dashboards_share_for_three_replicas() -> None:
    (slide,) = (slide for slide in DECK.slides if slide.title == "Why a ring?")
    assert f"modulo still moves {modulo_moved_share(5, 6, 3):.0%} of them" in repr(slide.cues)


@pytest.mark.parametrize("answer", ANSWERS, ids=question_of)
def test_answer_takes_few_keys_and_names_a_text_to_point_at(answer: Answer) -> None:
    assert sum(len(presses(step)) for step in answer.steps) <= PRESSES_MAX
    assert answer.texts


@pytest.mark.slow
async def test_every_command_parses() -> None:
    spans = {span for answer in ANSWERS for step in answer.steps for span in step}
    commands = [span.removeprefix(":") for span in spans if span.startswith(":")]
    assert commands
    async with open_q_and_a() as app:
        view = app.performance.view
        stopped = {"n5": replace(view.nodes["n5"], process="gone")}  # `start all` needs one.
        for command in commands:
            parse_command(command, replace(view, nodes={**view.nodes, **stopped}))


@pytest.mark.slow
@pytest.mark.parametrize(
    "answer", [answer for answer in ANSWERS if not answer.needs_elixir], ids=question_of
)
async def test_keys_bring_the_answer_to_the_screen(answer: Answer) -> None:
    async with open_q_and_a() as app:
        for step in answer.steps:
            await press(app, presses(step))
            await pause(app)
        for _ in range(TICKS_MAX):
            if all(text in screen_text(app) for text in answer.texts):
                return
            await tick(app)
        pytest.fail(f"{answer.texts} are not all on this screen:\n{screen_text(app)}")
