"""`Rule`, the declaration of one kind of finding."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Any, Literal

from msgspec import Struct
from msgspec.structs import replace

from cluster.observe.health.advice_step import AdviceStep, Case
from cluster.observe.health.symptoms import Symptom
from cluster.observe.state.assessment import Assessment
from cluster.observe.view.screen_names import ScreenName
from cluster.observe.view.status_line import Tone
from cluster.values.observer.findings import Finding, Severity

Check = Callable[[Assessment], Iterable[Finding]]
Advice = Callable[[Case], Iterable[AdviceStep]]
ClusterState = Literal[
    "NO DATA", "DATA LOSS", "SPLIT BRAIN", "NETWORK SPLIT", "UNAVAILABLE", "DATA AT RISK",
    "NO QUORUM", "DEGRADED", "NOTICE", "STARTING", "UNVERIFIED", "RECOVERING", "HEALTHY",
]  # fmt: skip
"""The states of the dashboard's badge. If findings imply several states, the first one wins."""


class Rule(Struct, frozen=True):
    """The declaration of one kind of finding. Only the first four fields are required."""

    name: str
    """The code, or "code/subcode". A subcode without its own rule follows the rule of its code."""
    check: Check | None
    """The function that produces the finding, or None if an adapter or `conclusions` does."""
    severity: Severity
    """Any severity but "info" makes the finding an alarm. A warning is reported as critical while
    requests fail for any reason.
    """
    description: str
    """The explanation that `help CODE` prints."""
    advice: tuple[Advice, ...] = ()
    """The functions that give the steps for a masterless cluster. Each runs once, with all findings
    whose rules name it, even if they are superseded or there are none.
    """
    has_last_resort: bool = False
    """Whether the finding's own steps, except for the first one, give up data."""
    advised_as: str = ""
    """The name of the rule whose rank the advice takes. A finding that needs the history names its
    lasting form, so that a dashboard and `status` give their steps in the same order.
    """
    kinds: Symptom = Symptom.NONE
    """The kinds of symptom that the finding is."""
    subcode_kinds: dict[str, Symptom] = {}
    """Further kinds of the subcodes that have no rule of their own."""
    explains: Symptom = Symptom.NONE
    """The kinds of finding that this one supersedes. A superseded alarm leaves the verdict and the
    badge, but still sets the exit status. A superseded notice is dropped. Nothing supersedes the
    finding of an adapter.
    """
    replaces: tuple[str, ...] = ()
    """The codes or "code/subcode" names of further findings that this one supersedes, such as a less
    precise statement of the same problem.
    """
    subcodes: dict[str, str] = {}
    """The explanations of the subcodes that have no rule of their own."""
    state: ClusterState | None = None
    """The badge. If it is None, an alarm implies DEGRADED, and a notice implies no state. DEGRADED
    becomes NOTICE or UNVERIFIED unless the verdict has an alarm.
    """
    tone: Tone | None = None
    """The colour of the verdict. If it is None, the state of a notice decides, or else the severity."""
    screen: ScreenName | None = None
    """The screen that explains the findings with this code."""

    per_node: bool = False
    """Whether the findings that supersede this one must together involve all of its nodes."""
    needs_reports: bool = True
    """Whether the check runs only while a node is reporting."""
    allows_service: bool = False
    """Whether a cluster counts as serving although the finding's tone isn't good."""
    blocks_prediction: bool = False
    """Whether enough running nodes don't guarantee success during an alarm with this code."""
    outlasts_wait: bool = False
    """Whether only an operator's next step can end the alarm, although the cluster has recovered.
    `status --wait` then fails without waiting for its time limit.
    """

    part: Literal["cause", "effect", "service", "rates"] | None = None
    """Whether the finding says what happened, or what that means for clients. The verdict starts
    with the causes and one effect. An alarm that states both by itself has no part. The verdict of
    a healthy cluster starts with the service, and ends with the rates.
    """
    shown: Literal["always", "if-room", "after-subject", "as-effect", "if-alone"] = "if-room"
    """When the verdict includes a notice. "after-subject" is for a sentence that continues the
    previous finding of its check, and "as-effect" for one that any other effect implies. An alarm
    is always included.
    """
    dashboard: Literal["long", "short", "news", "background", "omitted"] = "long"
    """The form on the dashboard. "short" leaves details to the panels. "news" is short too, and
    precedes the statement that the cluster is serving. "background" is for the routine work of
    rooms, which the Overview omits unless the user has used rooms.
    """
    is_fleeting: bool = False
    """Whether the notice normally ends faster than a person reads. The dashboard of a masterless
    cluster shows it only after the membership and the ring have stopped changing.
    """
    qualifies_service: bool = False
    """Whether a verdict without details has the notice instead of saying that requests succeed."""
    is_expected: Callable[[Assessment], bool] | None = None
    """A function that returns whether the finding is a normal result of deliberate faults. The badge
    and the verdict of a demo's own dashboard then omit the finding.
    """
    shortest: str = ""
    """A sentence that replaces the finding's own if that doesn't fit."""
    keeps_summary: bool = False
    """Whether the verdict needs the summary, because the short text of an alarm omits its cause."""
    explains_suspicions: bool = False
    """Whether the finding is the cause of those that concern only running nodes."""
    absorbs: Symptom = Symptom.NONE
    """The findings that come and go while this one lasts. Unlike superseded notices, they stay in
    `--json`. They leave the verdict only if all their nodes are running.
    """
    repeats_step_of: str = ""
    """The code of the alarm whose next step the finding repeats."""
    shows_only_first: bool = False
    """Whether the verdict has only the check's first finding. The others stay in `--json`."""

    def kinds_of(self, subcode: str) -> Symptom:
        return self.kinds | self.subcode_kinds.get(subcode, Symptom.NONE)

    @property
    def concerns_data(self) -> bool:
        """Whether the finding is about lost data, which doesn't say whether requests work."""
        return self.state in ("DATA LOSS", "DATA AT RISK")

    @property
    def describes_split(self) -> bool:
        """Whether the finding lists sides, even if they only suspect each other so far."""
        return self.state == "NETWORK SPLIT" or self.name == "several-failed/split"

    @property
    def explains_itself(self) -> bool:
        """Whether the finding is serious, and needs no separate statement of its cause."""
        return self.state == "DATA LOSS" or (self.severity == "critical" and self.part is None)

    @property
    def code(self) -> str:
        return self.name.partition("/")[0]

    @property
    def subcode(self) -> str:
        return self.name.partition("/")[2]


def family(check: Check | None, severity: Severity, **shared: Any) -> Callable[..., Rule]:
    """Return a function that declares rules with these fields. Each rule can override them."""

    def declare(name: str, description: str, **own: Any) -> Rule:
        return replace(Rule(name, check, severity, description, **shared), **own)

    return declare
