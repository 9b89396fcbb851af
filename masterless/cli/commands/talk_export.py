"""`talk --export`: save the talk as an HTML page or a Livebook notebook.

The page is a handout with a section for each slide, which follows the slide's steps. Text, code,
tables and claims are HTML, and only the live diagrams are SVG. Scenes are collected while the deck
is checked, and rendered at the end, when the animations that are computed in the background are
ready. An animated diagram has `FRAMES` frames.
"""

from __future__ import annotations

import argparse
from collections.abc import Iterator, Sequence
from html import escape
from importlib.resources import files
from itertools import groupby
from pathlib import Path
from time import localtime
from typing import TYPE_CHECKING, Final

from msgspec import Struct
from msgspec.structs import replace

from cluster.util.output_files import export_kind
from masterless.cli.commands import talk_files as cli_files
from masterless.cli.errors import EXIT_USAGE, CommandError
from masterless.cli.output import say
from talk.check import DeckReport, SlideReport
from talk.deck.model import Diagram, Hold, Slide
from talk.deck.titles import deck_title, slide_title, with_heading_as_title
from talk.deck.vocabulary import MESH, WAVES
from talk.handout.text import footnotes_html, notes_html, slide_text_html, table_html, title_html
from talk.notebook import render_notebook
from talk.picture_check import capture_slide_scene, describe_missing_picture
from talk.pictures.animations import (
    ANIMATED_KINDS,
    FLOOD,
    KIND,
    AnimationPlayer,
    BroadcastTraces,
    QueueHistories,
)
from talk.pictures.appendix import QUIZ_ANIMATION_US as QUIZ_US
from talk.pictures.appendix import SLOW_MOTION_FACTOR
from talk.pictures.overlay import DRAWN_US, PAUSE_US, playback_length_us
from talk.pictures.slide import shows_claim_values
from talk.report import summary_line
from talk.results import WrittenResult, result_caption, written_results
from talk.slideshow.claims import PREDICTED, status_symbol
from talk.slideshow.painting import SlideScene, paint_slide
from talk.slideshow.performance import RunningTalk
from talk.written_steps import WrittenStep, written_steps
from tui.dashboard.saving import DEFAULT_PERMISSIONS, export_permissions
from tui.draw.frame import Frame
from tui.draw.svg import frame_to_svg
from tui.draw.themes import Palette

if TYPE_CHECKING:
    from talk.deck.model import Deck


FRAMES: Final = 10
"""Number of frames per animated diagram. Each frame is about 20 KB of SVG."""


class Screenshot(Struct, frozen=True):
    """The screenshot of a live diagram at one step of a slide."""

    slide_index: int
    """Index of the slide in the deck."""
    step: int
    frames: tuple[str, ...]
    """The SVG frames: one for a static diagram, or several for an animation, ending with its final
    state.
    """
    caption: str
    key_presses: int = 0
    """Number of key presses on the slide that lead to the step."""


class _Moment(Struct, frozen=True):
    """The state of a slide just before a key press."""

    slide_index: int
    stage: SlideScene
    progress: tuple[object, ...]
    """A value that changes when a cue does more than wait for a key press, or a claim is decided."""


