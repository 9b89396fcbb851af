"""Tests that the slide that compares three designs shows what the simulator measures."""

from __future__ import annotations

import pytest

from talk.check import check_deck
from talk.cli import BUNDLED_DECK
from talk.deck.model import diagrams_of
from talk.deck.parser import open_deck
from talk.pictures.outcomes import parse_outcomes
from talk.stage.simulated import SimulatedBackend
from tests.talk.small_decks import read
from tui.view.model import ClusterView

ARCHITECTURES = ("failover", "majority", "masterless")
"""The architectures of the slide's columns, from left to right."""
SPLIT_S, ANSWERS_PER_S = 30, 10
TOLERANCE_PERCENT = 3
SPLIT = """\
Split
===
```cue
start nodes=5 architecture={architecture} answers={rate} players=pinned
on enter
sleep 3s
partition n1,n2
sleep {seconds}s
heal
sleep 10s
audit
```
"""


async def view_after_split(architecture: str) -> ClusterView:
    deck = read(SPLIT.format(architecture=architecture, rate=ANSWERS_PER_S, seconds=SPLIT_S))
    views: list[ClusterView] = []
    report = await check_deck(
        deck, SimulatedBackend(1), lambda _slide: None, on_step=lambda talk: views.append(talk.view)
    )
    assert report.exit_status == 0
    return views[-1]


@pytest.mark.slow
@pytest.mark.parametrize("architecture", ARCHITECTURES)
async def test_figures_are_those_of_a_simulated_netsplit(architecture: str) -> None:
    load = (await view_after_split(architecture)).load
    assert load is not None
    assert load.audited == pytest.approx(load.acknowledged, abs=2 * ANSWERS_PER_S)
    sent = SPLIT_S * ANSWERS_PER_S
    lost, refused = 100 * load.lost / sent, 100 * (load.failed + load.maybe) / sent
    print(f"{architecture}: {lost:.0f}% lost, {refused:.0f}% refused")
    slides = open_deck(str(BUNDLED_DECK)).slides
    (diagram,) = (d for slide in slides for d in diagrams_of(slide) if d.kind == "outcomes")
    shown = parse_outcomes(diagram.options)[ARCHITECTURES.index(architecture)]
    assert bool(shown.lost_percent) == bool(lost)
    assert shown.lost_percent == pytest.approx(lost, abs=TOLERANCE_PERCENT)
    assert shown.refused_percent == pytest.approx(refused, abs=TOLERANCE_PERCENT)
