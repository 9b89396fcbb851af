"""Breaks the code and the rules that the bundled talk teaches, and expects a check to fail.

The rules of the closing slide have these checks. The Elixir tests are in `talk/elixir/test/`.

1. A temporary supervisor: `BROKEN_RULES`.
2. `:global` kills duplicates: the slide "After a netsplit, :global can kill the room…".
3. Merge, and confirm twice: `BROKEN_SLIDES` and `BROKEN_RULES`.
4. Consensus: the slide "The prize can't merge…", the strict quorum below, and `test_prize.py`.
5. The tick time: `tick_time_test.exs` and `pause_test.exs`.
6. Drain, and no deploy in a netsplit: `BROKEN_RULES`, and "drain" in `five_nodes_test.exs`.
"""

from __future__ import annotations

import shutil
import subprocess
from pathlib import Path
from typing import NamedTuple

import pytest

from masterless import Simulation, load_beam_adapter
from masterless.cli.commands.talk_deck import BUNDLED_DECK
from masterless.cli.commands.talk_project import PROJECT, project_files
from talk.check import check_deck
from talk.deck.model import Slide, line_text
from talk.slideshow.backends.live import LiveBackend
from talk.slideshow.beam.processes import is_elixir_installed
from tests.talk.pictures.slide_steps import deck_at

MERGE, MONITOR = "After a netsplit, merge", "OTP tells each node"
EXUNIT_FAILURE = 2
needs_elixir = pytest.mark.skipif(not is_elixir_installed(), reason="NO ELIXIR HERE (mix)")


class Change(NamedTuple):
    """A replacement in a file of the quiz's `lib/` directory."""

    file: str
    old: str
    new: str


BROKEN_SLIDES = {
    "empty handoff": (
        MERGE,
        Change("quiz/merging_room.ex", "{:merge, answers}", "{:merge, MapSet.new()}"),
        "answers-in",
    ),
    "no union": (
        MERGE,
        Change("quiz/merging_room.ex", "merged = MapSet.union(ours, theirs)", "merged = ours"),
        "answers-in",
    ),
    "no monitor": (
        MONITOR,
        Change("quiz/failover.ex", ":pg.monitor(Groups, Replica)", ""),
        "rooms-served",
    ),
    "leave ignored": (
        MONITOR,
        Change("quiz/failover.ex", "[:join, :leave]", "[:join]"),
        "rooms-served",
    ),
    "join ignored": (
        MONITOR,
        Change("quiz/failover.ex", "[:join, :leave]", "[:leave]"),
        "rooms-twice",
    ),
}
"""A slide, a change to its highlighted code, and the measure of a claim that must then fail."""
BROKEN_RULES = {
    "permanent supervisor": (
        Change("quiz/room_supervisor.ex", "restart: :temporary", "restart: :permanent"),
        "with a supervisor per room, it stops one room",
    ),
    "one copy": (
        Change("quiz/quorum.ex", "@quorum 2", "@quorum 1"),
        "an isolated node acknowledges nothing",
    ),
    "no drain": (
        Change("quiz.ex", "Quiz.Drain.run()", ""),
        "it hands the last copy to a peer that returns in time",
    ),
}
"""A change that breaks a rule, and the Elixir test that must then fail."""


@pytest.fixture
def quiz(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Return a copy of the Elixir project, which the slides run instead of the original."""
    for path in project_files():
        (tmp_path / path).parent.mkdir(parents=True, exist_ok=True)
        shutil.copyfile(PROJECT / path, tmp_path / path)
    monkeypatch.setattr("talk.slideshow.beam.processes.PROJECT", tmp_path)
    return tmp_path


def apply_change(quiz: Path, change: Change) -> None:
    path = quiz / "lib" / change.file
    source = path.read_text("utf-8")
    assert change.old in source
    path.write_text(source.replace(change.old, change.new, 1), "utf-8")


def slide_titled(title: str) -> Slide:
    return next(s for s in deck_at(Path(BUNDLED_DECK)).slides if s.title.startswith(title))


async def failed_measures(title: str) -> set[str]:
    """Run a slide on real nodes, and return the measures of the claims that failed."""
    deck, backend = deck_at(Path(BUNDLED_DECK)), LiveBackend(1)
    index = slide_titled(title).number - 1
    try:
        report = await check_deck(
            deck,
            backend,
            lambda _slide: None,
            only_slide_index=index,
            load_beam_adapter=load_beam_adapter,
        )
    finally:
        await backend.stop()
    (slide,) = report.slides
    assert {run.state for run in slide.late_cues} == set(), "the demonstration must still finish"
    return {each.claim.predicate.measure for each in slide.failed_claims}


@pytest.mark.parametrize("name", BROKEN_SLIDES)
def test_changed_code_is_highlighted_on_its_slide(name: str) -> None:
    title, change, _ = BROKEN_SLIDES[name]
    (code,) = (block for block in slide_titled(title).blocks if block.file.endswith(change.file))
    highlighted = [code.lines[number - 1] for step in code.highlights for number in step]
    assert any(change.old in line_text(line) for line in highlighted)


@pytest.mark.sweep
@pytest.mark.real
@pytest.mark.timed
@needs_elixir
@pytest.mark.usefixtures("quiz")
@pytest.mark.parametrize("title", [MERGE, MONITOR])
async def test_claims_hold_with_the_unchanged_code(title: str) -> None:
    assert await failed_measures(title) == set()


@pytest.mark.sweep
@pytest.mark.real
@pytest.mark.timed
@needs_elixir
@pytest.mark.parametrize("name", BROKEN_SLIDES)
async def test_claim_fails_without_the_highlighted_code(name: str, quiz: Path) -> None:
    title, change, measure = BROKEN_SLIDES[name]
    apply_change(quiz, change)
    assert measure in await failed_measures(title)


@pytest.mark.sweep
@pytest.mark.real
@needs_elixir
@pytest.mark.parametrize("name", BROKEN_RULES)
def test_elixir_test_fails_if_its_rule_is_broken(name: str, quiz: Path) -> None:
    change, test_name = BROKEN_RULES[name]
    apply_change(quiz, change)
    path = "test/five_nodes_test.exs"
    lines = (quiz / path).read_text("utf-8").splitlines()
    (number,) = (number for number, line in enumerate(lines, 1) if test_name in line)
    command = ["mix", "test", f"{path}:{number}"]
    ran = subprocess.run(command, cwd=quiz, capture_output=True, text=True, check=False)
    assert ran.returncode == EXUNIT_FAILURE, ran.stdout + ran.stderr
    assert test_name in ran.stdout


def test_strict_quorum_gives_the_prize_to_two_players_without_any_fault() -> None:
    cluster = Simulation(3, seed=1)  # Three nodes have no fallback node, so the quorum is strict.
    players = {b"Ada": cluster.client("n1"), b"Bob": cluster.client("n2")}
    reads = {name: client.get("prize") for name, client in players.items()}
    assert not any(read.values for read in reads.values())
    for name, client in players.items():
        client.put("prize", name, context=reads[name].context)
    assert set(cluster.client("n3").get("prize").values) == set(players)
