"""Facts that the lab emits under the node name "lab", with sequence numbers and timestamps.

Only the lab knows about actions such as a kill, so it reports them as facts, which are processed
like those of any node.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from cluster.config import TimeUs
from cluster.facts.envelope import Fact, Payload
from cluster.runtime import clock
from cluster.util.errors import ClassifiedError
from cluster.values.members import NodeId

LAB: Final = NodeId("lab")

OutcomeMessage = str
"""A sentence for the status line that describes the result of an action."""
OnFact = Callable[[Fact], None]


class LabError(ClassifiedError[str]):
    """An operation on the local cluster failed. The message suggests what to do next.

    If a node failed to start, the kind is the code that the node reported in its `NodeFailure`.
    """


class LabFactEmitter:
    def __init__(self, on_fact: OnFact) -> None:
        self._on_fact = on_fact
        self._epoch = self.now()
        self._seq = 0
        self._hlc = 0

    def now(self) -> TimeUs:
        return clock.now()

    def emit(self, payload: Payload) -> None:
        at = self.now()
        self._seq += 1
        self._hlc = max(at, self._hlc + 1)
        self._on_fact(Fact(LAB, self._epoch, self._seq, at, self._hlc, payload))
