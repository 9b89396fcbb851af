"""A deck as plain text, for a reader without a terminal. It never contains the speaker notes.

Nothing runs. The captions of a slide's cues describe its demonstration, and the bundled talk has
the results of its recording in a file, because replaying that recording takes several seconds.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Final, NamedTuple

import msgspec
from msgspec.structs import replace

from talk.deck.model import Deck, Diagram, Say, Slide, diagrams_of
from talk.deck.titles import with_heading_as_title
from talk.pictures.bars import parse_bars, parse_figures
from talk.pictures.outcomes import parse_outcomes
from talk.stage.layout.chrome import LEFT
from talk.stage.painting import slide_as_text
from talk.stage.rehearsal_format import slide_names
from tui.cli.text.layout import wrap_lines
from tui.view.text_width import text_width

SlideResults = dict[str, list[str]]
"""The recorded results of one slide, by the kind of nodes on which they were measured."""
BUNDLED_RESULTS: Final = Path(__file__).resolve().parent / "slides" / "road.results.json"
_MARGIN: Final = " " * LEFT


class Section(NamedTuple):
    """A list that stands in for a slide's pictures."""

    title: str
    items: Sequence[str]
    is_numbered: bool = False

    def marked_items(self, bullet: str) -> list[str]:
        if self.is_numbered:
            return [f"{number}. {item}" for number, item in enumerate(self.items, start=1)]
        return [f"{bullet} {item}" for item in self.items]


def load_bundled_results() -> dict[str, SlideResults]:
    """Return the bundled talk's recorded results, by the names from `slide_names`."""
    return msgspec.json.decode(BUNDLED_RESULTS.read_bytes(), type=dict[str, SlideResults])


def transcript_lines(
    deck: Deck, start_index: int, width: int, results: Mapping[str, SlideResults]
) -> list[str]:
    """Return the slides from `start_index` on, under the headings of their parts."""
    lines: list[str] = []
    part = printed_heading = ""
    for index, (slide, name) in enumerate(zip(deck.slides, slide_names(deck.slides), strict=True)):
        if slide.part:
            number = sum(bool(each.part) for each in deck.slides[: index + 1])
            part = f"Part {number}: {slide.part}"
        if index < start_index or slide.skipped:
            continue
        heading = "Appendix" if slide.appendix else part
        if heading and heading != printed_heading:
            lines += ["═" * width, *wrap_lines([heading], width), "═" * width, ""]
            printed_heading = heading
        lines += _title_and_text(slide, width)
        sections = list(demonstration_sections(slide, results.get(name, {})))
        if slide.shows_agenda and deck.parts:
            sections.insert(0, Section("Parts", deck.parts, is_numbered=True))
        for section in sections:
            texts = (f"{section.title}:", *section.marked_items("·"))
            lines += wrap_lines([_MARGIN + text for text in texts], width)
            lines.append("")
    return lines


def _title_and_text(slide: Slide, width: int) -> list[str]:
    slide = with_heading_as_title(slide)
    title = f"Slide {slide.number}"
    if slide.question:
        title += f" (question {slide.question})"
    if slide.title:
        title += f": {slide.title}"
    lines = wrap_lines([title], width)
    rule = "━" * max(map(text_width, lines))
    return [*lines, rule, "", *slide_as_text(replace(slide, title="", claims=()), width)]


def demonstration_sections(slide: Slide, results: SlideResults) -> Iterator[Section]:
    """Yield a slide's captions, results and figures, for a reader who can't see its pictures."""
    captions = [step.text for step in slide.cue_steps(Say) if step.text]
    if captions:
        yield Section("Demonstration", captions, is_numbered=True)
    for source, measurements in results.items():
        yield Section(f"Recorded results ({source})", measurements)
    claims = [claim.text for claim in slide.claims if claim.text]
    if claims and not captions and not results:
        yield Section("Claims (not checked)", claims)
    for diagram in diagrams_of(slide):
        if figures := _stated_figures(diagram):
            source = diagram.options["source"].replace("_", " ")
            yield Section(f"Recorded figures ({source})", figures)


def _stated_figures(diagram: Diagram) -> list[str]:
    """Return the figures that the deck's author wrote into a diagram's options."""
    if diagram.kind == "outcomes":
        return [
            f"{each.design} ({each.lost_percent}% lost, {each.refused_percent}% refused)"
            for each in parse_outcomes(diagram.options)
        ]
    figures: list[str] = []
    parse = parse_bars if diagram.kind == "bars" else parse_figures
    for bar in parse(diagram.options):
        unit = bar.unit.strip()
        space = "" if unit.startswith("%") else " "
        figure = f"{bar.value:,.15g}{space}{unit}".rstrip()
        figures.append(f"{bar.label}: {figure}" if bar.label else figure)
    return figures
