"""The data model of a deck: slides, live diagrams, cues and claims.

`talk.deck.parser` creates these values. Durations are in microseconds unless stated otherwise. Each
element keeps its source line number, so that later errors can refer to it.
"""

from __future__ import annotations

from functools import cached_property
from typing import Final, Literal, TypeVar

from msgspec import Struct
from msgspec.structs import replace

from cluster.config import ArchitectureName, ProfileName
from cluster.values.fault_actions import FAULT_VERBS, FaultAction, parse_fault
from cluster.values.key_requests import (
    REQUEST_VERBS,
    KeyRequest,
    Quorums,
    has_route,
    parse_quorums,
    parse_request,
)
from talk.deck.limits import replace_control_chars

Relation = Literal[">", ">=", "<=", "<", "="]
ALL: Final = -1.0
"""Sentinel for the bound `all`, which stands for the measure's total (its denominator)."""

# --- slide text ------------------------------------------------------------------------------------

Style = Literal["", "strong", "em", "code", "link", "strike", "image", "note"]
"""The style of a span of text. `image` is an image's alt text, and `note` is a footnote mark."""
StyledRun = tuple[str, Style]
"""A span of text within a line, and its style."""
BlockKind = Literal["text", "item", "number", "quote", "code", "table", "heading", "rule"]
Alignment = Literal["", "left", "center", "right"]


class Block(Struct, frozen=True):
    """A unit of slide content that is revealed at once, such as a paragraph, list item or table."""

    kind: BlockKind
    lines: tuple[tuple[StyledRun, ...], ...]
    """The source lines. Paragraphs are wrapped when they are drawn. Tables and rules have none."""
    step: int = 0
    """Number of pauses before the block is revealed."""
    column: int = 0
    """The column that contains the block (1 or 2), or 0 for the full width."""
    number: int = 0
    """The number of an item in an ordered list."""
    depth: int = 0
    """The nesting level of a list item."""
    rows: tuple[tuple[str, ...], ...] = ()
    """The rows of a table, starting with the header."""
    language: str = ""
    """The language of a code block, as a name or a file extension."""
    line: int = 0
    file: str = ""
    """Path of the source file, if the block is a code excerpt."""
    highlights: tuple[tuple[int, ...], ...] = ()
    """The lines of a code block, counted from 1, that are highlighted at `step` and at each
    following step. An empty tuple stands for all lines.
    """
    line_numbers: bool = False
    """Whether a code block is displayed with line numbers."""
    links: tuple[str, ...] = ()
    """The URL of each run with the style `link`, in reading order."""
    cells: tuple[tuple[tuple[StyledRun, ...], ...], ...] = ()
    """The same table cells as in `rows`, with their styles."""
    aligns: tuple[Alignment, ...] = ()
    """The alignment of each table column, or an empty string if the deck doesn't specify it."""
    footnote: bool = False
    """Whether the block is a footnote. Footnotes are the last blocks of a slide."""

    @property
    def last_reveal_step(self) -> int:
        """The last step at which the block's appearance changes."""
        return self.step + max(0, len(self.highlights) - 1)

    def highlighted_lines(self, reveal_step: int) -> frozenset[int] | None:
        """Return the line numbers that are highlighted at the given step.

        Return None if all lines are displayed normally.
        """
        if not self.highlights:
            return None
        index = max(0, min(reveal_step, self.last_reveal_step) - self.step)
        return frozenset(self.highlights[index]) or None


# --- live diagrams ---------------------------------------------------------------------------------

DiagramPosition = Literal["right", "below", "whole"]


class Diagram(Struct, frozen=True):
    """A live diagram on a slide, such as `cluster`, `matrix`, `pair two-masters` or `overlay calm`."""

    kind: str
    """One of `talk.deck.vocabulary.LIVES`, or a lesson's `ring`."""
    subject: str = ""
    """The diagram's argument, if it takes one, such as an experiment name, a room or a key."""
    options: dict[str, str] = {}
    place: DiagramPosition = "right"
    line: int = 0


# --- conditions, claims ----------------------------------------------------------------------------


class Predicate(Struct, frozen=True):
    """A condition that compares a cluster metric with a threshold, such as `views = 1`.

    A slide uses such conditions to wait for a cluster state and to verify its claims.
    """

    measure: str
    """One of `talk.slideshow.measures.MEASURES`."""
    args: tuple[str, ...] = ()
    relation: Relation = ">="
    bound: float = 0.0
    """The bound in the measure's unit, or `ALL` for the measure's total."""
    text: str = ""
    """The condition as written in the deck."""
    beam: bool = False
    """Whether the condition applies to the BEAM nodes instead of the masterless cluster."""


ClaimTimingRule = Literal["always", "within", "at", "until"]