class ScreenshotCollector:
    """Takes screenshots of the slides' live diagrams.

    The collector saves the state of each step while `talk.check.check_deck` runs, and renders the saved
    states afterward.
    """

    def __init__(
        self,
        width: int,
        height: int,
        palette: Palette = "dark",
        *,
        utc_offset_us: int = 0,
        seed: int = 1,
    ) -> None:
        self.film: BroadcastTraces = ()
        """The overlay animation, once it has been computed."""
        self.flood: QueueHistories = ()
        self._size = width, height
        self._palette: Palette = palette
        self._zone_us = utc_offset_us
        self._seed = seed
        self._moments: list[_Moment] = []

    def __call__(self, performance: RunningTalk) -> None:
        stage = capture_slide_scene(performance, utc_offset_us=self._zone_us)
        director = performance.director
        steps = (step for run in director.runs for step in run.cue.steps[: run.at])
        step_count = sum(not isinstance(step, Hold) for step in steps)
        progress = (director.place, step_count, *(result.state for result in stage.results))
        if not self._moments or self._moments[-1].progress != progress:
            self._moments.append(_Moment(director.place, _with_own_data(stage), progress))

    def render_screenshots(self) -> list[Screenshot]:
        """Render the saved diagram states as screenshots.

        A step has none if it only reveals text, keeps the previous picture, or waits for its own.
        """
        shots: list[Screenshot] = []
        previous: tuple[int, tuple[str, ...]] | None = None
        for moment in self._moments:
            index, stage = moment.slide_index, moment.stage
            images = self._render_frames(stage)
            if images and (index, images) != previous:
                shots.append(
                    Screenshot(index, stage.step, images, stage.caption, stage.key_presses)
                )
            previous = index, images
        return shots

    def _render_frames(self, stage: SlideScene) -> tuple[str, ...]:
        if stage.live is None or describe_missing_picture(stage):
            return ()
        scenes = self._animation_scenes(_diagram_only_scene(stage))
        frames = _collapse_blank_rows([paint_slide(scene, *self._size) for scene in scenes])
        return tuple(frame_to_svg(frame, self._palette) for frame in frames)

    def _animation_scenes(self, stage: SlideScene) -> Iterator[SlideScene]:
        live = stage.live
        length = self._animation_length_us(live) if live is not None else 0
        for frame_number in range(1, FRAMES + 1) if length else (FRAMES,):
            playing = replace(
                stage.playing,
                traces=self.film,
                pipelines=self.flood,
                playback_us=length * frame_number // FRAMES,
                seed=self._seed,
            )
            yield replace(stage, playing=playing)

    def _animation_length_us(self, diagram: Diagram) -> int:
        """Return the length of a diagram's animation in microseconds, or 0 if the diagram is
        static.
        """
        if diagram.kind not in ANIMATED_KINDS:
            return 0
        if diagram.kind == KIND and diagram.subject == MESH:
            return DRAWN_US
        if diagram.kind == KIND and not self.film:
            return 0
        if diagram.kind == KIND:
            shown = (self.film[WAVES.index(diagram.subject)],) if diagram.subject else self.film
            return sum(map(playback_length_us, shown)) - PAUSE_US
        if diagram.kind == FLOOD:
            return max((c.samples[-1].at_us for c in self.flood), default=0) * SLOW_MOTION_FACTOR
        return QUIZ_US


def _with_own_data(stage: SlideScene) -> SlideScene:
    """Copy the tables that the talk keeps filling, so that a picture shows nothing of later steps."""
    playing = replace(
        stage.playing,
        pair_records=dict(stage.playing.pair_records),
        examples=dict(stage.playing.examples),
        room_counts=dict(stage.playing.room_counts),
    )
    return replace(stage, playing=playing)


def _diagram_only_scene(stage: SlideScene) -> SlideScene:
    """Remove the parts of a scene that the handout shows as text."""
    draws_claims = shows_claim_values(stage.live)
    claims = stage.slide.claims if draws_claims else ()
    slide = replace(stage.slide, title="", subtitle="", blocks=(), claims=claims)
    results = stage.results if draws_claims else ()
    return replace(stage, slide=slide, caption="", results=results, is_handout=True)


def _collapse_blank_rows(frames: Sequence[Frame]) -> list[Frame]:
    """Return copies of the frames with consecutive blank rows collapsed into one.

    A row counts as blank only if it is blank in every frame.
    """
    empty = Frame(frames[0].width, 1)
    blank = [
        all(frame.chars[y] == empty.chars[0] and frame.inks[y] == empty.inks[0] for frame in frames)
        for y in range(frames[0].height)
    ]
    kept = [y for y in range(len(blank)) if not (y and blank[y] and blank[y - 1])]
    shortened = [Frame(empty.width, len(kept)) for _ in frames]
    for frame, copy in zip(frames, shortened, strict=True):
        copy.chars[:], copy.inks[:] = [frame.chars[y] for y in kept], [frame.inks[y] for y in kept]
        copy.add_alt_text(frame.words)
    return shortened


# --- the HTML page ---------------------------------------------------------------------------------

# The page is self-contained, so it can be emailed, opened from disk or printed. Its script only plays
# the animations.

STATES: Final = {
    "held": "passed",
    "pending": "still pending",
    "broken": "failed",
    "unknown": "not measured in time",
}


