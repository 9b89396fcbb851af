"""The messages of the user's application, and the history of its named processes."""

from __future__ import annotations

from typing import Literal

from msgspec import Struct

from cluster.facts.observer import MessagesCounted
from cluster.values.observer.observed import NamedProcess
from cluster.values.observer.process_messages import ProcessMessage

ProcessName = tuple[str, str]
"""A registry and a name in it."""
Delivery = Literal["delivered", "held", "late", "lost"]
Answer = Literal["none", "waiting", "answered", "unanswered", "unseen", "unknown"]
"""The state of a call's reply. It is `none` for a message that isn't a call."""


class TrackedMessage(Struct, frozen=True, array_like=True, gc=False):
    """A message, and what has become of it."""

    message: ProcessMessage
    delivery: Delivery = "delivered"
    released_at: int = 0
    """Time at which a held message was delivered or lost."""
    answer: Answer = "none"
    abandoned_at: int = 0
    """Time at which a call was reported as unanswered. A reply can still follow."""
    reply_id: int = 0
    """The ID of the reply or the `DOWN` message that ended a call."""

    @property
    def problem(self) -> str:
        """One of "held", "late", "lost" and "unanswered", or an empty string."""
        if self.delivery != "delivered":
            return self.delivery
        return "unanswered" if self.abandoned_at else ""


class ProcessLife(Struct, frozen=True, array_like=True, gc=False):
    """The observations about one named process. A time of 0 means that nothing was observed."""

    process: NamedProcess
    registered_at: int = 0
    is_duplicate: bool = False
    """Whether another process already had the name when this one was first listed."""
    unlisted_at: int = 0
    """Time of the first poll that no longer listed the process."""
    is_hidden: bool = False
    """Whether its node didn't respond to that poll, so that the process might still be running."""
    node_stopped_at: int = 0
    exit_signal: TrackedMessage | None = None
    """The signal that another node sent to the process with `Process.exit/2`."""
    exit_report: TrackedMessage | None = None
    """The first `DOWN` message or link signal that reported the process's exit reason."""

    @property
    def name(self) -> ProcessName:
        return self.process.registry, self.process.name


class LossPeriod(Struct, frozen=True, gc=False):
    """The time from a fault until the audit that found lost writes."""

    began: int
    ended: int
    lives: tuple[ProcessLife, ...]
    """The history of the named processes at the time of the audit."""


class ApplicationView(Struct, frozen=True, gc=False):
    messages: dict[int, TrackedMessage] = {}
    """A few messages of each kind from before and after the latest faults, by ID."""
    counts: tuple[MessagesCounted, ...] = ()
    """The traffic of the last few seconds, oldest first."""
    counted_at: int = 0
    lives: tuple[ProcessLife, ...] = ()
    """The named processes that have recently started or ended, in the order of their last change."""
    loss: LossPeriod | None = None
    """The latest period in which acknowledged writes were lost."""
    lag_us: int = 0
    """Time that the latest message waited to be decoded."""

    @property
    def has_traffic(self) -> bool:
        """Whether the traffic between the nodes passes through masterless."""
        return bool(self.counts or self.messages)
