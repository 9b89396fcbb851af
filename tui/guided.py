"""`Narration`: what a step of the guided demo says, and what it asks of the painters."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final, Literal, NamedTuple

from cluster.config import ArchitectureName
from cluster.observe.traces.causal_trace import CausalTrace
from cluster.observe.view.key_operation import KeyOperation
from cluster.values.members import NodeId
from tui.action_names import Action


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


View = Literal[
    "ranking",
    "ring",
    "membership",
    "messages",
    "recovery",
    "summary",
    "siblings",
    "moves",
    "designs",
]
"""A part of the screen that a step can light. `siblings` is on the Keys tab, `moves` is on the Ring
tab, and `designs` is on the Compare tab. The others are on the Overview.
"""


class StepCaption(NamedTuple):
    """The two sentences of a guided step. Both are empty while its result is awaited."""

    events: tuple[str, ...] = ("",)
    """Wordings of what has happened, longest first."""
    rules: tuple[str, ...] = ("",)
    """Wordings of the sentence to remember, longest first."""
    term: str = ""
    """The words to emphasize in the rule."""


class Narration(NamedTuple):
    """The guide strip of the demo, which `tui.dashboard.demo.narration` writes. A tuple of texts has
    several wordings, longest first.
    """

    step: tuple[str, ...]
    """The next step. The first `key_count` pairs of `|` enclose keys."""
    key_count: int = 0
    click: Action | None = None
    """The effect of a click on the step."""
    heading: tuple[str, ...] = ()
    """The position on the path, such as "Experiment 2 of 6: the network splits"."""
    dots: tuple[int, int] = (0, 0)
    """The number of steps that have been made, and the number of all steps."""
    hold: tuple[str, ...] = ()
    """The sentence that says what is waiting, and what would otherwise happen."""
    failures: tuple[str, ...] = ()
    """The sentence that counts the failed requests. It displaces every other remark."""
    note: tuple[str, ...] = ()
    """A sentence that explains a failed request, or the early end of an experiment."""
    caption: StepCaption | None = None
    """What has just happened, and the rule. If it is None, the strip has only the next step, above
    the full dashboard.
    """
    experiment: str = ""
    """The name of the experiment on the screen, or an empty string."""
    focus: tuple[View, ...] = ()
    """The views that matter now. If there are none, no view is muted."""
    proof: tuple[str, ...] = ()
    """The measurements that the verdict adds."""
    figures: tuple[str, ...] = ()
    """The live figures that the footer adds."""
    began: int = 0
    """The start of the experiment, and therefore of the timeline."""
    picture: StepPicture = StepPicture()
    read: ShownRead | None = None
    """The read that the Messages panel draws."""
    write: CausalTrace | None = None
    """The experiment's latest write."""
    summary: tuple[tuple[str, str], ...] = ()
    """The problem and the technique of each experiment that reached its result."""
    further_topics: tuple[str, ...] = ()
    """The lines below the summary, which say where to learn more."""
    omits: Omissions = Omissions()
    is_alarmed: bool = False
    """Whether the cluster has an alarm that the experiment doesn't explain."""
    steps_back: int = 0
    """The distance of an earlier screen from the live one."""
