"""The interface between the stage and its cluster: real processes, a simulation or a recording.

A backend creates clusters, performs the actions of cues and supplies facts. Its clock is the
cluster's clock. Real processes use wall-clock time, whereas simulated time advances only in
`pass_time`.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final, Protocol, runtime_checkable

from msgspec import Struct

from cluster.config import SECOND, HeldTimer, TimeUs
from cluster.experiments.pairs.model import ExperimentRecord
from cluster.facts.envelope import Fact
from cluster.observe.view.key_inspection import KeyCopy
from cluster.observe.view.key_operation import KeyOperation
from cluster.observe.view.model import ClusterView
from cluster.sim.stepping.gate import ActionSummary
from cluster.values.action_history import ActionHistory
from cluster.values.fault_actions import FaultRequest
from cluster.values.hot_key import HotKey
from talk.deck.model import Act, ClusterSpec

ProgressSink = Callable[[str], None]
"""A callback that receives short progress messages for the presenter."""
AwaitedActionText = str
IsNewCluster = bool
SlowdownFactor = float

NO_CLUSTER: Final = "The cluster is not running."
SIMULATED_PREFIX: Final = "simulated"
"""The start of a simulated backend's label. Rehearsal recordings store the label, so this prefix is
part of their format."""
SUSPENSION_MIN_US: Final = 2 * SECOND
"""Shortest stall of this process that counts as a suspension of the talk, and not as load."""


class TalkBackendError(Exception):
    """A backend can't prepare a cluster or perform an action."""


class ActionResult(Struct, frozen=True):
    """The result of an action that a backend performed."""

    message: str
    """A past-tense description of what was done."""
    pair_record: ExperimentRecord | None = None
    """The experiment's result, if the action was `play`."""


class TalkBackend(Protocol):
    runs_clusters: bool
    """Whether the backend runs clusters, as opposed to replaying a recording."""
    missing: frozenset[int]
    """Numbers of the slides that the recording lacks, because they were added later."""

    @property
    def simulated(self) -> bool:
        """Whether the nodes are simulated, or were simulated when the recording was made."""
        ...

    def label(self) -> str:
        """Return the backend's description for the audience, such as "live cluster, 5 processes"."""
        ...

    @property
    def now(self) -> TimeUs:
        """The cluster's current time, in microseconds."""
        ...

    @property
    def stretch(self) -> SlowdownFactor:
        """How many times slower than planned this machine is running. The value is at least 1, and
        timeouts are multiplied by it.
        """
        ...

    @property
    def awaited_action(self) -> AwaitedActionText | None:
        """The action that a paused recording is waiting for, such as "kill n4".

        Playback resumes when the slide's script requests that action. The value is an empty string
        if playback has reached the end of the slide. It is None if playback isn't paused.
        """
        ...

    def take(self) -> list[Fact]:
        """Return the cluster events (facts) that arrived since the last call."""
        ...

    async def prepare(
        self, spec: ClusterSpec, *, fresh: bool, progress: ProgressSink, slide: int = 0
    ) -> IsNewCluster:
        """Get a cluster ready for slide number `slide`. The cluster matches `spec`, has converged
        and has no faults.

        Return True if a new cluster was started. In that case, all earlier events are obsolete.
        Raise `TalkBackendError` on failure.
        """
        ...

    def beginning(self) -> ClusterView:
        """Return the initial state of a new cluster, before any of its events have been applied."""
        ...

    async def perform(self, act: Act, progress: ProgressSink) -> ActionResult:
        """Perform a cue's action on the cluster. Raise `TalkBackendError` on failure."""
        ...

    async def pass_time(self, duration_us: int) -> None:
        """Advance the cluster's clock by about `duration_us` microseconds."""
        ...

    async def stop(self) -> None:
        """Stop all processes. This method is idempotent."""
        ...


@runtime_checkable
class ManualBackend(Protocol):
    """A backend whose cluster the user can act on from a dashboard."""

    async def send_operation(self, operation: KeyOperation) -> KeyOperation:
        """Send a read or a write to its node, and return the operation with its result."""
        ...

    async def apply_fault(self, request: FaultRequest) -> ActionSummary:
        """Inject a fault that is not part of a cue. Raise `LabError` if it is rejected."""
        ...

    async def point_clients(self, hot: HotKey) -> ActionSummary:
        """Make the clients read a hot key, or use their usual keys again. Raises `LabError`."""
        ...

    def observe_key(self, key: str) -> None:
        """Report what each node stores for a key as facts, instead of any earlier key."""
        ...

    async def read_replicas(self, key: str) -> tuple[KeyCopy, ...]:
        """Return the data that each node stores for a key. This method is read-only."""
        ...

    def history(self) -> ActionHistory | None:
        """Return the faults and requests of the cues and of the user, if a cluster runs."""
        ...


@runtime_checkable
class HoldingBackend(Protocol):
    """A backend whose nodes can hold timers (see `cluster.protocol.holds`)."""

    async def hold_timers(self, timers: tuple[HeldTimer, ...]) -> None:
        """Make each node that responds hold exactly these timers for one lease."""
        ...


@runtime_checkable
class ProcessBackend(Protocol):
    """A backend whose nodes are processes, which can crash or be killed by another program."""

    def crashed_node(self) -> str | None:
        """Return a node of the current cluster that has exited without being told to."""
        ...


@runtime_checkable
class SkippingBackend(Protocol):
    """A backend whose clock can run ahead of the wall clock."""

    @property
    def is_replaying_action(self) -> bool:
        """Whether an action is waiting for its recorded duration to pass."""
        ...

    def skip_time(self, duration_us: int) -> None:
        """Advance the clock. A recording stops at its next action and at the end of the slide."""
        ...


class SeekableBackend(TalkBackend, SkippingBackend, Protocol):
    """A backend that replays a recording and can seek to any slide."""

    def has_slide(self, slide: int) -> bool:
        """Return whether the recording has the slide with this number."""
        ...

    def seek(self, slide: int) -> None:
        """Seek to the start of the slide with this number. Raise `TalkBackendError` on failure."""
        ...

    def skip(self, act: Act) -> None:
        """Seek to just after an action on the current slide. Raise `TalkBackendError` on failure."""
        ...
