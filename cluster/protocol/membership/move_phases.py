"""The phases of the check of a new process, and the transitions between them.

`moves` explains the check, derives the events from packets and timers, and sends the messages.

    ASKING --(address cleared)--> CHALLENGED --(process responded)--> PASSED

A response from the original leads to REJECTED instead. Only PASSED is final, because any message can
be lost, and the original can stop. The next record of the process therefore repeats the check. The
earlier challenge or rejection stays valid until the repeated check has a result.
"""

from __future__ import annotations

from collections.abc import Mapping
from enum import Enum, auto
from typing import Final


class Phase(Enum):
    UNCHECKED = auto()
    """No check has had a result, and none is running."""
    ASKING = auto()
    """The node waits for a response from the member's known address."""
    CHALLENGED = auto()
    """The node has sent its commit count, and waits for the response of the new process."""
    ASKING_AFTER_CHALLENGE = auto()
    REJECTED = auto()
    """The original is running."""
    ASKING_AFTER_REJECTION = auto()
    PASSED = auto()


class Event(Enum):
    CLAIMED = auto()
    """The new process has sent its record."""
    ADDRESS_CLEARED = auto()
    """The new process has responded at the known address, or it needn't and the wait has ended."""
    ADDRESS_UNPROVEN = auto()
    """The new process had to respond at the known address, and hasn't."""
    ORIGINAL_RESPONDED = auto()
    PROCESS_RESPONDED = auto()
    """The new process has responded to a push/pull."""


TRANSITIONS: Final[Mapping[Phase, Mapping[Event, Phase]]] = {
    Phase.UNCHECKED: {
        Event.CLAIMED: Phase.ASKING,
        Event.ORIGINAL_RESPONDED: Phase.REJECTED,
    },
    Phase.ASKING: {
        Event.ADDRESS_CLEARED: Phase.CHALLENGED,
        Event.ADDRESS_UNPROVEN: Phase.UNCHECKED,
        Event.ORIGINAL_RESPONDED: Phase.REJECTED,
    },
    Phase.CHALLENGED: {
        Event.CLAIMED: Phase.ASKING_AFTER_CHALLENGE,
        Event.ORIGINAL_RESPONDED: Phase.REJECTED,
        Event.PROCESS_RESPONDED: Phase.PASSED,
    },
    Phase.ASKING_AFTER_CHALLENGE: {
        Event.ADDRESS_CLEARED: Phase.CHALLENGED,
        Event.ADDRESS_UNPROVEN: Phase.CHALLENGED,
        Event.ORIGINAL_RESPONDED: Phase.REJECTED,
        Event.PROCESS_RESPONDED: Phase.PASSED,
    },
    Phase.REJECTED: {
        Event.CLAIMED: Phase.ASKING_AFTER_REJECTION,
        Event.ORIGINAL_RESPONDED: Phase.REJECTED,
    },
    Phase.ASKING_AFTER_REJECTION: {
        Event.ADDRESS_CLEARED: Phase.CHALLENGED,
        Event.ADDRESS_UNPROVEN: Phase.REJECTED,
        Event.ORIGINAL_RESPONDED: Phase.REJECTED,
    },
    Phase.PASSED: {},
}
"""The next phase for each phase and event. A phase ignores the events that it doesn't list."""

ASKING_PHASES: Final = (Phase.ASKING, Phase.ASKING_AFTER_CHALLENGE, Phase.ASKING_AFTER_REJECTION)
REJECTED_PHASES: Final = (Phase.REJECTED, Phase.ASKING_AFTER_REJECTION)
