"""A finding: one conclusion about the health of a cluster.

The adapters of external systems and the health checks for masterless nodes both produce findings.
The verdict, the exit status of `status`, its `--json` reasons and the dashboard's click targets are
all derived from one list of them.

A finding keeps its meaning apart from its text. Logic reads `code`, `nodes`, `alarm` and the other
structured fields. The text fields are only ever displayed. A finding carries its own short forms, so
no code has to cut a sentence to make it fit.

Recordings store findings by position. Add new fields at the end, each with a default.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, Literal

from msgspec import Struct, field
from msgspec.structs import replace

from cluster.values.members import NodeId

AlarmCode = Literal[
    "queries-refused", "owners-disagree", "writes-refused", "data-lost", "data-diverges", "move-stuck",
    "answers-slow", "copies-missing", "no-spare", "space-short", "too-few-owners", "application-stopped",
    "messages-wait", "no-master", "split",
    "links-missing", "unconnected", "member-away", "views-differ", "nobody-reports",
    "certificate-expired", "certificate-rejected",
]  # fmt: skip
"""Codes of the alarms that adapters report. Scripts depend on them."""
NoticeCode = Literal[
    "leader-changed", "not-started", "versions-differ", "slots-moving", "not-connected", "was-connected",
    "out-of-reach", "began-empty", "owns-nothing", "uneven-ownership", "route-needed",
    "route-uncertain", "setup-incomplete", "address-differs", "pod-terminating", "pod-pending",
    "version-untested", "failover-unverified",
]  # fmt: skip
"""Codes of informational findings that adapters report. Scripts depend on them."""
POSSIBLE_LOSSES: Final[tuple[NoticeCode, ...]] = ("began-empty", "failover-unverified")
"""Notices that data might be lost. Their expiry doesn't mean that the data has been found."""
FindingCode = str
"""A code from `cluster.observe.health.order`. A recording from a later release can contain others."""

Severity = Literal["critical", "warning", "info"]
_STEP_SEPARATOR: Final = "; "


def join_steps(steps: Sequence[str]) -> str:
    """Return the whole advice as one text, which is the value of a `next_step` field."""
    return _STEP_SEPARATOR.join(steps)


def split_advice(next_step: str, step_parts: tuple[str, ...]) -> tuple[str, ...]:
    """Return one item for each action. A `next_step` that wasn't built from `step_parts` is one
    action, and overrides them.
    """
    if join_steps(step_parts) == next_step:
        return step_parts
    return (next_step,) if next_step else ()


class Finding(Struct, frozen=True, array_like=True):
    """One result of a cluster health check, with its impact, cause and suggested next step. The
    text fields don't end with a period.
    """

    code: FindingCode = field(name="word")
    """Stable identifier of the kind of finding."""
    impact: str = field(name="what")
    """The effect on clients, such as "Slots 0-5460 have one copy left"."""
    # In the oldest recordings, the cause can also include the next step.
    cause: str = field(name="why", default="")
    """The reason for the impact."""
    nodes: tuple[NodeId, ...] = ()
    """The nodes involved."""
    since: int = 0
    """Start time in microseconds since 1970, or 0 if it is unknown."""
    alarm: bool = True
    """Whether an operator needs to act. `status` exits with 1 if any finding has this flag."""
    must_start: tuple[NodeId, ...] = field(name="start", default=())
    """Nodes that an operator must start, because no other node can take over from them."""
    outlook: str = field(name="due", default="")
    """The next event if no operator acts. Empty if nothing will change."""
    next_step: str = ""
    """The action that fixes the problem."""
    short: str = ""
    """A short form of `impact` for narrow terminals. Empty if there is none."""
    link: str = ""
    """The name of the dashboard screen that explains the finding. Empty to choose by `code`."""
    clients_served: bool = False
    """Whether every client request still succeeds, so that the finding reports only a risk."""
    short_cause: str = ""
    """A short form of `cause`. Empty if there is none."""
    short_step: str = ""
    """A short form of `next_step`. Empty if there is none."""
    subcode: str = ""
    """Identifies the diagnosis among those that share `code`, such as "replica-link-down"."""
    ongoing: bool = False
    """Whether `impact` describes a lasting state. If so, its age is displayed as "for 12 s" instead
    of "(12 s)".
    """
    summary: str = ""
    """Text of the finding in the verdict. If empty, the verdict shows `impact` and `detail`."""
    first_step: str = ""
    """The first action in `next_step`, if it has several. Longer than `short_step`."""
    rings: tuple[str, ...] = ()
    """The names of the affected rings, such as keyspaces or databases, starting with the worst."""
    out_of_service: tuple[NodeId, ...] = ()
    """Running nodes whose replicas serve no requests, such as nodes in maintenance mode."""
    also_down: tuple[NodeId, ...] = ()
    """Further absent nodes that `cause` describes."""
    step_parts: tuple[str, ...] = ()
    """The actions from which `with_steps` has built `next_step`. Read them through `steps`."""

    def with_steps(self, steps: Sequence[str]) -> Finding:
        """Return a copy whose advice is these actions, in the order in which to take them."""
        return replace(self, next_step=join_steps(steps), step_parts=tuple(steps))

    @property
    def steps(self) -> tuple[str, ...]:
        """The advice, with one item for each action."""
        return split_advice(self.next_step, self.step_parts)

    @property
    def severity(self) -> Severity:
        """The severity of the finding. A problem is critical if clients are affected, and a warning
        if they are only at risk. Any other finding is informational.
        """
        if not self.alarm:
            return "info"
        return "warning" if self.clients_served else "critical"

    @property
    def detail(self) -> str:
        """The explanation to display: the cause of the problem, followed by the suggested next
        step.
        """
        return "; ".join(part for part in (self.cause, self.next_step) if part)


STILL_SERVING_PREFIX: Final = "Still serving; "
"""Prefix of the message for an alarm that doesn't affect clients yet."""
ROUTE_FAILED: Final = "route-failed"
"""The subcode of the alarm that marks a view as old, because the route to the cluster is down."""
OUT_OF_REACH: Final = "out-of-reach"
"""The code for members that their peers can reach but the inspector cannot."""
UNRELIABLE_LINKS: Final = "unreliable-links"
"""The subcode of the alarm that the links between all members fail intermittently."""
BOOTING: Final = "booting"
"""The subcode of `OUT_OF_REACH` for members that aren't polled until they have started."""
