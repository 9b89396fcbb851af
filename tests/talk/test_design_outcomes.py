"""Tests that the slide that compares three designs shows what was measured."""

from __future__ import annotations

import pytest

from cluster.observe.view.model import ClusterView
from masterless.cli.commands.talk_deck import BUNDLED_DECK
from talk.check import check_deck
from talk.deck.model import diagrams_of
from talk.deck.parser import open_deck
from talk.pictures.outcomes import Outcome, parse_outcomes
from talk.slideshow.backends.simulated import SimulatedBackend
from talk.slideshow.beam.cluster import RECORDED_FINAL, BeamRecording
from tests.talk.record_beam_nodes import SPLIT_SIDES
from tests.talk.small_decks import read

ARCHITECTURES = ("failover", "majority")
"""The simulated architectures of the slide's first columns. The last column is the Elixir design."""
SPLIT_S, ANSWERS_PER_S = 30, 10
TOLERANCE_PERCENT = 3
SPLIT = """\
Split
===
```cue
start nodes=5 architecture={architecture} answers={rate} players=pinned
on enter
sleep 3s
split n4,n5
sleep {seconds}s
heal
sleep 10s
audit
```
"""


def shown_outcomes() -> list[Outcome]:
    slides = open_deck(str(BUNDLED_DECK)).slides
    (diagram,) = (d for slide in slides for d in diagrams_of(slide) if d.kind == "outcomes")
    return parse_outcomes(diagram.options)


def recorded_totals(command: str) -> list[tuple[int, list[int]]]:
    """Return the players' totals after a command of the final design, with their times."""
    output = BeamRecording(RECORDED_FINAL.read_text()).output_of(command, 0)
    lines = ((at_us, line.split()) for at_us, line in output)
    return [(at_us, [*map(int, words[1:])]) for at_us, words in lines if words[0] == "load"]


@pytest.mark.slow
def test_elixir_figures_are_those_of_the_recorded_beam_nodes() -> None:
    _, (_, failed_before, *_) = recorded_totals("restart n3")[-1]
    split = recorded_totals("split n4,n5")
    _, failed, *_ = [totals for at_us, totals in split if at_us <= SPLIT_S * 1_000_000][-1]
    _, (_, _, lost, *_) = recorded_totals("audit")[-1]
    refused = round(100 * (failed - failed_before) / (SPLIT_S * ANSWERS_PER_S))
    assert shown_outcomes()[-1] == Outcome("Masterless: KEPT", lost, refused)


@pytest.mark.parametrize("side", SPLIT_SIDES)
def test_recorded_heal_continues_the_run_of_its_own_split(side: str) -> None:
    recording = BeamRecording(RECORDED_FINAL.read_text())
    outputs = (recording.output_of(command, 0) for command in (f"split {side}", "mend"))
    split, healed = ([line for _, line in each if line.startswith("load ")] for each in outputs)
    assert split[-1].split()[2] == healed[0].split()[2], "the numbers of refused answers differ"


async def view_after_split(architecture: str) -> ClusterView:
    deck = read(SPLIT.format(architecture=architecture, rate=ANSWERS_PER_S, seconds=SPLIT_S))
    views: list[ClusterView] = []
    report = await check_deck(
        deck, SimulatedBackend(1), lambda _slide: None, on_step=lambda talk: views.append(talk.view)
    )
    assert report.exit_status == 0
    return views[-1]


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize("architecture", ARCHITECTURES)
async def test_figures_are_those_of_a_simulated_netsplit(architecture: str) -> None:
    load = (await view_after_split(architecture)).load
    assert load is not None
    assert load.audited == pytest.approx(load.acknowledged, abs=2 * ANSWERS_PER_S)
    sent = SPLIT_S * ANSWERS_PER_S
    lost, refused = 100 * load.lost / sent, 100 * (load.failed + load.maybe) / sent
    print(f"{architecture}: {lost:.0f}% lost, {refused:.0f}% refused")
    shown = shown_outcomes()[ARCHITECTURES.index(architecture)]
    assert shown.design.lower().startswith(architecture)
    assert bool(shown.lost_percent) == bool(lost)
    assert shown.lost_percent == pytest.approx(lost, abs=TOLERANCE_PERCENT)
    assert shown.refused_percent == pytest.approx(refused, abs=TOLERANCE_PERCENT)
