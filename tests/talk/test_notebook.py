"""Tests of exporting a talk as a Livebook notebook that needs only Elixir."""

from __future__ import annotations

import asyncio
import subprocess
from functools import cache
from pathlib import Path
from time import monotonic

import pytest

from cluster.experiments.pairs.model import PAIRS
from talk.check import DeckReport, SlideReport, check_deck
from talk.deck.parser import open_deck
from talk.notebook import FORCE_MARKDOWN, render_notebook
from talk.report import summary_line
from talk.slideshow.backends.simulated import SimulatedBackend
from talk.slideshow.beam.processes import is_elixir_installed
from talk.slideshow.measures import MEASURES
from tests.talk.small_decks import GOOD, read

ROOT = Path(__file__).parents[2]
WITHIN_S = 300
ENDS_WITHIN_S = 10


@cache
def road() -> str:
    """Export the bundled talk as a Livebook notebook, without running its live demos."""
    path = ROOT / "talk" / "slides" / "road.md"
    deck = open_deck(str(path), measures=MEASURES, experiment_names=frozenset(PAIRS))
    slides = tuple(SlideReport(slide, (), (), 0) for slide in deck.slides)
    return render_notebook(DeckReport(deck, slides, "simulated nodes"), seed=1)


@pytest.mark.slow
def test_notebook_has_the_text_and_the_measured_claims() -> None:
    deck = read(GOOD.replace("A short road", "A <short> *road* | x"))
    report = asyncio.run(check_deck(deck, SimulatedBackend(1), lambda _slide: None))
    text = render_notebook(report, seed=1, with_notes=True)
    assert text.startswith("# A <short> road | x\n"), "Livebook shows titles verbatim"
    assert summary_line(report) in text
    assert all(f"* {result.text}: " in text for result in report.claims)
    assert "1. Somebody noticed." in text
    assert all(slide.notes in text for slide in deck.slides)


@pytest.mark.slow
def test_excerpt_is_text_and_its_example_is_a_runnable_cell() -> None:
    setup, *sections = road().split("\n## ")
    assert setup.count("  defmodule Quiz") > 10
    heir = next(section for section in sections if "defp give_table(" in section)
    shown, cell = heir.split("```elixir\n")[-2:]
    assert '<!-- livebook:{"force_markdown":true} -->\n\n```elixir\ndefp give_table(' in heir
    assert "crash(n" not in shown
    assert cell.startswith("# The same crash")
    assert any(section.startswith("Elixir experiments") for section in sections)


@pytest.mark.slow
def test_agenda_lists_the_seven_parts() -> None:
    agenda = next(section for section in road().split("\n## ") if section.startswith("Agenda"))
    assert "\n\n1. Basis of the talk\n2. The starting line\n" in agenda
    assert agenda.endswith("7. Q & A\n")


def test_python_code_is_not_executable() -> None:
    deck = read(GOOD.replace("the end", "```python\nprint(1)\n```"))
    slides = tuple(SlideReport(slide, (), (), 0) for slide in deck.slides)
    text = render_notebook(DeckReport(deck, slides, "simulated nodes"), seed=1)
    before = text.split("\n\n```python\n")[:-1]
    assert before
    assert all(part.endswith(FORCE_MARKDOWN) for part in before), "Livebook would run it"


@pytest.mark.slow
def test_pipe_character_in_a_table_cell_is_escaped() -> None:
    deck = read(GOOD.replace("the end", "| a |\n|---|\n| b \\| c |"))
    slides = tuple(SlideReport(slide, (), (), 0) for slide in deck.slides)
    text = render_notebook(DeckReport(deck, slides, "simulated nodes"), seed=1)
    assert "| b &#124; c |" in text
    assert "\\|" not in road()


@pytest.mark.slow
@pytest.mark.skipif(
    not is_elixir_installed(), reason="NO ELIXIR HERE: the notebook's cells are not run"
)
@pytest.mark.real
def test_every_cell_runs(tmp_path: Path) -> None:
    path = tmp_path / "talk.livemd"
    path.write_text(road(), encoding="utf-8")
    ran = subprocess.run(
        ["elixir", str(Path(__file__).with_name("notebook.exs")), str(path)],
        capture_output=True,
        text=True,
        timeout=WITHIN_S,
        check=False,
    )
    assert ran.returncode == 0, ran.stdout + ran.stderr
    cells = len(list((ROOT / "talk" / "elixir" / "try").glob("[!.]*.exs")))
    epmd, count = ran.stdout.splitlines()[-2:]
    assert count == f"{cells + 1} cells", "the program, and each of `try`"
    assert has_ended(epmd.removeprefix("epmd ")), "epmd must be stopped"


def has_ended(pid: str) -> bool:
    """Return whether a process soon exits or becomes a zombie."""
    until = monotonic() + ENDS_WITHIN_S
    while monotonic() < until:
        process = subprocess.run(
            ["ps", "-o", "stat=", "-p", pid], capture_output=True, text=True, check=False
        )
        if process.stdout.strip()[:1] in ("", "Z"):
            return True
    return False
