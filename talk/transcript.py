"""A deck as plain text, for a reader without a terminal. It never contains the speaker notes.

Nothing runs. The captions of a slide's cues describe its demonstration, and the bundled talk has
the results and the final pictures of its recording in files, because replaying that recording takes
several seconds.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Final, NamedTuple

import msgspec
from msgspec import Struct
from msgspec.structs import replace

from cluster.observe.wording.layout import wrap_lines
from cluster.util.text_width import text_width
from talk.deck.model import Block, Deck, Diagram, Say, Slide
from talk.deck.titles import with_heading_as_title
from talk.pictures.bars import parse_bars, parse_figures
from talk.pictures.outcomes import parse_outcomes
from talk.slideshow.backends.rehearsal_format import slide_names
from talk.slideshow.layout.chrome import LEFT
from talk.slideshow.painting import slide_as_text
from talk.written_steps import with_all_highlights, written_steps

SlideResults = dict[str, list[str]]
"""The recorded results of one slide, by the kind of nodes on which they were measured."""
BUNDLED_RESULTS: Final = Path(__file__).resolve().parent / "slides" / "road.results.json"
BUNDLED_PICTURES: Final = BUNDLED_RESULTS.with_name("road.pictures.json")
_MARGIN: Final = " " * LEFT


class TextPicture(Struct, frozen=True):
    """A diagram that reads without colour."""

    source: str
    """The kind of nodes that the diagram shows, or an empty string if it needs none."""
    lines: tuple[str, ...]


SlidePictures = dict[int, TextPicture]
"""The final pictures of one slide's demonstrations, by the number of key presses that lead to them."""


class Section(NamedTuple):
    """A list that stands in for a slide's pictures."""

    title: str
    """The heading, or an empty string if the list continues an earlier one."""
    items: Sequence[str]
    first_number: int = 0
    """The number of the first item, or 0 for a list with bullets."""
    are_captions: bool = False

    def marked_items(self, bullet: str) -> list[str]:
        if self.first_number:
            numbered = enumerate(self.items, start=self.first_number)
            return [f"{number}. {item}" for number, item in numbered]
        return [f"{bullet} {item}" for item in self.items]


Content = tuple[Block, ...] | Section | TextPicture | str
"""A piece of a slide: text and code, a list, a picture, or a passage of the notes."""


def load_bundled_results() -> dict[str, SlideResults]:
    """Return the bundled talk's recorded results, by the names from `slide_names`."""
    return msgspec.json.decode(BUNDLED_RESULTS.read_bytes(), type=dict[str, SlideResults])


def load_bundled_pictures() -> dict[str, SlidePictures]:
    """Return the bundled talk's recorded pictures, by the names from `slide_names`."""
    return msgspec.json.decode(BUNDLED_PICTURES.read_bytes(), type=dict[str, SlidePictures])


def transcript_lines(
    deck: Deck,
    start_index: int,
    width: int,
    results: Mapping[str, SlideResults],
    pictures: Mapping[str, SlidePictures],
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
        slide = with_heading_as_title(slide)
        lines += _title_lines(slide, width)
        fitting = _fitting(pictures.get(name, {}), width)
        for content in slide_contents(slide, deck.parts, results.get(name, {}), fitting):
            lines += _content_lines(content, slide, width)
    return lines


def _fitting(pictures: SlidePictures, width: int) -> SlidePictures:
    """Omit the pictures that a narrow terminal would break across lines."""
    return {
        key_presses: picture
        for key_presses, picture in pictures.items()
        if LEFT + max(map(text_width, picture.lines)) <= width
    }


def _title_lines(slide: Slide, width: int) -> list[str]:
    title = f"Slide {slide.number}"
    if slide.question:
        title += f" (question {slide.question})"
    if slide.title:
        title += f": {slide.title}"
    lines = wrap_lines([title], width)
    rule = "━" * max(map(text_width, lines))
    return [*lines, rule, "", *slide_as_text(replace(slide, title="", blocks=(), claims=()), width)]


def _content_lines(content: Content, slide: Slide, width: int) -> list[str]:
    if isinstance(content, Section):
        texts = [f"{content.title}:"] if content.title else []
        texts += content.marked_items("·")
        return [*wrap_lines([_MARGIN + text for text in texts], width), ""]
    if isinstance(content, TextPicture):
        title = f"Recorded picture ({content.source}):" if content.source else "Diagram:"
        return [*(_MARGIN + line for line in (title, *content.lines)), ""]
    assert not isinstance(content, str), "the piped talk never has the notes"
    blocks = tuple(map(with_all_highlights, content))
    return slide_as_text(replace(slide, title="", subtitle="", blocks=blocks, claims=()), width)


def slide_contents(
    slide: Slide,
    parts: Sequence[str],
    results: SlideResults,
    pictures: SlidePictures,
    *,
    with_notes: bool = False,
) -> list[Content]:
    """Return a slide in the order of its steps, for a reader who can't see the live diagrams."""
    contents: list[Content] = []
    caption_count = 0
    for step in written_steps(slide, with_notes=with_notes):
        if step.blocks:
            contents.append(step.blocks)
        if step.captions:
            _add_captions(contents, [caption.text for caption in step.captions], caption_count)
            caption_count += len(step.captions)
        if step.final_diagram is not None and step.key_presses in pictures:
            contents.append(pictures[step.key_presses])
        contents += _diagram_sections(step.new_diagrams, parts)
        if step.has_results:
            contents += _result_sections(slide, results)
        if step.notes:
            contents.append(step.notes)
    contents.append(tuple(block for block in slide.blocks if block.footnote))
    return contents


def _add_captions(contents: list[Content], texts: Sequence[str], earlier_count: int) -> None:
    """Continue the numbered list of the slide's captions. After other text, it needs a heading."""
    if not earlier_count:
        contents.append(Section("Demonstration", texts, first_number=1, are_captions=True))
        return
    last = contents[-1]
    if isinstance(last, Section) and last.are_captions:
        contents[-1] = last._replace(items=[*last.items, *texts])
    else:
        title = "" if isinstance(last, str) else "Demonstration, continued"
        contents.append(Section(title, texts, first_number=earlier_count + 1, are_captions=True))


def _diagram_sections(diagrams: Sequence[Diagram], parts: Sequence[str]) -> Iterator[Section]:
    """Yield what the deck itself states about diagrams that the reader can't see."""
    for diagram in diagrams:
        if diagram.kind == "agenda" and parts:
            yield Section("Parts", parts, first_number=1)
        elif figures := _stated_figures(diagram):
            source = diagram.options["source"].replace("_", " ")
            yield Section(f"Recorded figures ({source})", figures)


def _result_sections(slide: Slide, results: SlideResults) -> Iterator[Section]:
    """Yield a slide's results or, if nothing else describes its demonstration, its claims."""
    for source, measurements in results.items():
        yield Section(f"Recorded results ({source})", measurements)
    claims = [claim.text for claim in slide.claims if claim.text]
    if claims and not results and not any(step.text for step in slide.cue_steps(Say)):
        yield Section("Claims (not checked)", claims)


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
        label = bar.label or diagram.options.get("text", "").replace("_", " ")
        figures.append(f"{label}: {figure}" if label else figure)
    return figures
