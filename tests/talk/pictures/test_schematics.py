"""Tests of the slide diagrams that need no cluster: the agenda, architecture drawings and bar
charts.
"""

from __future__ import annotations

import re

import pytest

from cluster.observe.view.model import ClusterView
from talk.deck.model import DeckError, Diagram
from talk.deck.vocabulary import STOPS
from talk.pictures.bars import parse_bars
from talk.pictures.slide import DiagramData, data_source_label, render_diagram
from tests.talk.deck.writing import fenced, read
from tests.tui.picture import assert_known_roles
from tui.draw.frame import Frame, style_by_id
from tui.draw.tiles import MASTER_FILL
from tui.scene import Scene

PARTS = ("Basis", "Start", "Challenges", "Evolution", "Today", "Next", "Questions")


def draw(words: str, width: int = 74, height: int = 15) -> Frame:
    (live,) = read(fenced("live", words)).slides[0].diagrams
    scene = Scene(view=ClusterView(), now=0)
    return render_diagram(live, scene, DiagramData(parts=PARTS, part=3), width, height)


def text_on(frame: Frame, background: str) -> list[str]:
    rows = (
        "".join(
            c if style_by_id(i).bg == background else " " for c, i in zip(chars, inks, strict=True)
        )
        for chars, inks in zip(frame.chars, frame.inks, strict=True)
    )
    return " ".join(rows).split()


@pytest.mark.parametrize("height", [7, 15, 28])
def test_agenda_lists_all_parts_and_highlights_the_current_one(height: int) -> None:
    frame = draw("agenda", height=height)
    assert [line.split()[-1] for line in frame.lines() if line[-1:].isalpha()] == list(PARTS)
    assert text_on(frame, "accent") == ["▸", "3", "Challenges"]
    assert "".join(frame.lines()).count("✓") == 2


@pytest.mark.parametrize("stop", STOPS)
@pytest.mark.parametrize(("width", "height"), [(74, 7), (74, 11), (74, 15), (94, 21), (114, 27)])
def test_every_architecture_fits_without_truncation(stop: str, width: int, height: int) -> None:
    for options in ("", "down=n1"):
        frame = draw(f"architecture {stop} {options}", width, height)
        assert_known_roles(frame)
        assert not frame.too_small
        assert "…" not in "".join(frame.lines())


@pytest.mark.parametrize(
    ("words", "masters"),
    [("master", ["n1"]), ("standby down=n1", ["n2"]), ("split-brain", ["n1", "n3"]), ("ring", [])],
)
def test_architecture_highlights_its_masters(words: str, masters: list[str]) -> None:
    assert text_on(draw(f"architecture {words}"), MASTER_FILL)[::2] == masters


def test_bars_share_a_scale_and_name_their_source() -> None:
    text = "\n".join(draw("bars hash_mod_N=80% rendezvous=20% source=mix_test", height=6).lines())
    long, short = (line.count("█") for line in text.splitlines() if "█" in line)
    assert long == pytest.approx(4 * short, abs=2)
    assert "hash mod N" in text
    assert "mix test" in text


@pytest.mark.parametrize("figure", ["6_of_24_copies", "25%_of_rooms"])
def test_bar_with_a_total_is_scaled_to_that_total(figure: str) -> None:
    text = "".join(draw(f"bars a={figure} b={figure} source=test", height=6).lines())
    assert "█" in text
    assert text.count("░") == pytest.approx(3 * text.count("█"), abs=4)


@pytest.mark.parametrize(
    ("stop", "homes"), [("masterless", 1), ("sloppy-quorum", 2), ("healed", 1)]
)
def test_final_design_has_five_equal_nodes_and_one_home_on_each_side(stop: str, homes: int) -> None:
    frame = draw(f"architecture {stop}")
    assert text_on(frame, "node.bg") == ["n1", "n2", "n3", "n4", "n5"]
    assert text_on(frame, "gossip").count("home") == homes
    assert text_on(frame, MASTER_FILL) == []


def test_join_highlights_only_the_rooms_that_move() -> None:
    frame = draw("architecture join")
    assert text_on(frame, "gossip") == ["room-3", "room-6"]
    assert len(text_on(frame, "done.bg")) == 10


@pytest.mark.parametrize("width", [60, 74, 94])
def test_figures_are_drawn_with_their_diagram(width: int) -> None:
    frame = draw("architecture merge versus=4_lost figure=14_kept source=mix_test", width, 18)
    text = "\n".join(frame.lines())
    assert all(word in text for word in ("duplicate", "lost", "kept"))
    assert not frame.too_small


def test_only_design_without_a_weakness_is_highlighted() -> None:
    frame = draw("outcomes a=50%,4% b=0%,44% c=0%,11% source=test")
    assert text_on(frame, "good") == ["c"]
    assert text_on(draw("outcomes a=0%,4% b=0%,5% source=test"), "good") == []


@pytest.mark.parametrize(("width", "height"), [(75, 18), (114, 28)])
def test_equal_outcomes_look_equal_in_every_column(width: int, height: int) -> None:
    frame = draw("outcomes a=50%,4% b=0%,44% c=0%,4% source=test", width, height)
    pitch, middle = width // 3, height // 2

    def figure(column: int, rows: range) -> list[tuple[int, int, str, int]]:
        cells = ((x, y, column * pitch + x) for y in rows for x in range(1, pitch - 1))
        drawn = ((x, y, frame.chars[y][at], frame.inks[y][at]) for x, y, at in cells)
        return [cell for cell in drawn if cell[2] != " "]

    lost, refused = range(3, middle), range(middle, height - 2)
    assert figure(0, lost) != figure(1, lost) == figure(2, lost)
    assert figure(1, refused) != figure(0, refused) == figure(2, refused)


def test_partial_view_has_as_many_links_as_an_average_simulated_node() -> None:
    frame = draw("architecture partial-views figure=2552_links source=test", 74, 18)
    lines, link_counts = frame.lines(), []
    for y, line in enumerate(lines):
        for name in re.finditer(r"n\d+", line):
            around = "".join(row[name.start() - 2 : name.end() + 2] for row in lines[y - 1 : y + 2])
            link_counts.append(len(re.findall("[─│╱╲]", around)))
    assert link_counts == [round(2 * 2552 / 1000)] * 16
    assert len(text_on(frame, "node.bg")) == 16, "all nodes look alike"


def test_single_node_has_a_supervisor_for_each_room() -> None:
    words = text_on(draw("architecture single"), "node.bg")
    assert words.count("supervisor") == words.count("room") == 3


def test_best_bar_is_green() -> None:
    figures = {"a": "1ms", "b": "2ms"}
    assert [bar.role for bar in parse_bars(figures)] == ["good", "bad"]
    assert [bar.role for bar in parse_bars(figures | {"best": "high"})] == ["bad", "good"]


@pytest.mark.parametrize(
    "words",
    [
        "bars a=1",
        "bars a=many source=x",
        "architecture star",
        "matrix with=ring",
        "matrix figure=1",
        "matrix figure=many source=x",
    ],
)
def test_invalid_arguments_are_rejected(words: str) -> None:
    with pytest.raises(DeckError):
        draw(words)


def test_source_distinguishes_the_model_from_beam_nodes() -> None:
    assert data_source_label(Diagram("matrix"), "recorded") == "Python model · recorded"
    assert data_source_label(Diagram("pair", "modulo"), "recorded") == "Python model · simulated"
    assert data_source_label(Diagram("beam", "rooms"), "recorded") == "Real BEAM nodes"
    assert data_source_label(Diagram("beam"), "", recorded=True) == "Real BEAM nodes · recorded"
