"""Step mode as one viewer sees it: the simulation's state, and the viewer's selection."""

from __future__ import annotations

from typing import Final, Protocol

from msgspec import Struct
from msgspec.structs import replace

from cluster.sim.stepping.steps import StepCommand, StepMessage, StepState, StepTimer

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
    concealed: tuple[StepMessage, ...] = ()
    """The waiting messages whose purpose a lesson asks the reader to predict."""

    def conceal(self, kind: str) -> StepModeView:
        """Return the view without any text that describes the waiting messages of this kind."""
        state = self.state
        label = "reply: ?" if kind == "reply" else "message: ?"
        masks = {m: replace(m, label=label, details=()) for m in state.messages if m.kind == kind}
        if not masks:
            return self
        state = replace(
            state,
            sentence='The content of a message with a "?" is hidden until it arrives.',
            forecast="",
            replicas=tuple(replace(replica, note="") for replica in state.replicas),
            progress="has messages in flight",
            messages=tuple(masks.get(message, message) for message in state.messages),
            history=tuple(
                masks.get(e, e) if isinstance(e, StepMessage) else e for e in state.history
            ),
        )
        return replace(self, state=state, concealed=tuple(masks.values()))

    @property
    def pending_items(self) -> tuple[StepMessage | StepTimer, ...]:
        return (*self.state.messages, *self.state.timers)

    @property
    def selected_item(self) -> StepMessage | StepTimer | None:
        """The selected message or timer, or None if there is nothing to choose."""
        return (
            self.pending_items[self.selected] if self.selected < len(self.pending_items) else None
        )
