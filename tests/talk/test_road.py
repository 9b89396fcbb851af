"""Tests of the structure, duration and assertions (claims) of the bundled slide deck.

The check runs the whole talk on simulated nodes, as `./demo.sh talk --check` does.
"""

from __future__ import annotations

import asyncio
import re
from functools import cache
from pathlib import Path

import pytest

from cluster.experiments.overlay.simulation import PEERS, record_broadcast_traces
from cluster.experiments.pairs.model import PAIRS
from masterless.cli.commands.talk_deck import BUNDLED_DECK
from masterless.cli.commands.talk_files import lint_warnings
from talk.check import DeckReport, check_deck, experiments_with_claims
from talk.deck.advice import code_labels
from talk.deck.lint import speaking_time_s
from talk.deck.model import Deck, Hold, Show, Slide, diagrams_of, is_in_main_sequence, line_text
from talk.deck.notes import passages
from talk.deck.parser import open_deck
from talk.deck.vocabulary import STORY_STAGES
from talk.slideshow.app import SlideshowOptions
from talk.slideshow.backends.pair_worker import ExperimentWorkers
from talk.slideshow.backends.simulated import SimulatedBackend
from talk.slideshow.claims import format_claim
from talk.slideshow.measures import MEASURES
from tui.keymap import PROGRAM

SEED = 7
CLAIMS_MIN = 45
SLOT_S = 45 * 60
PLAN_MAX_S = 35 * 60
MAIN_SLIDES_MAX = 31
KEY_PRESSES_MAX = 6
MAIN_TERMS = (
    *("quorum", "netsplit", "split brain", "hinted handoff", "Consistent hashing", "CRDT", "SWIM"),
    *("max_restarts", ":pg", "libcluster", "DNSCluster", "Phoenix.PubSub", "Presence"),
    *("libring", "DeltaCrdt", "ProcessHub", "prep_stop"),
)
OTHER_TERMS = (
    *("Merkle tree", "Registry", ":erpc"),
    *("Horde", "Mnesia", "Raft"),
)


@cache
def road() -> Deck:
    """Parse the bundled slide deck in the same way as the `talk` command."""
    return open_deck(str(BUNDLED_DECK), measures=MEASURES, experiment_names=frozenset(PAIRS))


@pytest.mark.slow
def test_deck_has_the_seven_parts_of_the_2018_talk() -> None:
    assert road().parts == (
        "Basis of the talk",
        "The starting line",
        "Challenges and how we dealt with them",
        "How the architecture evolved in light of the lessons learnt",
        "Where we are at the moment",
        "Where we're headed",
        "Q & A",
    )
    assert [slide.stage for slide in road().slides if slide.part] == [1, 2, 3, 4, 5, 6, 7]


def main_slides() -> list[Slide]:
    return [slide for slide in road().slides if is_in_main_sequence(slide)]


def key_presses(slide: Slide) -> int:
    holds = sum(isinstance(step, Hold) for cue in slide.cues for step in cue.steps)
    return slide.steps + holds + sum(cue.trigger.kind == "key" for cue in slide.cues)


@pytest.mark.slow
def test_main_talk_leaves_ten_minutes_for_questions() -> None:
    assert len(main_slides()) <= MAIN_SLIDES_MAX
    assert all(slide.seconds for slide in main_slides())
    assert sum(slide.seconds for slide in main_slides()) <= PLAN_MAX_S
    assert road().seconds == SLOT_S


@pytest.mark.slow
def test_guides_short_selection_fits_its_slot_and_stands_alone() -> None:
    guide = (BUNDLED_DECK.parents[2] / "docs" / "guide" / "give-the-talk.md").read_text("utf-8")
    listed = re.search(r"skip_slide.* slides ([\d, ]+ and \d+)", guide)[1]
    skipped = set(map(int, re.findall(r"\d+", listed)))
    kept = [slide for slide in main_slides() if slide.number not in skipped]
    assert skipped >= {21, 22, 28}
    assert sum(slide.seconds for slide in kept) <= 27 * 60
    assert re.findall(r"Stop (\d)", " ".join(slide.subtitle for slide in kept)) == list("123456")
    text = " ".join(f"{visible_text(slide)} {slide.notes}" for slide in kept)
    assert re.findall(r"\bheirs?\b|\bETS\b|:ignore|SWIM|anti-entropy|hinted handoff", text) == []


