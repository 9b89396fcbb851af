"""Checks the results of requests, and the disks that fail. Gossip detects neither."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from functools import partial
from typing import Final

from cluster.observe.health.advice_step import AdviceStep, Case
from cluster.observe.health.problems.clients import client_effect
from cluster.observe.health.problems.nodes.absent_nodes import unhealthy_nodes_by_state
from cluster.observe.health.problems.request_errors import error_reasons
from cluster.observe.health.problems.room_code import check_room_code
from cluster.observe.health.problems.storage.data import COPYING_US, check_availability
from cluster.observe.health.problems.storage.disk_space import data_share_text
from cluster.observe.health.refusals import SPAN_US, currently_failing_nodes, measured_failures
from cluster.observe.health.rule import Rule, family
from cluster.observe.health.secrets import find_secret_mismatch
from cluster.observe.health.statements import info_finding
from cluster.observe.health.symptoms import Symptom
from cluster.observe.state import rates
from cluster.observe.state.assessment import Assessment
from cluster.observe.state.incident_accounts import incident_accounts
from cluster.observe.state.nodes.diagnoses import FAILED_DISK
from cluster.observe.state.nodes.stability import is_symptom
from cluster.observe.view.model import ClusterView, NodeView
from cluster.protocol.node_problems import is_disk_low
from cluster.util.grammar import joined, singular_or_plural, with_verb
from cluster.util.quantities import duration
from cluster.values.members import NodeId
from cluster.values.observer.findings import Finding
from cluster.values.request_errors import RequestService

RECENT_FAILURE_US: Final = 5_000_000
"""Microseconds after an incident during which failed operations are attributed to that incident. It
matches the period of `RecentOperations.failed_lately`.
"""
REASON_MAX: Final = 32
"""Maximum length of a disk error that the verdict includes."""


def check_operations(assessment: Assessment) -> Iterator[Finding]:
    """Report the nodes on which many reads and writes fail for no known reason."""
    failures = measured_failures(assessment.view, assessment.now)
    if failures is None or not (failures.is_frequent and failures.nodes):
        return
    failing = [assessment.view.nodes[name] for name in failures.nodes]
    if _are_failures_explained(assessment, failing):
        return
    # The nodes' own counts don't show whether the failures continue.
    verb = "fail" if failures.span_us == SPAN_US else "failed"
    impact = f"Reads or writes {verb} at {joined(failures.nodes)}"
    if assessment.view.incident_log.network_fault:
        impact = f"Reads or writes {verb} on an unreliable network"
    impact += _leading_code(failing, "keys")
    yield Finding(
        "queries-refused",
        impact,
        nodes=failures.nodes,
        subcode="operations-fail",
        summary=f"{impact}: {failures}",
    )


def check_room_calls(assessment: Assessment) -> Iterator[Finding]:
    """Report the nodes on which many room calls fail, unless another finding explains that."""
    failing = currently_failing_nodes(assessment.view, assessment.now, "rooms")
    if not failing or not assessment.is_calm or assessment.has_faulty_links:
        return
    if _are_failures_explained(assessment, failing) or check_room_code(assessment):
        return
    names = tuple(node.name for node in failing)
    impact = f"Room calls failed at {joined(names)}{_leading_code(failing, 'rooms')}"
    yield Finding(
        "application-stopped", impact, nodes=names, link="rooms", subcode="room-calls-fail"
    )


def _leading_code(nodes: Sequence[NodeView], service: RequestService) -> str:
    """Return the most frequent error as a suffix, which is empty for nodes of earlier releases."""
    reasons = error_reasons(nodes, service=service)
    return f" ({reasons[0].code})" if reasons else ""


def _are_failures_explained(assessment: Assessment, failing: list[NodeView]) -> bool:
    """Return whether a current or recent problem accounts for the failed operations."""
    view, now = assessment.view, assessment.now
    if assessment.is_split or assessment.down or check_availability(assessment):
        return True
    if find_secret_mismatch(view, assessment.membership, now):
        return True
    if assessment.nodes_with(*FAILED_DISK) and not assessment.accepts_every_write:
        return True
    for incident in incident_accounts(view, now):
        if is_symptom(view, incident.record):
            continue  # The suspicion has ended, but its cause hasn't.
        is_recent = max(incident.ended, incident.stage("back").began) > now - RECENT_FAILURE_US
        if is_recent or (incident.is_network_wide and incident.fault and not incident.ended):
            return True
    if assessment.architecture == "masterless" or assessment.nodes_with("unread"):
        return _has_new_process(failing, now)
    if assessment.architecture != "majority" or not assessment.has_agreed_master:
        return True
    # Partial failures are normal during an election.
    counts = (node.recent.key_requests for node in failing)
    is_partial = all(each.failed < each.tried for each in counts)
    return is_partial or _has_new_process(view.nodes.values(), now)


def _has_new_process(nodes: Iterable[NodeView], now: int) -> bool:
    return any(node.started_at > now - COPYING_US - RECENT_FAILURE_US for node in nodes)


def check_request_rate(assessment: Assessment) -> Iterator[Finding]:
    """Report the rate of the workload's writes, or else of the requests that the nodes served."""
    if not assessment.is_calm:
        return
    view, now = assessment.view, assessment.now
    (saved,), (failed,) = rates.saved_and_failed_writes(view, rates.complete_slots(now))
    if saved is not None:
        rate = f"{rates.format_rate(saved)} writes/s"
        if failed:
            rate += f", {rates.format_rate(failed)} failed/s"
        yield info_finding("client-rates", rate)
    elif served := rates.current_rate(view.nodes.values(), now, rates.served_per_second):
        rate = f"{rates.format_rate(served)} operations/s{rates.scope_suffix(view, now)}"
        yield info_finding("client-rates", rate)


