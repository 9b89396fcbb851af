"""Step mode as one viewer sees it: the simulation's state, and the viewer's selection."""

from __future__ import annotations

from typing import Final, Protocol

from msgspec import Struct

from cluster.values.steps import StepCommand, StepMessage, StepState, StepTimer

CHOICE_TARGET: Final = "choice:"
"""Prefix of the click target of a message or a timer, which is followed by its index."""


class Steppable(Protocol):
    """A simulation that the dashboard can step through."""

    @property
    def stepping(self) -> StepState | None:
        """The state of step mode, or None if it is off."""
        ...

    async def step_and_describe(self, command: StepCommand) -> str:
        """Apply a command and return its explanation. Raises LabError if it is rejected."""
        ...


class StepModeView(Struct, frozen=True):
    state: StepState
    selected: int = 0
    """An index into `choices`."""
    shows_background: bool = False

    @property
    def pending_items(self) -> tuple[StepMessage | StepTimer, ...]:
        return (*self.state.messages, *self.state.timers)

    @property
    def selected_item(self) -> StepMessage | StepTimer | None:
        """The selected message or timer, or None if there is nothing to choose."""
        return (
            self.pending_items[self.selected] if self.selected < len(self.pending_items) else None
        )
