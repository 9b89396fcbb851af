"""The steps for running masterless nodes to which this observer's requests fail."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from cluster.client.failure_table import ADD_ROUTE, has_responded, member_step
from cluster.config import SECOND
from cluster.observe.health.advice.advice_step import AdviceStep
from cluster.observe.state.assessment import Assessment
from cluster.observe.state.nodes.request_failures import member_failures
from cluster.observe.state.nodes.stability import has_unstable_link
from cluster.observe.state.system import is_inspected
from cluster.observe.view.format import joined
from cluster.observe.view.model import NodeView
from cluster.observe.wording.commands import address_of, own_command
from cluster.values.members import MemberState, NodeId
from cluster.values.observer.request_failures import FailureKind, RequestFailure

_DETECTION_US: Final = 10 * SECOND
"""Microseconds within which the peers suspect a node that has stopped."""
_KINDS_WITH_ALARM_STEP: Final[tuple[FailureKind, ...]] = ("expired", "overloaded", "requires-tls")
"""The causes whose alarms already come with the step."""


def request_advice(assessment: Assessment) -> Iterator[AdviceStep]:
    """Yield one step for each cause of failed requests."""
    failures = _failures_to_repair(assessment)
    nodes: dict[FailureKind, list[NodeId]] = {}
    for name, failure in failures.items():
        nodes.setdefault(failure.kind, []).append(name)
    for kind, names in nodes.items():
        text = member_step(kind, joined(names), [failures[name].address for name in names])
        # A refusal without an alarm comes from an address that might be valid only on another host.
        has_alarm = any(assessment.view.nodes[name].window_fails for name in names)
        if kind in ("unreachable", "refused") and not has_alarm:
            yield _route_step(assessment, names, text)
        elif text:
            yield AdviceStep(text)


def _failures_to_repair(assessment: Assessment) -> dict[NodeId, RequestFailure]:
    view = assessment.view
    failures = member_failures(view, assessment.membership)
    for name in assessment.nodes_with("unread"):
        node = view.nodes[name]
        if name not in failures and not node.window_fails:  # No attempt has had any result.
            failures[name] = RequestFailure("unreachable", node.window or name)
    return {
        name: failure
        for name, failure in failures.items()
        if failure.kind not in _KINDS_WITH_ALARM_STEP
        and (has_responded(failure) or _is_silence_unexplained(assessment, name))
    }


def _is_silence_unexplained(assessment: Assessment, name: NodeId) -> bool:
    """Return whether requests that get no response need a step of their own."""
    view = assessment.view
    if view.launcher or not is_inspected(view) or has_unstable_link(view, assessment.now, (name,)):
        return False
    # A node that has just stopped reporting had a route. Its peers will soon show whether it has failed.
    is_reporting = name in assessment.membership.observers
    return is_reporting or view.nodes[name].reported_at < assessment.now - _DETECTION_US


def _route_step(assessment: Assessment, names: list[NodeId], check: str) -> AdviceStep:
    if retry := _other_address_step(assessment, names):
        check = f"{retry} If that fails too, {check[0].lower()}{check[1:]}"
    return AdviceStep(f"{check} {ADD_ROUTE}", action="open-route", nodes=names)


def _other_address_step(assessment: Assessment, unread: Sequence[NodeId]) -> str:
    """Return the step for members that `status` might not have contacted, or an empty string.

    `status` contacts only the members that the node at the given address lists.
    """
    view, observers = assessment.view, assessment.membership.observers
    for name in unread:
        listing = [each for each in observers if _lists(view.nodes[each], name)]
        if 0 < len(listing) < len(observers):
            names = joined([each for each in unread if _lists(view.nodes[listing[0]], each)])
            command = own_command("status", address_of(view, listing[0]))
            return f"Not every node lists {name} as a member. To read {names}, run {command}."
    return ""


def _lists(observer: NodeView, name: NodeId) -> bool:
    belief = observer.beliefs.get(name)
    return belief is not None and belief.state is not MemberState.LEFT
