"""Extracts the results and the pictures that the piped talk prints from the bundled recordings.

Run `python -m tests.talk.recorded_results` after you change a slide or a picture, or record the
talk again.
"""

from __future__ import annotations

import asyncio
import json
import re
from pathlib import Path
from textwrap import dedent
from typing import NamedTuple
from unittest.mock import patch

import msgspec
from msgspec.structs import replace

from cluster.experiments.pairs.model import PAIRS
from masterless.cli.commands.talk_deck import BUNDLED_DECK
from talk.check import DeckReport, check_deck
from talk.deck.model import Diagram
from talk.deck.parser import open_deck
from talk.deck.vocabulary import FIGURE_OPTIONS, FIGURES
from talk.picture_check import capture_slide_scene
from talk.pictures.animations import ANIMATED_KINDS
from talk.pictures.slide import BEAM_LABEL, SCHEMATIC_LABEL
from talk.results import BEAM_SOURCE, texts_by_source, written_results
from talk.slideshow.backends.recorded import open_recording
from talk.slideshow.backends.rehearsal_format import slide_names
from talk.slideshow.layout.body import render_slide_diagram
from talk.slideshow.layout.scene import SlideScene
from talk.slideshow.measures import MEASURES
from talk.slideshow.performance import RunningTalk
from talk.transcript import (
    BUNDLED_PICTURES,
    BUNDLED_RESULTS,
    SlidePictures,
    SlideResults,
    TextPicture,
)
from talk.written_steps import written_steps

SIZE = (76, 20)
"""Columns and rows of a picture. With its margin, it fits a terminal of 80 columns."""
ROOMS_SIZE = (76, 16)
"""With more rows, one node's rooms take several lines, and only colour shows whose they are."""
OMITTED_VIEWS = {*ANIMATED_KINDS, "cluster", "phone"}
"""The views that need colour or motion."""
FILLER_ROW = re.compile(r"[ │┆╎]*(█[ │┆╎]*)?|( +██)+ *|[ ▄]*|[ ▀]*")
"""Pattern for a row that only continues vertical lines, or rounds the edge of a bar."""
MARK_IN_LEGEND = re.compile(r"██ ([^\w\s](?: \S+)+)")
"""Pattern for an entry of the rooms' legend that explains a symbol, and not only a colour."""
SOURCES = {SCHEMATIC_LABEL: "", BEAM_LABEL: BEAM_SOURCE}
"""The piped talk's name for a picture's source, where it differs from the stage's label."""


class Extract(NamedTuple):
    results: dict[str, SlideResults]
    pictures: dict[str, SlidePictures]


def text_picture(stage: SlideScene) -> TextPicture | None:
    """Draw the slide's diagram without colour. Return None if it would be unreadable."""
    diagram = stage.live
    if diagram is None:
        return None
    view = diagram.subject if diagram.kind == "beam" else diagram.kind
    if view in OMITTED_VIEWS:
        return None
    stage = replace(stage, scene=replace(stage.scene, colour=False, glyphs="block"))
    size = ROOMS_SIZE if view == "rooms" else SIZE
    # Without the large font, every painter falls back to text that can be searched and read aloud.
    with patch.dict("tui.draw.big_font._LETTERS", clear=True):
        frame = render_slide_diagram(stage, without_figures(diagram), *size)
    lines = frame.lines()
    if diagram.subject != "partial-views":  # Its vertical links consist only of such rows.
        lines = [line for line in lines if not FILLER_ROW.fullmatch(line)]
    lines = [line.rstrip() for line in lines]
    if view == "rooms":
        lines = [without_colour_keys(line) for line in lines]
    text = dedent("\n".join(filter(None, lines)))
    source = stage.label.partition(" · ")[0]
    return TextPicture(SOURCES.get(source, source), tuple(text.split("\n")))


def without_figures(diagram: Diagram) -> Diagram:
    """Remove the figures beside a diagram, which the piped talk lists below it."""
    options = {
        name: value
        for name, value in diagram.options.items()
        if name not in (*FIGURE_OPTIONS, "source") and (name, value) != ("with", FIGURES)
    }
    return diagram if diagram.kind == "bars" else replace(diagram, options=options)


def without_colour_keys(line: str) -> str:
    return "   ".join(MARK_IN_LEGEND.findall(line)) if "██" in line else line


def results_by_slide_name(report: DeckReport) -> dict[str, SlideResults]:
    names = slide_names(report.deck.slides)
    return {
        names[each.slide.number - 1]: results
        for each in report.slides
        if (results := texts_by_source(written_results(each)))
    }


async def extract_from_recording() -> Extract:
    deck = open_deck(str(BUNDLED_DECK), measures=MEASURES, experiment_names=frozenset(PAIRS))
    recording = open_recording(BUNDLED_DECK.with_suffix(".rec"), deck, real_time=False)
    names = slide_names(deck.slides)
    pictures: dict[str, SlidePictures] = {}

    def draw_final_picture(talk: RunningTalk) -> None:
        stage = capture_slide_scene(talk)
        final = [step.key_presses for step in written_steps(stage.slide) if step.final_diagram]
        if stage.key_presses in final and (picture := text_picture(stage)):
            pictures.setdefault(names[talk.director.place], {})[stage.key_presses] = picture

    report = await check_deck(deck, recording, lambda _slide: None, on_step=draw_final_picture)
    assert report.exit_status == 0, "run: talk --check --recorded"
    return Extract(results_by_slide_name(report), pictures)


def save(path: Path, content: object) -> None:
    text = json.dumps(msgspec.to_builtins(content), indent=1, ensure_ascii=False)
    path.write_text(f"{text}\n", "utf-8")


if __name__ == "__main__":
    extract = asyncio.run(extract_from_recording())
    save(BUNDLED_RESULTS, extract.results)
    save(BUNDLED_PICTURES, extract.pictures)
