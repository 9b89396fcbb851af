"""`StageScene`, the input from which one frame of the talk is drawn."""

from __future__ import annotations

from msgspec import Struct

from talk.deck.advice import without_code
from talk.deck.model import Block, Diagram, Slide
from talk.pictures.slide import DiagramData
from talk.slideshow.claims import ClaimResult
from talk.slideshow.layout.question_list import QuestionList
from tui.scene import Scene


class SlideScene(Struct, frozen=True):
    """All data that is needed to draw one frame of the talk, such as the slide, its diagram and its
    claim results.
    """

    slide: Slide
    step: int
    total: int
    """Number of slides in the talk."""
    scene: Scene
    live: Diagram | None = None
    caption: str = ""
    results: tuple[ClaimResult, ...] = ()
    playing: DiagramData = DiagramData()
    label: str = ""
    """The diagram's data source, such as "Real BEAM nodes" or "Python model · simulated"."""
    next_title: str = ""
    """The next slide's title."""
    beam_status: str = ""
    """Status of the BEAM nodes that run in the background, which is displayed on the line above the
    footer.
    """
    parts: tuple[str, ...] = ()
    """Names of the talk's parts. If there are any, the footer shows a progress indicator instead of
    the next slide's title.
    """
    part: int = 0
    """Number of the current part of the talk, counted from 1, or 0 before the first part."""
    elapsed_s: int = 0
    """Seconds since the second slide was entered."""
    preparing: str = ""
    """Progress message of the cluster preparation, or an empty string if none is in progress."""
    slow_start: bool = False
    """Whether cluster preparation is taking long enough to show its progress in the diagram."""
    notice: str = ""
    typed: str = ""
    """Preview of the target of the number that the presenter is typing, or an empty string."""
    questions: QuestionList | None = None
    """The list of prepared answers, while it is open."""
    late: str = ""
    """A message about a condition that the slide has awaited for longer than planned, or an empty
    string.
    """
    black: bool = False
    block_letters: bool = True
    """Whether the title slide may use block letters."""
    recorded: bool = False
    """Whether the diagram replays a recording."""
    is_handout: bool = False
    """Whether the footer has only the diagram's source, without the talk's progress and clock."""
    keeps_code: bool = False
    """Whether code stays above a diagram that would otherwise replace it."""
    key_presses: int = 0
    """Number of key presses on this slide that led to the displayed step."""
    is_busy: bool = False
    """Whether Space must wait for the step's cue or its cluster."""
    space_action: str = ""
    """What Space does, if it doesn't lead to the script's next step or slide."""
    restarts_on_key: bool = False
    """Whether Space restarts the slide, and therefore doesn't turn the page of the notes."""
    notes_page: int | None = None
    """Number of pages by which the step's notes have been turned, or None if they are hidden."""
    text_page: int = 0
    """Index of the displayed page of the slide's text, if that text doesn't fit."""
    recording_warning: str = ""
    """The presenter view's warning that this demonstration is a recording."""

    @property
    def blocks(self) -> tuple[Block, ...]:
        """The slide's blocks to display. On a slide that alternates between code and diagrams, the
        code is omitted while a diagram is visible, unless `keeps_code` is set.
        """
        return self.slide.blocks if self.keeps_code else _blocks_beside(self.slide, self.live)


def displayed_blocks(slide: Slide, diagram: Diagram | None) -> tuple[Block, ...]:
    """Return the blocks that a diagram neither covers nor replaces."""
    if diagram is not None and diagram.place == "whole":
        return ()
    return _blocks_beside(slide, diagram)


def _blocks_beside(slide: Slide, diagram: Diagram | None) -> tuple[Block, ...]:
    if diagram is None or not slide.alternates_code_and_diagram:
        return slide.blocks
    return without_code(slide.blocks)
