"""Interface between the stage and what it runs on: real processes, simulated nodes or a recording.

A backend makes clusters, does what cues say and hands over facts. Its clock is its cluster's: real time passes
on real processes, while on simulated nodes time passes only in `pass_time`.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final, Protocol

from msgspec import Struct

from cluster.experiments.pair_record import PairRecord
from cluster.facts import Fact
from talk.deck.model import Act, Need
from tui.view.model import ClusterView

Progress = Callable[[str], None]
"""Called with progress in a few words, for the presenter who waits."""

SIMULATED_PREFIX: Final = "simulated"
"""The start of a simulated backend's label. Rehearsal recordings store the label, so this prefix is
part of their format."""


class TalkBackendError(Exception):
    """One sentence: why it cannot be done, and what can."""


class ActResult(Struct, frozen=True):
    said: str
    """One past-tense sentence."""
    played: PairRecord | None = None
    """Of the act `play`: the pair's record."""


class TalkBackend(Protocol):
    makes: bool
    """Whether clusters are made; else a recording of some is shown."""
    missing: frozenset[int]
    """Numbers of slides that were added to the deck after it was recorded."""

    @property
    def simulated(self) -> bool:
        """Whether no processes run, or ran when it was recorded."""
        ...

    def label(self) -> str:
        """The words that the audience reads: "live cluster, 5 processes"."""
        ...

    @property
    def now(self) -> int:
        """The cluster's clock, microseconds."""
        ...

    @property
    def stretch(self) -> float:
        """The factor by which things take longer than planned on this machine, as measured; at least 1."""
        ...

    @property
    def stands(self) -> str | None:
        """A recording's clock stands before each act until a cue asks for that act: the act in the deck's
        words; empty: at the slide's end. None: the clock goes on, as any cluster's does."""
        ...

    def take(self) -> list[Fact]:
        """Facts since the last call."""
        ...

    async def prepare(self, need: Need, *, fresh: bool, progress: Progress, slide: int = 0) -> bool:
        """Makes the cluster that a slide needs, agreed and without faults. True when it is another cluster:
        all facts before are void then. `slide`: the slide's number. Raises TalkBackendError."""
        ...

    def beginning(self) -> ClusterView:
        """The view of a new cluster before its first fact."""
        ...

    async def perform(self, act: Act, progress: Progress) -> ActResult:
        """Does an act. Raises TalkBackendError."""
        ...

    async def pass_time(self, us: int) -> None:
        """Lets about this much of the cluster's time pass."""
        ...

    async def stop(self) -> None:
        """Ends every process. May be called twice."""
        ...


class SeekableBackend(TalkBackend, Protocol):
    """A recorded performance, in which any slide can be sought."""

    def seek(self, slide: int) -> None:
        """Goes to the beginning of a slide, by its number. Raises TalkBackendError."""
        ...

    def skip(self, act: Act) -> None:
        """Goes to where this act had been done on that slide. Raises TalkBackendError."""
        ...