def check_disks(assessment: Assessment) -> Iterator[Finding]:
    """Report the disks that hang or reject writes. A suspect node's rejections are only a notice."""
    view, now = assessment.view, assessment.now
    if not assessment.nodes_with(*FAILED_DISK):
        return
    is_outage = not any(side.writable or side.service == "no-master" for side in assessment.sides)
    code = "writes-refused" if is_outage else "copies-missing"
    if hung := assessment.nodes_with("disk-hung"):
        impact = (
            f"The {singular_or_plural(hung, 'disk', 'disks')} of {with_verb(hung, 'hangs', 'hang')}"
        )
        longest_us = max(view.nodes[name].recent.latest_commit_us or 0 for name in hung)
        cause = f"a commit has taken {duration(longest_us)}"
        yield Finding(code, impact, cause, tuple(hung), subcode="disk-hung")
    names = unhealthy_nodes_by_state(view, now).get("refusing", [])
    if names:
        text, short = _disk_texts(view, names)
        impact = f"{joined(names, len(names))} cannot store writes"
        if is_outage:
            effect = client_effect(assessment)
            several = f"the disks of {joined(names, len(names))} reject"
            disks = singular_or_plural(names, f"{names[0]}'s disk rejects", several)
            impact = f"{effect.short}: {disks} writes"
            if effect.kind == "some-fail" and view.nodes[names[0]].disk_full:
                text = short  # The nodes do store some writes.
        cause = _rejection_cause(view, names)
        yield Finding(
            code, impact, cause, tuple(names), subcode="refusing", summary=text, short=short
        )
    if others := [name for name in assessment.refusing if name not in names]:
        yield info_finding("disk-refuses-writes", *_disk_texts(view, others), nodes=others)


def _disk_texts(view: ClusterView, names: list[NodeId]) -> tuple[str, str]:
    """Return the long and the short description of disks that reject writes."""
    short = f"{joined(names)} cannot store writes"
    if view.nodes[names[0]].disk_full:
        short = with_verb(names, "has a full disk", "have full disks")
    return f"{joined(names)} cannot store writes ({_rejection_cause(view, names)})", short


def _rejection_cause(view: ClusterView, names: list[NodeId]) -> str:
    first = view.nodes[names[0]]
    if first.disk_full:
        return singular_or_plural(names, "its disk is full", "their disks are full")
    cause = singular_or_plural(names, "its disk rejects writes", "their disks reject writes")
    error = first.disk_cause or first.refusal
    return f"{cause}: {error}" if 0 < len(error) <= REASON_MAX else cause


def describe_disk_failure(node: NodeView) -> str:
    """Return the reason why a node's disk rejects writes, with the node's advice."""
    cause = node.disk_cause
    return node.refusal if node.refusal.startswith(cause) else cause


def disk_advice(case: Case) -> Iterator[AdviceStep]:
    for name, diagnosis in case.assessment.diagnoses.items():
        if diagnosis == "disk-error":
            node = case.assessment.view.nodes[name]
            text = f"{name}: {describe_disk_failure(node)}."
            if node.disk_full and (share := data_share_text(node)):
                text += f" The {share}."
            shorter, usage = (), node.disk_usage
            if node.disk_full and usage and is_disk_low(usage) and usage.is_mostly_other_files:
                step = f"Remove the other files from {name}'s disk."
                shorter = (text, f"{step} The {data_share_text(node)}.", step)
            yield AdviceStep(text, shorter, action="repair-disk", nodes=[name])
        elif diagnosis == "disk-hung":
            parts = [
                f"Check the disk of {name} (`dmesg`, `iostat -x`).",
                f"If the disk of {name} stays hung, restart its host.",
            ]
            yield AdviceStep.of_parts(parts, action="repair-disk", nodes=[name])


_failed_disk = family(
    check_disks, "warning", explains=Symptom.ALL_AVAILABLE, part="cause", advice=(disk_advice,)
)
_disk_outage = partial(
    _failed_disk,
    severity="critical",
    explains=Symptom.ALL_WELL,
    state="UNAVAILABLE",
)

RULES: Final = (
    Rule(
        "queries-refused/operations-fail",
        check_operations,
        "critical",
        "Many valid reads and writes recently failed on some nodes, although no node is down.",
        explains=Symptom.CLIENT_EFFECT | Symptom.FAILING_REQUESTS,
        state="UNAVAILABLE",
        part="effect",
    ),
    _disk_outage(
        "writes-refused/refusing", "Fewer disks accept writes than the write quorum needs."
    ),
    _disk_outage(
        "writes-refused/disk-hung",
        "A flush has taken 2 s or a commit 10 s, and too few other disks accept writes.",
    ),
    Rule(
        "application-stopped/room-calls-fail",
        check_room_calls,
        "critical",
        "Many valid room calls recently failed on some nodes, although no node is down.",
        explains=Symptom.ALL_WELL | Symptom.ROOMS_WELL,
    ),
    _failed_disk(
        "copies-missing/refusing",
        "The disks of some nodes reject writes, but enough others remain for a write quorum.",
    ),
    _failed_disk(
        "copies-missing/disk-hung",
        "A flush has taken 2 s or a commit 10 s, but enough other disks accept writes.",
    ),
    Rule(
        "disk-refuses-writes",
        check_disks,
        "info",
        "A node's disk rejects writes.",
        explains=Symptom.ALL_AVAILABLE,
        tone="warn",
        shown="always",
    ),
    Rule(
        "client-rates",
        check_request_rate,
        "info",
        "The finding reports the rate of saved writes or served requests.",
        dashboard="omitted",
        part="rates",
        kinds=Symptom.RATES,
    ),
)