class DeckClaim(Struct, frozen=True):
    """An assertion that a slide makes about the cluster, with the condition that verifies the
    assertion.

    `alias` names the cue (a scripted sequence of steps) from which the claim is timed. Timing
    starts at the cue's first action, or at the cue's start if it has no actions. Without an alias,
    timing starts when the slide is entered.

    `when` selects the rule:
    - `always`: the condition must hold at every moment from then on.
    - `within`: the condition must hold at some moment within `within_us`.
    - `at`: the condition is evaluated once, as soon as it can be measured. The alias "end" means
      after all cues of the slide have finished.
    - `until`: the condition must hold in the displayed picture for as long as the slide waits for
      the key press that `alias` names. The alias "end" is the key press that leaves the slide.
    """

    text: str
    predicate: Predicate | None
    """The condition, or None if this entry stands for all claims of the experiment named by `pair`.
    """
    when: ClaimTimingRule = "always"
    alias: str = ""
    within_us: int = 0
    pair: str = ""
    line: int = 0
    predicted: bool = False
    """Whether the claim predicts a failure, so that it isn't displayed as a success when it holds.
    """


# --- cues ------------------------------------------------------------------------------------------

TriggerKind = Literal["enter", "key", "after", "at"]


class CueTrigger(Struct, frozen=True):
    """The event that starts a cue: entering the slide, a key press, a delay, or a condition
    becoming true.
    """

    kind: TriggerKind = "enter"
    delay_us: int = 0
    predicate: Predicate | None = None


BEGIN: Final = "begin"
"""The verb before a request whose response the cue doesn't wait for."""


class Act(Struct, frozen=True, tag="act", dict=True):
    """A scripted action on the cluster, such as `kill n4`. `verb` is a key of
    `talk.deck.vocabulary.VERBS`, or the verb of a request.
    """

    verb: str
    args: tuple[str, ...] = ()
    line: int = 0

    @property
    def command_text(self) -> str:
        """The action in deck syntax, such as `kill n4`."""
        return " ".join((self.verb, *self.args))

    @cached_property
    def fault(self) -> FaultAction | None:
        """The fault that the action injects or ends, or None for any other action."""
        return parse_fault(self.command_text) if self.verb in FAULT_VERBS else None

    @cached_property
    def request(self) -> KeyRequest | None:
        """The request for a key that the action sends, or None for any other action."""
        if self.verb == BEGIN:
            return parse_request(" ".join(self.args))
        is_request = self.verb in REQUEST_VERBS and has_route(self.command_text)
        return parse_request(self.command_text) if is_request else None

    @property
    def quorums(self) -> Quorums | None:
        """The quorums that the action sets for later requests, or None for any other action."""
        return parse_quorums(" ".join(self.args)) if self.verb == "quorum" else None

    @property
    def is_put(self) -> bool:
        """Whether the action writes a plain value to a key, unlike `put COUNT`."""
        return self.request is not None and self.request.verb == "put"

    @property
    def targets(self) -> tuple[str, ...]:
        """The arguments that can be names of nodes or rooms."""
        if self.request is not None:
            return (self.request.node,)
        return self.args if self.fault is None else self.fault.nodes


class Wait(Struct, frozen=True, tag="wait"):
    """A step in a slide's script that waits until a condition is true.

    The step is reported as late if it waits for more than `within_us` microseconds.
    """

    predicate: Predicate
    within_us: int
    fallback: bool = False
    """Whether the stage switches to the fallback recording automatically on timeout."""
    line: int = 0


class Hold(Struct, frozen=True, tag="hold"):
    """A step in a slide's script that waits until the presenter presses a key."""

    line: int = 0
    alias: str = ""
    """The name by which `until` claims refer to the key press."""


class Say(Struct, frozen=True, tag="say"):
    """A cue step that displays a caption of up to two lines below the diagram."""

    text: str
    line: int = 0


class Show(Struct, frozen=True, tag="show"):
    """A step in a slide's script that switches to another live diagram. If `live` is None, the step
    hides the diagram.
    """

    live: Diagram | None
    line: int = 0


class Freeze(Struct, frozen=True, tag="freeze"):
    """A cue step that freezes or unfreezes the diagram. The cluster keeps running.

    Directly after a `wait`, it shows the moment at which the predicate became true.
    """

    on: bool = True
    line: int = 0


class Sleep(Struct, frozen=True, tag="sleep"):
    """A step in a slide's script that waits for `us` microseconds on the cluster's clock."""

    us: int
    line: int = 0


Step = Act | Wait | Hold | Say | Show | Freeze | Sleep
_StepT = TypeVar("_StepT", bound=Step)


