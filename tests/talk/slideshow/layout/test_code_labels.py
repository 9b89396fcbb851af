"""Tests of the "Do" and "Don't" labels above code."""

from __future__ import annotations

import pytest

from cluster.observe.view.model import ClusterView
from talk.deck.model import Diagram
from talk.slideshow.layout.scene import SlideScene
from talk.slideshow.painting import paint_slide
from tests.talk.deck.writing import fenced, read
from tests.talk.pictures.slide_steps import text_on_fill
from tui.draw.frame import style_by_id
from tui.scene import Scene

SIZE = (80, 24)


def scene_of(text: str, diagram: Diagram | None = None) -> SlideScene:
    (slide,) = read(f"Title\n===\n{text}").slides
    return SlideScene(slide, 0, 1, Scene(view=ClusterView(), now=0), live=diagram)


def labelled(label: str, code: str = "run()") -> str:
    return f"### {label}\n```elixir\n{code}\n```\n"


def test_dont_is_red_and_do_is_green() -> None:
    scene = scene_of(labelled("Don't `kill` it") + labelled("Do merge"))
    assert text_on_fill(scene, SIZE, "bad") == ["✕ Don't kill it"]
    assert text_on_fill(scene, SIZE, "good") == ["✓ Do merge"]


@pytest.mark.parametrize("label", ["Do merge", "Do " + "merge " * 20])
def test_label_and_its_code_form_one_box(label: str) -> None:
    frame = paint_slide(scene_of(labelled(label, "merge(ours, theirs)")), *SIZE)
    fills = [[style_by_id(ink).bg for ink in row] for row in frame.inks]
    last = max(y for y, row in enumerate(fills) if "good" in row)
    assert [fill == "good" for fill in fills[last]] == [
        fill == "sheet.bg" for fill in fills[last + 1]
    ]


@pytest.mark.parametrize(
    "text", [labelled("Do you see the bug?"), labelled("Double it"), "### Do merge\n\ntext"]
)
def test_other_headings_are_not_labels(text: str) -> None:
    assert text_on_fill(scene_of(text), SIZE, "good") == []


def test_label_disappears_with_its_code() -> None:
    text = labelled("Do merge") + fenced("cue", "on key\nshow agenda\n")
    assert "Do merge" in "".join(paint_slide(scene_of(text), *SIZE).lines())
    assert scene_of(text, Diagram("agenda")).blocks == ()


def test_label_is_legible_in_a_coloured_column() -> None:
    text = "<!-- column_layout: [1, 1] -->\n<!-- column: 0 -->\n" + labelled("Do")
    styles = [style_by_id(ink) for row in paint_slide(scene_of(text), *SIZE).inks for ink in row]
    assert {style.fg for style in styles if style.bg == "good"} == {"badge"}
