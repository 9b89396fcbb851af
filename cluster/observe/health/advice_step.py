"""`AdviceStep`, one step of the advice for an operator, and the `Case` from which steps are derived."""

from __future__ import annotations

from collections.abc import Container, Iterable, Iterator, Sequence
from itertools import dropwhile
from typing import Any, Literal, NamedTuple

from cluster.observe.state.assessment import Assessment
from cluster.util.grammar import capitalized
from cluster.values.members import NodeId
from cluster.values.observer.findings import Finding

Action = Literal[
    "", "restart", "move", "check-host", "check-network", "resume", "open-route", "repair-disk",
    "undo-drain",
]  # fmt: skip


class AdviceStep(NamedTuple):
    """One step, in complete sentences. Every form of a step includes its warning."""

    text: str
    shorter: tuple[str, ...] = ()
    """Forms for less space, the longest first. They don't repeat the verdict."""
    applies_now: bool = True
    """False if the step is needed only after an earlier step has failed."""
    repeats_notice: bool = False
    """Whether the step is also the `next_step` of a notice."""
    action: Action = ""
    """The repair that the text asks for on `nodes`, so that a program can follow the step."""
    nodes: Sequence[NodeId] = ()
    at_risk: Sequence[NodeId] = ()
    """The nodes whose clients can lose acknowledged writes, according to the step's warning."""
    is_destructive: bool = False
    """Whether the step gives up data."""
    precedes_warnings: bool = False
    """Whether the step is harmless, and has a short form of the warnings that follow it."""
    parts: tuple[str, ...] = ()
    """The actions from which `of_parts` has built `text`. Read them through `actions`."""

    @classmethod
    def of_parts(
        cls,
        parts: Sequence[str],
        shorter: tuple[str, ...] = (),
        action: Action = "",
        nodes: Sequence[NodeId] = (),
        **fields: Any,
    ) -> AdviceStep:
        """Return a repair of several actions, which are ranked and hidden together. Each part keeps
        its own condition and warning, because it is printed as a separate step.
        """
        text = " ".join(parts)
        return cls(text, shorter, action=action, nodes=nodes, parts=tuple(parts), **fields)

    @property
    def actions(self) -> tuple[str, ...]:
        """The text, with one item for each action."""
        return self.parts or (self.text,)


class Case(NamedTuple):
    """The results of the checks, as the advice of one problem sees them."""

    assessment: Assessment
    findings: Sequence[Finding]
    """The findings whose rules name this advice."""
    alarms: Sequence[Finding]
    """All alarms, except for a wrong seed, which doesn't change the steps for any other problem."""

    @property
    def has_other_cluster(self) -> bool:
        """Whether two clusters have met. Restarting or forgetting a node could then discard data."""
        return any(alarm.code == "other-cluster" for alarm in self.alarms)

    @property
    def allows_usual_repairs(self) -> bool:
        """Whether to advise restarts and repairs of the network. Under a master, an alarm's own step
        has priority, because it knows which data is the newest.
        """
        has_own_step = any(a.next_step and a.subcode != "voters-down" for a in self.alarms)
        has_master = self.assessment.architecture != "masterless"
        return not (self.has_other_cluster or (has_master and has_own_step))

    @property
    def misconfigured(self) -> set[NodeId]:
        """The nodes that only seem absent, because an alarm explains why their peers reject them."""
        causes = ("secrets-differ", "udp-blocked", "old-version")
        return {name for alarm in self.alarms if alarm.subcode in causes for name in alarm.nodes}

    @property
    def crashing(self) -> set[NodeId]:
        """The nodes that are in a crash loop."""
        return {name for alarm in self.alarms if alarm.code == "crash-loop" for name in alarm.nodes}

    @property
    def emptied(self) -> set[NodeId]:
        """The nodes that an alarm says have lost their data."""
        return {name for alarm in self.alarms if alarm.code == "data-lost" for name in alarm.nodes}


def step_sentence(step: str, node_names: Container[str]) -> str:
    """Return a finding's step as a sentence. A node's name or code at its start keeps its case."""
    word = step.partition(" ")[0].rstrip(",")
    is_prose = word.isalpha() and word not in node_names
    return f"{capitalized(step) if is_prose else step}."


def own_steps(case: Case) -> Iterator[AdviceStep]:
    """Yield the steps of each finding."""
    for finding in case.findings:
        for step in finding.steps:
            yield AdviceStep(f"{capitalized(step)}.", repeats_notice=True)


def applicable_steps(steps: Iterable[AdviceStep]) -> list[AdviceStep]:
    """Return the steps to show outside the whole diagnosis. The first one is never destructive."""
    current = (step for step in steps if step.applies_now)
    return list(dropwhile(lambda step: step.is_destructive, current))