class Cue(Struct, frozen=True):
    """A scripted sequence of steps on a slide, such as killing a node, and the trigger that starts
    the sequence.
    """

    trigger: CueTrigger = CueTrigger()
    steps: tuple[Step, ...] = ()
    alias: str = ""
    """The name by which claims refer to this cue. Such claims are timed from the cue's first
    action.
    """
    line: int = 0


class ClusterSpec(Struct, frozen=True):
    """The cluster that a slide requires. Consecutive slides with equal requirements can share a
    cluster.
    """

    nodes: int = 5
    architecture: ArchitectureName = "masterless"
    rooms: int = 0
    answers_per_s: float = 40.0
    fresh: bool = False
    """Whether to start a new cluster even if the running cluster matches."""
    line: int = 0
    profile: ProfileName | None = None
    """The nodes' timing profile, or None for the backend's own."""
    pinned_players: bool = False
    """Whether each player writes through one node, and never retries on another."""
    partitions: int = 0
    """Number of partitions, or 0 for the default."""
    has_demo_key: bool = False
    """Whether a client writes the demo's key every few seconds, and the dashboard follows that key."""

    def matches(self, other: ClusterSpec) -> bool:
        return replace(self, fresh=other.fresh, line=other.line) == other


# --- slides, decks ---------------------------------------------------------------------------------


class Slide(Struct, frozen=True):
    number: int
    """The slide's number, counted from 1."""
    title: str = ""
    subtitle: str = ""
    blocks: tuple[Block, ...] = ()
    steps: int = 0
    """Number of pauses and highlight changes on the slide."""
    diagrams: tuple[Diagram, ...] = ()
    """The slide's live diagrams. The first is displayed when the slide is entered."""
    cues: tuple[Cue, ...] = ()
    claims: tuple[DeckClaim, ...] = ()
    notes: str = ""
    need: ClusterSpec | None = None
    """The required cluster, or None to continue with the running cluster."""
    stage: int = 0
    """Number of the part of the talk that this slide starts (1 to 7), or 0 if it continues the
    previous part.
    """
    question: int = 0
    """Number of the audience question that this slide answers, or 0. Question slides are outside
    the main sequence.
    """
    appendix: bool = False
    """Whether the slide is in the appendix, which is displayed only on request."""
    centred: bool = False
    """Whether the text is centered on the screen."""
    seconds: float = 0.0
    """Planned duration of the slide in seconds, or 0 if there is no plan."""
    skipped: bool = False
    """Whether the slide is skipped because of a `skip_slide` command."""
    line: int = 0
    columns: tuple[int, int] = (1, 1)
    """Relative widths of the two columns."""
    path: str = ""
    """Path of the file that `line` refers to. A deck can consist of several files."""
    part: str = ""
    """Name of the part of the talk that this slide starts."""
    note_steps: tuple[int, ...] = ()
    """For each paragraph of the notes, the step that the last pause before it reveals."""
    title_runs: tuple[StyledRun, ...] = ()
    """The text of `title` with its styles. It can be empty for a title without styles."""
    subtitle_runs: tuple[StyledRun, ...] = ()
    """The text of `subtitle` with its styles. It can be empty for a subtitle without styles."""
    keywords: str = ""
    """The words by which a search of the prepared answers finds this slide, best first."""

    @property
    def styled_title(self) -> tuple[StyledRun, ...]:
        return _with_styles(self.title, self.title_runs)

    @property
    def styled_subtitle(self) -> tuple[StyledRun, ...]:
        return _with_styles(self.subtitle, self.subtitle_runs)

    def cue_steps(self, step_type: type[_StepT]) -> list[_StepT]:
        """Return the steps of one type from all of the slide's cues, in order."""
        return [step for cue in self.cues for step in cue.steps if isinstance(step, step_type)]

    @property
    def alternates_code_and_diagram(self) -> bool:
        """Whether the slide alternates between its code and its diagrams when there isn't room for
        both.

        This is true if the slide has a code block and also has a `show` or `hide` step.
        """
        return bool(self.cue_steps(Show)) and any(block.kind == "code" for block in self.blocks)

    @property
    def has_step_without_diagram(self) -> bool:
        """Whether the slide starts without a diagram, or has a `hide` step."""
        return not self.diagrams or any(step.live is None for step in self.cue_steps(Show))

    def shows_code_before(self, diagram: Diagram) -> bool:
        """Return whether the slide's code has been displayed by the time `diagram`
        appears.

        If a slide starts with a diagram, its code isn't displayed until a `hide` step runs.
        """
        steps = [step.live for step in self.cue_steps(Show)]
        return diagram in steps and (not self.diagrams or None in steps[: steps.index(diagram)])

    @property
    def is_generated_title(self) -> bool:
        """Whether the slide was generated from the front matter, which is on line 1."""
        return self.centred and self.line == 1

    @property
    def is_static(self) -> bool:
        """Whether the slide has only static content and so doesn't need a cluster."""
        return not (self.diagrams or self.cues or self.claims)

    @property
    def follows_key(self) -> bool:
        """Whether the slide sends a request for a key, or starts its cluster with one."""
        has_request = any(action.request is not None for action in slide_actions(self))
        return has_request or (self.need is not None and self.need.has_demo_key)

    @property
    def is_playground(self) -> bool:
        """Whether the slide only prepares a cluster and a key for the dashboard, and shows no result."""
        only_writes = all(action.is_put for action in slide_actions(self))
        has_results = self.claims or diagrams_of(self) or self.cue_steps(Say) or not only_writes
        return self.need is not None and not has_results


