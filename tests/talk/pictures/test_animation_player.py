"""Tests of the animation clock and of the placeholder for an animation that is not ready."""

from __future__ import annotations

import pytest

from cluster.experiments.overlay.simulation import record_broadcast_traces
from cluster.observe.view.model import ClusterView
from cluster.util.glyphs import SETS
from talk.deck.model import Diagram
from talk.deck.vocabulary import LIVES, WAVES
from talk.pictures.animations import KIND, AnimationPlayer
from talk.pictures.overlay import DRAWN_US, PARTS, paint_full_mesh
from talk.pictures.slide import DiagramData, render_diagram
from tests.tui.picture import assert_known_roles
from tui.scene import Scene

CALM, ROUND, RING = Diagram(KIND, "calm"), Diagram(KIND), Diagram("cluster")
SCENE = Scene(view=ClusterView(), now=0)


def screen_text(live: Diagram, playing: DiagramData) -> str:
    return "\n".join(render_diagram(live, SCENE, playing, 100, 30).lines())


def test_deck_wave_names_match_the_simulated_waves() -> None:
    assert WAVES == PARTS
    assert KIND in LIVES


@pytest.mark.slow
def test_animation_clock_runs_pauses_and_resets() -> None:
    screening = AnimationPlayer(1)
    screening.film = record_broadcast_traces(1, 30)
    assert screening.update_position_us(CALM, 10.0, frozen=False) == 0
    assert screening.update_position_us(CALM, 10.5, frozen=False) == 500_000
    assert screening.update_position_us(CALM, 12.0, frozen=True) == 500_000
    assert screening.update_position_us(CALM, 12.5, frozen=False) == 1_000_000
    assert screening.update_position_us(RING, 13.0, frozen=False) == 0
    assert screening.update_position_us(CALM, 14.0, frozen=False) == 0
    assert screening.update_position_us(ROUND, 15.0, frozen=False) == 0


@pytest.mark.slow
def test_full_mesh_is_drawn_completely_without_a_simulation() -> None:
    mesh = Diagram(KIND, "mesh")
    screening = AnimationPlayer(1)
    assert screening.update_position_us(mesh, 1.0, frozen=False) == 0
    assert screening.update_position_us(mesh, 4.0, frozen=False) == 3_000_000
    assert "499 links per peer" in screen_text(mesh, DiagramData(playback_us=3_000_000))
    full = render_diagram(mesh, SCENE, DiagramData(playback_us=DRAWN_US), 100, 30)
    text = "\n".join(full.lines())
    assert "999 links per peer" in text
    assert "499,500" in text
    # Every cell inside the circle is filled, except near the rim.
    middle = [full.chars[y][x] for y in range(6, 24) for x in range(12, 48)]
    assert set(middle) == {"⣿"}


def test_a_full_mesh_fits_every_size() -> None:
    for width, height in ((1, 1), (30, 6), (60, 32), (71, 5), (72, 4), (120, 36)):
        for glyphs in SETS:
            frame = paint_full_mesh(50, 2_000_000, width, height, glyphs=glyphs)
            assert (len(frame.chars), len(frame.chars[0])) == (height, width)
            assert_known_roles(frame)


@pytest.mark.slow
def test_wave_does_not_start_before_its_animation_is_ready() -> None:
    screening = AnimationPlayer(1)
    assert screening.update_position_us(CALM, 1.0, frozen=False) == 0
    assert screening.update_position_us(CALM, 2.0, frozen=False) == 0
    assert "simulating" in screen_text(CALM, DiagramData())
    screening.film = record_broadcast_traces(1, 30)
    assert screening.update_position_us(CALM, 9.0, frozen=False) == 0


@pytest.mark.slow
def test_named_wave_stops_at_its_end_and_the_default_loops() -> None:
    timeline = record_broadcast_traces(1, 30)
    late = 10_000_000
    assert "Broadcast tree" in screen_text(CALM, DiagramData(traces=timeline, playback_us=late))
    assert "30 of 30 reached" in screen_text(CALM, DiagramData(traces=timeline, playback_us=late))
    assert "Flooding" in screen_text(ROUND, DiagramData(traces=timeline, playback_us=0))
    assert "Broadcast tree" in screen_text(ROUND, DiagramData(traces=timeline, playback_us=late))
