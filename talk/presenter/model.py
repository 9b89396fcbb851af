"""Messages between the stage and the presenter view.

The stage sends the deck outline once and then a snapshot whenever its state changes. A view sends
key presses. The web page and the terminal receive the same JSON. Unless a field says otherwise,
times are wall-clock seconds since the second slide was entered.
"""

from __future__ import annotations

from typing import Final, Literal, Protocol

import msgspec
from msgspec import Struct

from talk.slideshow.claims import ClaimState
from talk.slideshow.commands import PresenterCommand

# --- messages from a view --------------------------------------------------------------------------

KEY_MESSAGE_BYTES_MAX: Final = 256
"""Maximum size of a key press message, in bytes."""


class PresenterKeyPress(Struct, frozen=True, forbid_unknown_fields=True):
    """A key press in a presenter view."""

    command: PresenterCommand = msgspec.field(name="do")
    slide: int = 0
    """The target slide of a `go` command, counted from 1."""


class SlideshowControls(Protocol):
    """The interface through which a presenter view controls the talk's main display."""

    @property
    def black(self) -> bool: ...

    @property
    def stilled(self) -> bool:
        """Whether the live diagram is hidden."""
        ...

    def press(self, command: PresenterCommand, slide: int = 0) -> None: ...


key_decoder: Final = msgspec.json.Decoder(PresenterKeyPress)


def decode_key_press(text: str | bytes) -> PresenterKeyPress:
    """Decode a key press message. Raise `msgspec.MsgspecError` if it's invalid."""
    return key_decoder.decode(text)


# --- messages to a view ----------------------------------------------------------------------------

LineState = Literal["done", "now", "late", "failed", "skipped", "next", "then"]
SlideKind = Literal["walked", "question", "appendix", "still"]
PaceBaseline = Literal["plan", "rehearsal", ""]


class SlideOverviewEntry(Struct, frozen=True):
    """One slide's entry in the slide overview."""

    number: int
    title: str
    kind: SlideKind = "walked"
    live: bool = False
    plan_s: float = 0.0
    """Planned seconds for the slide: its own plan, or an equal share of the talk's unplanned time.
    """
    usual_s: float | None = None
    """Median seconds spent on the slide in rehearsals."""
    stage: int = 0
    label: str = ""
    """The slide's label in the overview: its number, or the question's number for a question slide.
    """


class DeckOutline(Struct, frozen=True, tag="programme"):
    """The deck outline, which is sent once to each presenter view."""

    title: str
    cards: tuple[SlideOverviewEntry, ...]
    total_s: float
    rehearsals: int
    """Number of rehearsals that have saved timings."""


class SlideLine(Struct, frozen=True):
    text: str
    shown: bool = True


class CueStepLine(Struct, frozen=True):
    state: LineState
    text: str
    detail: str = msgspec.field(name="said", default="")
    """The step's result, timeout or trigger."""
    at_s: float = -1.0
    """Start time of the step on the talk's timer, or a negative value if it hasn't started."""


class ClaimLine(Struct, frozen=True):
    state: ClaimState
    text: str
    found: str
    bound: str
    usual_s: tuple[float, ...] = ()
    """Seconds that the claim took to become true in recent rehearsals."""


class RecoveryShortcut(Struct, frozen=True):
    """A keyboard shortcut that the presenter can use to recover if the demo fails."""

    key: str
    text: str
    available: bool = msgspec.field(name="can", default=True)


class NextSlide(Struct, frozen=True):
    number: int
    title: str
    words: tuple[str, ...]
    live: str = ""
    """Description of the slide's live diagrams."""
    begins: str = ""
    """Description of what happens to the cluster when the slide is entered."""
    position: str = ""
    """The slide's number as the stage displays it."""


class TalkPace(Struct, frozen=True):
    """The talk's elapsed time compared with its plan."""

    elapsed_s: int
    total_s: int
    slide_s: int
    """Seconds spent on the current slide, summed over all visits."""
    planned_s: int
    """Seconds planned for the current slide."""
    behind_s: int
    """Seconds behind schedule. A negative value means ahead of schedule."""
    baseline: PaceBaseline = msgspec.field(name="against")
    """The baseline for `behind_s`. Empty if there is none, as on a question slide or before the
    timer starts.
    """
    time_share: float = msgspec.field(name="due")
    """Fraction of the talk's time that has elapsed, from 0 to 1."""
    plan_share: float = msgspec.field(name="here")
    """Fraction of the plan that has been presented, from 0 to 1."""
    running: bool = False
    """Whether the timer has started."""


class PresenterSnapshot(Struct, frozen=True, tag="desk"):
    """A snapshot of the talk for the presenter view. The web page identifies it by the tag "desk"."""

    number: int
    title: str
    step: int
    steps: int
    notes: tuple[str, ...]
    """The paragraphs of the speaker notes."""
    words: tuple[SlideLine, ...]
    live: str
    """The current live diagram, such as "matrix" or "pair two-masters". Empty if there is none."""
    caption: str
    states: tuple[str, ...]
    """Labels for unusual display states, such as "black" or "frozen"."""
    preparing: str
    notice: str
    space: str
    """Description of what the space bar does now."""
    next_slide: NextSlide | None = msgspec.field(name="following")
    cues: tuple[CueStepLine, ...]
    claims: tuple[ClaimLine, ...]
    cluster: str
    verdict: str
    tone: str
    """Severity of the verdict: plain, good, warn or bad."""
    machine: str
    clocks: TalkPace
    spent_s: tuple[int, ...]
    """Seconds spent on each slide so far."""
    fallbacks: tuple[RecoveryShortcut, ...] = msgspec.field(name="ways")
    viewers: int = 1
    """Number of connected presenter views."""
    position: str = ""
    """The slide's number as the stage displays it, such as "12 / 27" or "question 3"."""
    note_parts: tuple[tuple[str, ...], ...] = ()
    """Each paragraph of the notes, split into spoken text and, at odd indexes, key presses."""
    passage: tuple[tuple[int, int], ...] = ()
    """The positions in `note_parts` of the displayed step's notes."""
    recording_warning: str = ""
    """The warning that the displayed demonstration is a recording, with the reason."""


SlideshowMessage = DeckOutline | PresenterSnapshot