def page(
    report: DeckReport, shots: Sequence[Screenshot], *, seed: int, with_notes: bool = False
) -> str:
    """Return the HTML handout for a deck that has been checked.

    If `with_notes` is true, the handout includes the speaker notes.
    """
    style = files("talk.handout").joinpath("handout.css").read_text("utf-8")
    script = files("talk.handout").joinpath("handout.js").read_text("utf-8")
    deck, title = report.deck, escape(deck_title(report.deck))
    slides = [replace(each, slide=_with_headings(each.slide, deck)) for each in report.slides]
    first = with_heading_as_title(deck.slides[0])
    heading = title_html(first.styled_title) if first.title == deck_title(deck) else title
    introduction = _subtitle_html(first) if first.is_generated_title else ""
    if slides and slides[0].slide.number == 1 and slides[0].slide.title in ("", deck_title(deck)):
        introduction = _slide_body_html(slides.pop(0), shots, with_notes=with_notes)
    if report.claims:
        summary = escape(f"{summary_line(report)}, seed {seed}")
        introduction += f'<p class="run">Measured when this page was exported: {summary}.</p>'
    if any(result.is_predicted_failure for result in report.claims):
        legend = f"A claim marked {PREDICTED} predicted a failure, and that failure occurred."
        introduction += f'<p class="run">{legend}</p>'
    sections = [_slide_section_html(slide, shots, with_notes=with_notes) for slide in slides]
    return f"""\
<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'; script-src 'unsafe-inline'">
<title>{title}</title>
<style>
{style}</style>
</head>
<body>
<header id="top"><h1>{heading}</h1>
{introduction}</header>
{_table_of_contents_html([slide.slide for slide in slides])}<main>
{"".join(sections)}</main>
<script>
{script}</script>
</body>
</html>
"""


def _with_headings(slide: Slide, deck: Deck) -> Slide:
    """Give a slide a title, and the name of a part that starts on the skipped slides before it."""
    for earlier in reversed(deck.slides[: slide.number - 1]):
        if slide.part or not earlier.skipped:
            break
        slide = replace(slide, part=earlier.part)
    return with_heading_as_title(slide)


def _slide_heading(slide: Slide) -> str:
    """Return a slide's title, falling back to its first heading and then to its slide number."""
    return slide_title(slide) or f"Slide {slide.number}"


def _table_of_contents_html(slides: Sequence[Slide]) -> str:
    """Return the table of contents, grouped by the parts of the talk."""
    entries: list[tuple[str, Slide]] = []
    part = ""
    for slide in slides:
        part = (
            "Questions" if slide.question else "Appendix" if slide.appendix else slide.part or part
        )
        entries.append((part, slide))
    groups: list[str] = []
    for name, group in groupby(entries, lambda entry: entry[0]):
        items = "".join(
            f'<li value="{slide.number}"><a href="#slide-{slide.number}">'
            f"{escape(_slide_heading(slide))}</a></li>"
            for _, slide in group
        )
        heading = f"<h3>{escape(name)}</h3>" if name else ""
        groups.append(f"<div>{heading}<ol>{items}</ol></div>\n")
    contents = f'<div class="contents">{"".join(groups)}</div>'
    return f'<nav id="contents"><h2>Contents</h2>{contents}</nav>\n' if slides else ""


def _slide_section_html(
    report: SlideReport, shots: Sequence[Screenshot], *, with_notes: bool
) -> str:
    slide = report.slide
    anchor = f"slide-{slide.number}"
    heading = title_html(slide.styled_title) or escape(_slide_heading(slide))
    part = f'<p class="part">{escape(slide.part)}</p>' if slide.part else ""
    return (
        f'<section id="{anchor}">{part}\n'
        f'<h2><a href="#{anchor}">{slide.number}.</a> {heading}</h2>\n'
        f"{_slide_body_html(report, shots, with_notes=with_notes)}"
        '<p class="top"><a href="#contents">Contents</a></p></section>\n'
    )


def _slide_body_html(report: SlideReport, shots: Sequence[Screenshot], *, with_notes: bool) -> str:
    slide = report.slide
    shots = [shot for shot in shots if shot.slide_index == slide.number - 1]
    parts = [_subtitle_html(slide)]
    first_key_press = 0
    for step in written_steps(slide, with_notes=with_notes):
        key_presses = range(first_key_press, step.key_presses + 1)
        first_key_press = key_presses.stop
        step_shots = [shot for shot in shots if shot.key_presses in key_presses]
        notes = notes_html(step.notes) if step.notes else ""
        html = "".join(
            (
                slide_text_html(replace(slide, blocks=step.blocks)),
                _captions_html(step, report, shots if step_shots else ()),
                *map(_figure_html, step_shots),
                _results_html(report) if step.has_results else "",
                f'<aside aria-label="Speaker notes">{notes}</aside>\n' if notes else "",
            )
        )
        parts.append(f'<div class="step">{html}</div>\n' if html else "")
    return "".join((*parts, footnotes_html(slide)))


