"""The lab's undo stack, which stores the inverses of a bounded number of actions.

A step that no longer applies, for example because the node was restarted in another way, is
skipped. Undo therefore always has a visible effect or reports that there is nothing to undo.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Awaitable, Callable

from msgspec import Struct

UNDO_MAX = 32


class UndoStep(Struct, frozen=True):
    """The inverse of one action."""

    label: str
    """Description of the step in the imperative, such as "restart n4"."""
    apply: Callable[[], Awaitable[str]]
    applies: Callable[[], bool]
    """Callback that returns whether the step still applies."""


class UndoStack:
    """A stack of undo steps. Undoing doesn't push a step, so repeated undos go further back."""

    def __init__(self) -> None:
        self._inverses: deque[UndoStep] = deque(maxlen=UNDO_MAX)

    def push(self, inverse: UndoStep) -> None:
        self._inverses.append(inverse)

    def next_step_label(self) -> str:
        """Return the label of the step that `pop` would return, or "" if there is none."""
        self._drop_stale_steps()
        return self._inverses[-1].label if self._inverses else ""

    def pop(self) -> UndoStep | None:
        """Remove and return the latest step that still applies, or None if there is none."""
        self._drop_stale_steps()
        return self._inverses.pop() if self._inverses else None

    def _drop_stale_steps(self) -> None:
        while self._inverses and not self._inverses[-1].applies():
            self._inverses.pop()
