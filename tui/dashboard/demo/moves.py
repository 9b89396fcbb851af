"""The records in which the demo's script is written: an experiment is a list of moves.

A *step* is what one key press does. It consists of a move with a key, and of the following moves
without one. Its first move has the texts of the offer and of the wait, and its last move has the result.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import Final, Literal

from cluster.config import MS, HeldTimer
from cluster.observe.view.screen_names import ScreenName
from tui.action_names import Action
from tui.dashboard.demo.capabilities import Capabilities
from tui.dashboard.demo.outcomes import Outcome
from tui.dashboard.demo.situation import Side, Situation
from tui.guided import StepPicture, View

Operation = Literal[
    "kill", "start", "wipe", "split", "heal", "add", "write", "read", "release", "open", "look", "compare"
]  # fmt: skip
"""The effect of a move. `release` only changes the held timers, `open` only changes the tab, and
`look` only changes the picture.
"""
USUAL_TIMERS: Final[tuple[HeldTimer, ...]] = ("hint-expiry", "removal")
ALL_TIMERS: Final[tuple[HeldTimer, ...]] = (*USUAL_TIMERS, "anti-entropy")


@dataclass(frozen=True)
class Wait:
    """The time from a key press until its result. A key press in that time only gets an answer."""

    texts: tuple[str, ...]
    """The text in place of the next step, longest first."""
    shortest_us: int
    """The time before which the result doesn't appear. It must suffice for reading the texts."""
    caption: Outcome | None = None
    """The guide's sentences in the meantime."""


BRIEF_WAIT: Final = Wait(("One moment.",), 600 * MS)
"""The wait for an immediate result. It outlasts a double click, which would otherwise skip a step."""


@dataclass(frozen=True)
class Repetition:
    """The offer to make a move again, because it has missed its purpose."""

    is_needed: Callable[[Situation], bool]
    offers: tuple[str, ...]


@dataclass(frozen=True)
class Onset:
    """The moment of a move's fault, before any node has reacted. Only the site shows it, because
    real nodes can't wait there.
    """

    outcome: Outcome
    offers: tuple[str, ...]
    """Wordings of the offer to let the time run, longest first."""


@dataclass(frozen=True)
class Move:
    """One operation, and the wait for its result. `{at}` in a text is the current `Situation`."""

    operation: Operation
    offers: tuple[str, ...] = ()
    """The words after "Press c to", longest first."""
    wait: Wait = BRIEF_WAIT
    is_done: Callable[[Situation], bool] = lambda _: True
    key: Action | None = "continue"
    """The shortcut that performs the move, or None if the previous move's key includes it."""
    is_implied: bool = False
    """Whether the shortcut of a later move performs this one first."""
    needs_hold: bool = False
    """Whether a demo without holds omits the move."""
    repetition: Repetition | None = None

    timers: tuple[HeldTimer, ...] = USUAL_TIMERS
    """The timers that the nodes hold during the move, and until the next one."""
    pauses_clients: bool = False
    """Whether the demo's other clients wait in that time."""
    uses_second_key: bool = False
    """Whether the cards and the writer use another key in the partition of the demo's key."""
    side: Side | None = None
    """The side of the split on which the client of a read or a write is."""
    merges: bool = False
    """Whether a write combines the siblings."""
    asks_victim: bool = False
    """Whether a read enters at a node that will query the victim."""
    may_fail: bool = False
    """Whether an unconfirmed write is a result. Otherwise, it ends the experiment."""

    tab: ScreenName = "overview"
    """The tab that shows the result."""
    focus: tuple[View, ...] = ("membership", "messages")
    """The views that show the result."""
    picture: StepPicture = StepPicture()  # noqa: RUF009
    onset: Onset | None = None
    outcomes: tuple[Outcome, ...] = ()
    """The possible results, the intended one first. The guide describes the first that has happened."""
    remark: tuple[str, ...] = ()
    """The text beside the heading, longest first. A demo without holds doesn't show it."""
    solves: str = ""
    """The problem that the summary lists with the term of the intended result."""


@dataclass(frozen=True)
class Experiment:
    name: str
    title: str
    is_possible: Callable[[Capabilities], bool]
    moves: tuple[Move, ...]
    problem: str
    """The clause that names the experiment until its technique has been explained."""
    alarms: tuple[str, ...] = ("member-away", "views-differ")
    """The codes of the alarms that the moves cause. Any other alarm ends the spotlight."""
    leaves_replicas_different: bool = False
    """Whether the user sees replicas that differ, and that agree later."""
    is_ready: Callable[[Situation], bool] = lambda _: True
    """The condition for the first move, apart from a recovered cluster."""
    unready_texts: tuple[str, ...] = ("Wait until the cluster is ready.",)
    """The text in place of the next step while `is_ready` is false, longest first."""
    obstacle: Callable[[Situation], str] = lambda _: ""
    """Returns the reason why the result has become impossible, or an empty string."""

    @property
    def wipes(self) -> bool:
        return any(move.operation == "wipe" for move in self.moves)

    def without_holds(self) -> Experiment:
        return replace(self, moves=tuple(move for move in self.moves if not move.needs_hold))

    def step_of(self, index: int) -> range:
        """Return the indexes of the moves that share their key press with a move."""
        first = max(each for each in range(index + 1) if self.moves[each].key is not None)
        end = index + 1
        while end < len(self.moves) and self.moves[end].key is None:
            end += 1
        return range(first, end)