def test_no_slide_needs_many_key_presses() -> None:
    assert [slide.title for slide in road().slides if key_presses(slide) > KEY_PRESSES_MAX] == []


def test_membership_ring_messages_recovery_and_comparison_have_a_main_slide() -> None:
    diagrams = [diagram for slide in main_slides() for diagram in diagrams_of(slide)]
    assert {"matrix", "wheel", "story", "outcomes"} <= {diagram.kind for diagram in diagrams}
    assert set(STORY_STAGES) <= {diagram.subject for diagram in diagrams if diagram.kind == "story"}


def test_no_main_slide_ends_on_a_bar_chart() -> None:
    last_diagrams = [diagrams_of(slide)[-1] for slide in main_slides() if diagrams_of(slide)]
    assert "bars" not in {diagram.kind for diagram in last_diagrams}


def test_final_design_is_drawn_only_on_slides_without_a_demonstration() -> None:
    drawn = {
        slide.number: [each.subject for each in diagrams_of(slide) if each.kind == "architecture"]
        for slide in main_slides()
    }
    assert drawn[17] == drawn[19] == drawn[23] == []
    assert drawn[16] == ["home"]
    assert drawn[30] == ["masterless"]


def test_each_step_of_the_argument_precedes_the_slide_that_relies_on_it() -> None:
    ideas = ("Consistent hashing", "CRDT", "two of three", "sloppy quorum", "consensus")
    first_uses = [
        next(slide.number for slide in main_slides() if idea in visible_text(slide))
        for idea in ideas
    ]
    assert first_uses == [16, 17, 18, 19, 20]


def test_summary_starts_with_the_design_and_ends_on_its_six_points() -> None:
    summary = main_slides()[29]
    assert [diagram.subject for diagram in summary.diagrams] == ["masterless"]
    assert summary.cue_steps(Show)[-1].live is None
    assert [block.kind for block in summary.blocks] == ["number"] * 6


def test_every_slide_has_notes() -> None:
    assert [s.title for s in road().slides if s.number > 1 and not s.notes] == []


def test_every_step_has_whole_sentences_and_names_the_next_step() -> None:
    for slide in road().slides[1:]:
        steps = passages(slide)
        for passage in steps:
            assert re.fullmatch(r'"?([A-Z:]|n\d).*[.!?]"?', passage.text), slide.title
        assert all(passage.next_action for passage in steps[:-1]), slide.title


def test_each_question_has_a_table_a_drawing_or_a_demonstration_on_a_fresh_cluster() -> None:
    asked = {slide.question: slide for slide in reversed(road().slides) if slide.question}
    assert sorted(asked) == list(range(1, 20))
    assert [diagram.subject for diagram in diagrams_of(asked.pop(11))] == ["partial-views"]
    demos = [slide for slide in asked.values() if not any(block.rows for block in slide.blocks)]
    assert all(slide.need is not None and slide.need.fresh for slide in demos)
    assert all(slide.claims and diagrams_of(slide) for slide in demos)


def test_questions_use_the_pictures_of_the_main_slides() -> None:
    main = {diagram.kind for slide in main_slides() for diagram in diagrams_of(slide)}
    asked = {each.kind for slide in road().slides if slide.question for each in diagrams_of(slide)}
    assert asked - main == {"pair", "bars", "cards"}  # Large bars, and the dashboard's large cards.


