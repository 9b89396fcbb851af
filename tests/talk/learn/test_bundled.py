"""Runs the bundled lessons, and checks that every page fits on the screen."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from functools import partial
from itertools import combinations

import pytest
from msgspec.structs import replace

from cluster.config import SECOND, TEACHING_PARTITIONS, RingConfig
from cluster.observe.view.followed_key import FollowedKey
from cluster.observe.view.key_operation import KeyOperation
from cluster.protocol.store.ring import (
    build_ring,
    load_limit,
    partition_of,
    rendezvous_score_percent,
)
from cluster.util.text_width import text_width
from cluster.values.members import NodeId
from talk.deck.model import Diagram, line_text
from talk.learn.backends import SimulatedLessonBackend
from talk.learn.card import paginate
from talk.learn.card_text import card_sections, outcome_paragraphs
from talk.learn.check import format_step_results, has_passed, run_lesson
from talk.learn.lesson import Lesson, manual_page_name, open_lessons, read_lesson
from talk.learn.live import LiveLessonBackend
from talk.learn.screen import StepDiagram, paint_step_diagram
from talk.learn.session import LessonSession
from talk.learn.state import LessonState, StepOutcome
from talk.pictures.slide import DiagramData
from tests.talk.learn.support import short_lesson
from tui.draw.frame import Frame
from tui.draw.panel import Box
from tui.help.manual_pages import page_files
from tui.panels.external.picture import paint_cluster_panel
from tui.pictures.cluster.node_layout import overlaps_any
from tui.scene import Scene

LESSONS = open_lessons()


def each_of(lessons: Iterable[Lesson]) -> pytest.MarkDecorator:
    return pytest.mark.parametrize("lesson", list(lessons), ids=lambda lesson: lesson.name)


def assert_card_fits(state: LessonState, pages_max: int) -> None:
    """Check that a lesson step's text fits an 80x24 terminal in at most `pages_max` pages, and that
    no line of code wraps.
    """
    sections = card_sections(state)
    pages = paginate(sections, 76, 7 if state.step.view else 18)
    assert len(pages) <= pages_max, state.step.title
    widths = (sum(text_width(t) for t, _ in line.text) for page in pages for line in page)
    assert max(widths) <= 76
    code = (block for block in state.step.text if block.kind == "code")
    assert all(len(line_text(line)) <= 74 for block in code for line in block.lines)


@pytest.mark.slow
@each_of(LESSONS)
async def test_lesson_passes_in_the_simulator_and_fits_80_columns(lesson: Lesson) -> None:
    state = await run_lesson(lesson, SimulatedLessonBackend(1))
    assert has_passed(state), "\n".join(format_step_results(state))
    for index, step in enumerate(lesson.steps):
        state.shown, state.showing_result = index, False
        assert_card_fits(state, pages_max=1)
        state.showing_result = step.has_result
        assert_card_fits(state, pages_max=2)
        for choice in range(len(step.choices)):
            state.choices[index] = choice
            assert_card_fits(state, pages_max=2)


@each_of(lesson for lesson in LESSONS if not lesson.steps[0].is_challenge)
def test_lesson_has_a_question_and_ends_with_elixir_and_a_concept_page(lesson: Lesson) -> None:
    assert 5 <= len(lesson.steps) <= 9
    assert not lesson.deck.warnings
    assert any(step.choices and step.cue for step in lesson.steps)
    recap = lesson.steps[-1].text
    assert any(block.language == "elixir" for block in recap)
    (page,) = (manual_page_name(url) for block in recap for url in block.links)
    assert page.startswith("concepts/")
    assert page in page_files()


def test_progress_that_earlier_releases_saved_still_names_the_same_lessons() -> None:
    assert [lesson.progress_id for lesson in LESSONS[:8]] == [
        "1-saved", "2-one-master", "3-two-masters", "4-slow-or-dead", "5-where-keys-live",
        "6-a-replica-dies", "7-split-and-kill", "8-grow",
    ]  # fmt: skip


def test_lessons_keep_their_numbers_and_precede_the_challenges() -> None:
    assert all(lesson.name.startswith(f"{lesson.number}-") for lesson in LESSONS)
    assert [lesson.number for lesson in LESSONS[-5:]] == [11, 12, 13, 14, 15]
    assert not any(lesson.is_challenge for lesson in LESSONS[:-5])


@pytest.mark.parametrize("choice_count", [2, 3])
def test_right_answers_are_spread_evenly_over_the_positions(choice_count: int) -> None:
    steps = (s for lesson in LESSONS for s in lesson.steps if len(s.choices) == choice_count)
    right = Counter(i for step in steps for i, each in enumerate(step.choices) if each.correct)
    counts = [right[position] for position in range(choice_count)]
    assert max(counts) - min(counts) <= 1


def test_only_lessons_that_measure_a_join_have_more_partitions_than_the_demo() -> None:
    for lesson in LESSONS:
        need = lesson.deck.cluster_spec(0)
        assert need is not None
        if need.architecture == "masterless" and lesson.number not in (5, 8):
            assert need.partitions == TEACHING_PARTITIONS, lesson.name


def test_figures_in_the_hashing_lesson_match_the_ring() -> None:
    names = tuple(NodeId(f"n{number}") for number in range(1, 7))
    five, six = (build_ring(names[:n], 16, 3, RingConfig().load_slack).owners for n in (5, 6))
    assert [new[0] for old, new in zip(five, six, strict=True) if old[0] != new[0]] == ["n6"] * 2
    ranked = (
        sorted(names[:5], key=partial(rendezvous_score_percent, p), reverse=True) for p in range(16)
    )
    assert sum({*top[:3]} != {*owners} for top, owners in zip(ranked, five, strict=True)) == 1
    assert (partition_of(b"bird", 16), rendezvous_score_percent(2, names[5])) == (2, 63)
    gained = [name for old, new in zip(five, six, strict=True) for name in new if name not in old]
    assert (len(gained), gained.count("n6")) == (10, 9)
    assert load_limit(48, 6, RingConfig().load_slack) == 9


@pytest.mark.slow
async def test_lesson_begins_after_the_initial_transfers() -> None:
    filling = list[int]()

    def observe(session: LessonSession) -> None:
        if not session.is_starting and not filling:
            filling.extend(node.filling for node in session.performance.view.nodes.values())

    await run_lesson(short_lesson(), SimulatedLessonBackend(1), on_tick=observe)
    assert filling == [0] * 5


def test_reads_that_fail_for_the_same_reason_share_one_line() -> None:
    reads = tuple(
        KeyOperation("get", "cat", "", NodeId(name), outcome="failed", detail=detail)
        for name, detail in (("n2", "no master"), ("n3", "no master"), ("n4", "timeout"))
    )
    merged, other = (each.text[0][0] for each in outcome_paragraphs(StepOutcome(operations=reads)))
    assert "n2 and n3" in merged
    assert "n4" in other


@pytest.mark.slow
async def test_failed_claim_is_reported_with_its_measured_value() -> None:
    state = await run_lesson(short_lesson("acks >= 2", "acks >= 5"), SimulatedLessonBackend(1))
    assert state.is_complete
    assert not has_passed(state)
    (result,) = state.outcomes[0].results
    assert result.measured is not None
    assert (result.state, result.measured.value) == ("broken", 2)


@pytest.mark.slow
async def test_step_after_an_unexpected_result_gets_a_new_cluster() -> None:
    phases = set[tuple[int, str]]()
    state = await run_lesson(
        short_lesson("acks >= 2", "acks >= 5"),
        SimulatedLessonBackend(1),
        on_tick=lambda session: phases.add((session.state.current, session.state.phase)),
    )
    assert (1, "preparing") in phases
    assert state.outcomes[1].is_as_expected


@pytest.mark.slow
async def test_wait_that_times_out_does_not_block_the_lesson() -> None:
    lesson = short_lesson("believing-dead n3 = all within 10s", "deaths-of n1 >= 1 within 1s")
    state = await run_lesson(lesson, SimulatedLessonBackend(1))
    assert state.is_complete
    assert state.outcomes[1].error


@pytest.mark.sweep
@pytest.mark.parametrize("number", [3, 6])
async def test_no_timer_overtakes_a_reader_who_leaves_a_fault_for_eleven_minutes(
    number: int,
) -> None:
    backend, waited = SimulatedLessonBackend(1), list[int]()

    def wait_once(session: LessonSession) -> None:
        state = session.state
        if state.current == 3 and state.is_awaiting_user and not waited:
            waited.append(state.current)
            backend.simulate_for(660 * SECOND)

    state = await run_lesson(LESSONS[number - 1], backend, on_tick=wait_once)
    assert waited
    assert has_passed(state), "\n".join(format_step_results(state))


@pytest.mark.real
@pytest.mark.slow
@each_of(lesson for lesson in LESSONS if not lesson.needs_simulator)
async def test_lesson_passes_on_real_nodes(lesson: Lesson) -> None:
    state = await run_lesson(lesson, LiveLessonBackend(1))
    assert has_passed(state), "\n".join(format_step_results(state))


@pytest.mark.slow
async def test_example_in_the_manual_passes() -> None:
    example = (
        page_files()["reference/writing-decks"]
        .read_text()
        .split("## Write a lesson")[1]
        .split("````")[1]
        .removeprefix("markdown\n")
    )
    state = await run_lesson(read_lesson(example, "example.md"), SimulatedLessonBackend(1))
    assert has_passed(state)


@pytest.mark.slow
async def test_narrow_ring_explains_its_worst_colour_when_two_replicas_are_dead() -> None:
    backend, sessions = SimulatedLessonBackend(1), list[LessonSession]()
    lesson = short_lesson("kill n3\n", "kill n5\nkill n3\nsleep 5s\n")
    await run_lesson(lesson, backend, on_tick=sessions.append)
    # The caption of a followed key would take the place of the legend.
    view, frame = replace(sessions[-1].performance.view, followed=FollowedKey()), Frame(36, 11)
    paint_cluster_panel(frame, Scene(view, view.at), Box(0, 0, 36, 11))
    assert "need a fallback" in frame.lines()[-1]
    nodes = [Box(hit.x, hit.y, hit.width, 1) for hit in frame.hits if hit.target in view.nodes]
    assert len(nodes) == 9, "three partitions with three replicas each"
    assert not any(overlaps_any(a, [b], 0) for a, b in combinations(nodes, 2)), "two labels overlap"
    ring = Diagram("ring", options={"key": "cap", "beside": "cat", "panel": "address"})
    frame, picture = Frame(80, 11), StepDiagram(ring, DiagramData())
    paint_step_diagram(frame, Scene(view, view.at, followed_key="cap"), Box(0, 0, 80, 11), picture)
    inside = "".join(line[:36] for line in frame.lines()[1:-1])
    assert ("cat" in inside, "cap" in inside) == (True, True)