def _with_styles(text: str, runs: tuple[StyledRun, ...]) -> tuple[StyledRun, ...]:
    """Return `runs` if they spell the text. A copy of a slide can have another title."""
    if not text:
        return ()
    return runs if line_text(runs) == text else ((text, ""),)


def slide_actions(slide: Slide) -> list[Act]:
    """Return the actions of all cues on a slide."""
    return slide.cue_steps(Act)


def diagrams_of(slide: Slide) -> tuple[Diagram, ...]:
    """Return all diagrams of a slide, including those that its cues display."""
    cue_diagrams = (step.live for step in slide.cue_steps(Show))
    return (*slide.diagrams, *(live for live in cue_diagrams if live is not None))


def line_text(line: tuple[StyledRun, ...]) -> str:
    """Return the text of a line without its styles."""
    return "".join(text for text, _ in line)


def is_in_main_sequence(slide: Slide) -> bool:
    """Return whether a slide is in the main sequence, which excludes question, appendix and skipped
    slides.
    """
    return not (slide.question or slide.appendix or slide.skipped)


def describe_slide_range(deck: Deck) -> str:
    """Return the valid slide numbers, and the end of the main talk if other slides follow it."""
    count = len(deck.slides)
    last_main = max((s.number for s in deck.slides if is_in_main_sequence(s)), default=count)
    return f"1 to {count}" + (f" (talk ends at {last_main})" if last_main < count else "")


class DeckWarning(Struct, frozen=True):
    """An item in a deck that the parser ignored or replaced, such as an image."""

    path: str
    line: int
    message: str

    def __str__(self) -> str:
        return f"{self.path}:{self.line}: {self.message}"


class Deck(Struct, frozen=True):
    title: str
    slides: tuple[Slide, ...]
    sub_title: str = ""
    author: str = ""
    seconds: float = 0.0
    """Planned duration of the talk in seconds, or 0 if it isn't specified."""
    fallback: str = ""
    """Path of the fallback recording, relative to the deck."""
    path: str = ""
    warnings: tuple[DeckWarning, ...] = ()
    files: tuple[str, ...] = ()
    """Paths of the files that the deck includes or takes code excerpts from."""
    node_choice: str = ""
    """Name of the only cues whose node the audience can choose. If it is empty, every cue allows that."""

    @property
    def parts(self) -> tuple[str, ...]:
        """The names of the talk's parts, in order."""
        return tuple(slide.part for slide in self.slides if slide.part)

    def first_presented_index(self, slide_index: int) -> int:
        """Return the index at which a talk begins if it is started at index `slide_index`.

        The next slide of the same sequence replaces a skipped slide. If there is none, the last
        slide of the main sequence does.
        """
        start = self.slides[slide_index]
        for index, slide in enumerate(self.slides[slide_index:], slide_index):
            is_extra = (start.question or start.appendix) and not slide.skipped
            if is_extra or is_in_main_sequence(slide):
                return index
        main = (index for index, slide in enumerate(self.slides) if is_in_main_sequence(slide))
        return max(main, default=slide_index)

    def cluster_spec(self, slide_index: int) -> ClusterSpec | None:
        """Return the cluster configuration that the slide at index `slide_index` requires.

        A slide that doesn't declare a configuration inherits it from an earlier slide.
        """
        needs = (slide.need for slide in reversed(self.slides[: slide_index + 1]))
        return next((need for need in needs if need is not None), None)

    def next_cluster_spec(self, slide_index: int) -> ClusterSpec | None:
        """Return the cluster configuration that will be needed next, after the slide at index
        `slide_index`.

        Slides that don't use a cluster are skipped.
        """
        later = range(slide_index + 1, len(self.slides))
        next_index = next((n for n in later if not self.slides[n].is_static), None)
        return None if next_index is None else self.cluster_spec(next_index)


class DeckError(Exception):
    """An error in a deck, formatted as `path:line: message`."""

    def __init__(self, path: str, line: int, message: str) -> None:
        message = replace_control_chars(message)
        super().__init__(f"{replace_control_chars(path)}:{line}: {message}")
        self.path, self.line, self.sentence = path, line, message
