"""What a step of the guided demo asks of the painters. `tui.scene.Narration` carries these values."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final, NamedTuple

from cluster.config import ArchitectureName
from cluster.observe.stories.story import CausalTrace
from cluster.observe.view.key_operation import KeyOperation
from cluster.values.members import NodeId


class Omissions(NamedTuple):
    """The parts of the full dashboard that a screen omits."""

    clock: bool = False
    """The time of day, beside the playback indicator and at the start of the timeline."""
    source: bool = False
    """The labels of the data source, in front of the timeline."""
    crowded_marks: bool = False
    """The timeline's marks whose labels have no room."""
    tabs: bool = False
    """The row of tabs in a low window, where the guide strip needs that row."""
    shortcuts: bool = False
    """The footer's shortcuts that would disturb a step."""
    verdict_details: bool = False
    """The rates and the advice in a verdict that the step explains."""
    load: bool = False
    """The row with each node's requests."""
    ring_legend: bool = False
    """The ring's explanation, unless the step lights the ring."""


STEP_OMISSIONS: Final = Omissions(
    clock=True,
    source=True,
    crowded_marks=True,
    tabs=True,
    shortcuts=True,
    verdict_details=True,
    load=True,
    ring_legend=True,
)
"""The omissions of every screen after the first one."""


class StepPicture(NamedTuple):
    """The pictures that a step draws in place of the usual ones."""

    marks_hash: bool = False
    """Whether the ring marks the followed key's hash, and its ranking replaces the messages."""
    counts_replicas: bool = False
    """Whether the cards have each node's number of partitions below them."""
    contrasts_outdated: bool = False
    """Whether the cards contrast a replica that awaits its repair with the other replicas."""
    draws_lost_hint: bool = False
    """Whether the Messages panel draws a missed write, the loss of its hint, and the return."""
    explains_siblings: bool = False
    """Whether the Keys tab has only the cards and the history of the siblings."""
    explains_join: bool = False
    """Whether the Ring tab says why the latest join moved so little."""
    designs: tuple[ArchitectureName, ...] = ()
    """The designs that the Compare tab draws with their stories of the cart."""
    states_choice: bool = False
    """Whether the Compare tab says what each of `designs` gives up during a split."""


class ShownRead(NamedTuple):
    """A read that a step has sent as a client."""

    operation: KeyOperation
    """The request, and the answer that the client got."""
    trace: CausalTrace | None
    """The messages of the read, or None if the nodes didn't report all of them."""
    stored: Mapping[NodeId, tuple[str, ...]]
    """The values that each node reported just before the read, because a trace has no values."""
    is_stale: bool
    """Whether the answer lacks the latest write, which the cluster had acknowledged."""