def _captions_html(step: WrittenStep, report: SlideReport, shots: Sequence[Screenshot]) -> str:
    """Return the captions that a step displayed during the check, except those below `shots`."""
    performed = [each for run in report.runs for each in run.cue.steps[: run.at]]
    pictured = {shot.caption for shot in shots}
    texts = [each.text for each in step.captions if each in performed and each.text not in pictured]
    return f'<p class="caption">{escape(" ".join(texts))}</p>\n' if texts else ""


def _subtitle_html(slide: Slide) -> str:
    text = title_html(slide.styled_subtitle)
    return f'<p class="subtitle">{text}</p>\n' if text else ""


def _figure_html(shot: Screenshot) -> str:
    kind = ' class="film"' if len(shot.frames) > 1 else ""
    caption = f"<figcaption>{escape(shot.caption)}</figcaption>" if shot.caption else ""
    label = escape(shot.caption or "Diagram")
    images = "".join(
        frame.replace("<svg ", f'<svg aria-label="{label}" ', 1) for frame in shot.frames
    )
    region = f'<div class="scroll" tabindex="0">{images}</div>'
    return f"<figure{kind}>{region}{caption}</figure>\n"


def _results_html(report: SlideReport) -> str:
    """Return the slide's results. If a caption states the result, list only the failed claims."""
    results = written_results(report)
    if result_caption(report.slide):
        results = [result for result in results if result.has_failed]
    html = ""
    for source, group in groupby(results, lambda result: result.source):
        head = f"<tr><th></th><th>Results ({escape(source)})</th></tr>"
        html += table_html(head, map(_result_row_html, group), "claims")
    return html


def _result_row_html(result: WrittenResult) -> str:
    claim, text = result.claim, f"<td>{escape(result.text)}</td>"
    if claim is None:
        return f"<tr><td></td>{text}</tr>"
    css_class = "predicted" if claim.is_predicted_failure else claim.state
    mark = f'<td title="{STATES[claim.state]}">{status_symbol(claim)}</td>'
    return f'<tr class="{css_class}">{mark}{text}</tr>'


# --- the --export option ---------------------------------------------------------------------------

NOTEBOOK: Final = ".livemd"
"""File extension of a Livebook notebook."""
SIZE: Final = (80, 30)
"""Size of the screenshots, as (columns, rows). More columns would be illegible on a phone."""


class TalkExporter:
    """Exports a talk as an HTML page or a notebook, for `--export`.

    The page's animations are computed while the deck is being checked.
    """

    def __init__(self, deck: Deck, args: argparse.Namespace) -> None:
        self._path: Path | None = args.export
        self._recording: Path | None = args.recorded
        self._films = AnimationPlayer(args.seed)
        self.collector: ScreenshotCollector | None = None
        """The scene collector, or None unless an HTML page was requested."""
        if self._path is not None and not self._is_notebook:
            # A simulated cluster has its own calendar, so the local time zone doesn't apply to it.
            zone_us = localtime().tm_gmtoff * 1_000_000 if args.real else 0
            self.collector = ScreenshotCollector(
                *SIZE, "light", utc_offset_us=zone_us, seed=args.seed
            )
            self._films.start_simulations(deck)

    @property
    def _is_notebook(self) -> bool:
        return self._path is not None and self._path.suffix.lower() == NOTEBOOK

    def _write(self, path: Path, content: str) -> None:
        recording = self._recording
        permissions = DEFAULT_PERMISSIONS if recording is None else export_permissions(recording)
        cli_files.write_output_file(path, content, export_kind(path), permissions)

    async def wait_for_animations(self) -> None:
        if self.collector is not None:
            self.collector.film, self.collector.flood = await self._films.wait_for_simulations()

    def save(self, report: DeckReport, *, seed: int, with_notes: bool) -> None:
        if self._is_notebook and self._path is not None:
            try:
                content = render_notebook(report, seed=seed, with_notes=with_notes)
            except OSError as error:
                raise CommandError(f"{error.filename}: {error.strerror}", EXIT_USAGE) from None
            self._write(self._path, content)
            say(f"{self._path}: a Livebook notebook of {len(report.slides)} slides")
        if self.collector is None or self._path is None:
            return
        shots = self.collector.render_screenshots()
        content = page(report, shots, seed=seed, with_notes=with_notes)
        self._write(self._path, content)
        counts = f"{len(report.slides)} slides, {len(shots)} diagrams"
        say(f"{self._path}: {counts}, {len(content) / 1e6:.1f} MB")
        if self._films.error_message:
            say(f"the animations were not exported: {self._films.error_message}")

    async def stop(self) -> None:
        await self._films.stop()