def test_all_elixir_code_says_do_or_dont() -> None:
    advice = {
        (slide.number, Path(block.file).name): code_labels(slide.blocks).get(index - 1)
        for slide in road().slides
        for index, block in enumerate(slide.blocks)
        if block.language == "elixir"
    }
    assert [code for code, label in advice.items() if label is None] == []
    assert advice[9, "standby.ex"] == advice[5, "room.ex"] == "dont"


def test_every_distributed_systems_experiment_is_shown_unless_a_live_slide_replaces_it() -> None:
    replaced = {"missed-heartbeat", "one-queue", "wall-clock"}
    assert set(PAIRS) - set(experiments_with_claims(road())) == {"three-ways", *replaced}


def test_notes_fit_the_planned_time_of_each_slide() -> None:
    assert [slide.title for slide in main_slides() if speaking_time_s(slide) > slide.seconds] == []


@pytest.mark.parametrize("term", MAIN_TERMS)
def test_standard_term_appears_on_a_main_slide(term: str) -> None:
    assert any(term in visible_text(slide) for slide in main_slides())


@pytest.mark.parametrize("term", OTHER_TERMS)
def test_standard_term_appears_in_the_deck(term: str) -> None:
    assert any(term in visible_text(slide) for slide in road().slides)


def test_no_slide_calls_the_replicas_owners() -> None:
    assert [slide.title for slide in road().slides if "owners(" in repr(slide.blocks)] == []


def visible_text(slide: Slide) -> str:
    """Return a slide's headings and table cells."""
    cells = (cell for block in slide.blocks for row in block.rows for cell in row)
    return " ".join((slide.title, slide.subtitle, *cells))


@pytest.mark.slow
def test_notes_mark_every_key_press() -> None:
    for slide in road().slides:
        assert slide.notes.count("[Space") == key_presses(slide), slide.title


def test_last_slide_gives_the_mix_command() -> None:
    last = main_slides()[-1]
    assert any(f"{PROGRAM} mix" in line_text(line) for block in last.blocks for line in block.lines)


@pytest.mark.slow
def test_deck_has_no_lint_warnings_except_for_the_fallback() -> None:
    warnings = [str(c) for c in lint_warnings(road()) if c.kind != "fallback"]
    assert warnings == []


def test_every_slide_file_is_included_in_the_deck() -> None:
    parts = sorted(path.name for path in Path(BUNDLED_DECK).parent.glob("*.md"))
    included = {Path(slide.path).name for slide in road().slides}
    assert set(parts) == included


@pytest.mark.slow
@pytest.mark.long
def test_every_claim_of_the_talk_holds_on_simulated_nodes() -> None:
    report = asyncio.run(check_on_simulated_nodes(SEED))
    print(f"seed {SEED}")
    wrong = [
        f"{slide.slide.number} {slide.slide.title}: {text}"
        for slide in report.slides
        for text in (
            *(format_claim(result) for result in slide.failed_claims),
            *(f"{run.state} {run.message} (line {run.cue.line})" for run in slide.late_cues),
            *filter(None, [slide.blocked_on]),
        )
    ]
    assert wrong == []
    assert len(report.claims) >= CLAIMS_MIN
    assert report.exit_status == 0


@pytest.mark.slow
@pytest.mark.long
def test_broadcast_on_the_overlay_slide_reaches_all_700_survivors() -> None:
    _, _, disaster, _ = record_broadcast_traces(SlideshowOptions().seed)
    assert disaster.count_peers_reached_by(disaster.duration_us) == disaster.live_peer_count == 700
    figures = [diagram.options for slide in main_slides() for diagram in diagrams_of(slide)]
    links_per_node = round(2 * disaster.links / PEERS)
    assert f"{links_per_node}_links_per_node" in [options.get("figure") for options in figures]


async def check_on_simulated_nodes(seed: int) -> DeckReport:
    deck = road()
    workers = ExperimentWorkers(seed)
    workers.prefetch_results(experiments_with_claims(deck))
    backend = SimulatedBackend(seed, workers)
    try:
        return await check_deck(deck, backend, lambda _report: None)
    finally:
        await backend.stop()
