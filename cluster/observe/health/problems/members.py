"""Checks each member: its state, its HTTP API, its reports, its drain and its clock."""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial
from typing import Final

from msgspec.structs import replace

from cluster.analysis.node_clocks import clock_skew_or_zero_us
from cluster.client.failure_table import FAILURE_TABLE
from cluster.client.network.routing import silence_causes
from cluster.client.protocol import REQUIRES_TLS
from cluster.observe.health.absences import absences_text, down_or_unreachable, known_absence
from cluster.observe.health.rule import Rule
from cluster.observe.health.silent_nodes import silent_nodes_finding
from cluster.observe.health.statements import info_finding, sorted_nodes
from cluster.observe.health.symptoms import Symptom
from cluster.observe.state.assessment import Assessment
from cluster.observe.state.nodes.agreement import (
    MemberViews,
    is_live,
    is_node_monitored,
    member_agreement,
)
from cluster.observe.state.nodes.diagnoses import ABSENT, has_failing_api
from cluster.observe.state.nodes.liveness import has_exited, liveness
from cluster.observe.state.nodes.node_states import node_state, node_states
from cluster.observe.state.nodes.removal import will_be_removed
from cluster.observe.state.nodes.stability import has_unstable_link
from cluster.observe.state.system import (
    LINKS_MISSING,
    is_locally_managed,
    nodes_reported_by_adapter,
)
from cluster.observe.view.format import joined, singular_or_plural, with_verb
from cluster.observe.view.model import DEMO_LAUNCHERS, ClusterView, NodeView
from cluster.observe.wording.event_log import clock_skew_text
from cluster.observe.wording.finding_text import uncapitalize
from cluster.runtime.http_api.http_client import HANGS, OVERLOADED, REFUSES
from cluster.values.members import MemberState, NodeId
from cluster.values.observer.findings import Finding
from cluster.values.observer.request_failures import FailureKind
from cluster.values.snapshot import RingTable

UNHEALTHY_STATES: Final = frozenset(
    ("refusing", "suspect", "dead", "removed", "gone", "paused", "silent")
)
"""States of a member that is unhealthy but has not left the cluster."""


def check_member_states(assessment: Assessment) -> Iterator[Finding]:
    """Report the absent members, with one alarm for each state."""
    view, now = assessment.view, assessment.now
    for state, names in unhealthy_nodes_by_state(view, now).items():
        if state == "refusing":
            continue  # The member is present, and `check_disks` reports it.
        impact = member_state_text(state, names)
        summary = short = member_state_text(state, names, max_names=5)
        states = {name: node_state(view, name, now) for name in names}
        labels = {n: silence_causes() if s.hung else s.label for n, s in states.items()}
        might_run = any(s.diagnosis in ABSENT for s in states.values())
        has_other_label = any(s.label != s.word and s.word != "gone" for s in states.values())
        if state == "removed" and not assessment.is_external:
            # The node is still a member, whereas "is removed" would suggest `forget`.
            labels = {name: "down" if label == state else label for name, label in labels.items()}
            impact = absences_text(view, now, labels)
        if state == "cut-off":
            short = absences_text(view, now, labels)
        elif has_other_label or (might_run and state == "dead"):
            impact = summary = short = absences_text(view, now, labels)
        elif might_run or any(known_absence(view, name) for name in names):
            summary = short = absences_text(view, now, labels)
        elif state == "removed":
            summary = short = (
                f"{with_verb(names, 'is', 'are')} still {down_or_unreachable(view, now, names)}"
            )
        alarm = Finding(
            "member-away",
            impact,
            nodes=tuple(names),
            subcode=state,
            summary=summary,
            short=short,
        )
        yield _with_next_step(assessment, alarm)


def _with_next_step(assessment: Assessment, alarm: Finding) -> Finding:
    """Add the step that brings back the absent members of an external system."""
    view = assessment.view
    if is_locally_managed(view):
        stopped = [n for n in alarm.nodes if liveness(view, n, assessment.now) == "stopped"]
        exited = [name for name in stopped if has_exited(view, name, assessment.now)]
        paused = [name for name in stopped if name not in exited]
        steps: list[str] = []
        for verb, names in (("resume", paused), ("start", exited)):
            if names:
                steps.append(f"{verb} {joined(names)}")
        return replace(alarm, next_step=" and ".join(steps))
    is_explained = any(finding.alarm for finding in view.adapter_findings)
    if alarm.subcode != "dead" or not assessment.is_external or is_explained:
        return alarm
    # A stopped process, a paused one and a blocked link look alike from here.
    first_step = f"check the process and the log of {joined(alarm.nodes)}"
    step = f"{first_step}; if the process is running, test the connection from a peer"
    return replace(alarm, next_step=step, first_step=first_step)


def member_state_text(state: str, names: list[NodeId], max_names: int | None = None) -> str:
    """Describe members that share an unhealthy state, without a final period."""
    max_names = max_names or len(names)
    subject = with_verb(names, "is", "are", max_names)
    if state in ("cut-off", "cut off"):
        pronoun = singular_or_plural(names, "it", "them")
        return f"{subject} running, but the other nodes cannot reach {pronoun}"
    if state == "refusing":
        disks = singular_or_plural(names, "its disk rejects", "their disks reject")
        return f"{joined(names, max_names)} cannot store writes: {disks} them"
    if state == "gone":
        return f"{subject} down"
    return f"{subject} {state}"


def unhealthy_nodes_by_state(view: ClusterView, now: int) -> dict[str, list[NodeId]]:
    """Group the unhealthy members by their state: "cut-off" or one of `UNHEALTHY_STATES`."""
    membership = member_agreement(view, now)
    explained = nodes_reported_by_adapter(view, "member-away")
    explained.update(nodes_with_failing_api(view, membership))
    # These nodes respond to polls, and only a connection between them is missing.
    explained |= nodes_reported_by_adapter(view, LINKS_MISSING).intersection(membership.observers)
    by_state: dict[str, list[NodeId]] = {}
    for name, state in node_states(view, now).items():
        if state.word not in UNHEALTHY_STATES:
            continue
        if state.word in ("silent", "dead") and name in explained:
            continue
        by_state.setdefault("cut-off" if state.cut_off else state.word, []).append(name)
    return by_state


def check_http_apis(assessment: Assessment) -> Iterator[Finding]:
    view = assessment.view
    failing = nodes_with_failing_api(view, assessment.membership)
    overloaded = [name for name in failing if view.nodes[name].window_fails == OVERLOADED]
    encrypted = [name for name in failing if view.nodes[name].window_fails == REQUIRES_TLS]
    if unreachable := [name for name in failing if name not in (*overloaded, *encrypted)]:
        yield _failing_api_finding(assessment, unreachable)
    if encrypted:
        yield replace(
            _failing_api_finding(assessment, encrypted),
            next_step=_next_step("requires-tls"),
            short_step="enable TLS on all nodes",
        )
    if overloaded:
        yield replace(
            _failing_api_finding(assessment, overloaded),
            subcode="http-overloaded",
            short=f"{with_verb(overloaded, 'has', 'have')} too many connections",
            next_step=_next_step("overloaded"),
            short_step="close idle connections",
        )


def _next_step(kind: FailureKind) -> str:
    """Return the advice for a kind of failure as a clause. That advice must name no node."""
    return uncapitalize(FAILURE_TABLE[kind].step, ()).removesuffix(".")


def _failing_api_finding(assessment: Assessment, names: list[NodeId]) -> Finding:
    view = assessment.view
    impact, cause = _api_impact_and_cause(view, names, len(names))
    short, _ = _api_impact_and_cause(view, names)
    summary = failing_apis_text(view, names)
    return Finding(
        "member-away",
        impact,
        cause,
        tuple(names),
        subcode="http-fails",
        summary=summary,
        short=short,
    )


def nodes_with_failing_api(view: ClusterView, membership: MemberViews) -> list[NodeId]:
    """Return the masterless nodes that are alive but whose HTTP API is failing."""
    return [
        name
        for name, node in view.nodes.items()
        if has_failing_api(view, name)
        and membership.majority_state(name) is MemberState.ALIVE
        and not node.cannot_respond
    ]


def failing_apis_text(view: ClusterView, names: list[NodeId], max_names: int = 5) -> str:
    """Describe nodes whose HTTP APIs fail, without a final period.

    If there are more than `max_names` nodes, they are counted instead of listed.
    """
    return ": ".join(_api_impact_and_cause(view, names, max_names))


def _api_impact_and_cause(
    view: ClusterView, names: list[NodeId], max_names: int = 5
) -> tuple[str, str]:
    """Return the impact and the cause of failing HTTP APIs."""
    failures = {view.nodes[name].window_fails for name in names}
    impact = f"{with_verb(names, 'is', 'are', max_names)} not serving clients"
    if failures == {HANGS} and has_unstable_link(view, view.at, names):
        impact = f"{joined(names, max_names)} might not be serving clients"  # Probes get lost.
    if failures == {REQUIRES_TLS}:
        impact = f"{with_verb(names, 'is', 'are', max_names)} not serving http:// clients"
    if len(names) == 1:
        symptom = api_failure_text(failures.pop())
        return impact, f"its HTTP API {symptom}"
    symptom = "refuse connections" if failures == {REFUSES} else "do not respond"
    if failures == {OVERLOADED}:
        symptom = "are overloaded with connections"
    elif failures == {REQUIRES_TLS}:
        symptom = "require TLS"
    return impact, f"their HTTP APIs {symptom}"


def api_failure_text(failure_code: str) -> str:
    """Return the display text for a stored value of `NodeView.window_fails`."""
    texts = {REFUSES: "refuses connections", HANGS: "accepts connections but does not respond"}
    return texts.get(failure_code, failure_code)


def check_silent_members(assessment: Assessment) -> Iterator[Finding]:
    """Report the members that send no reports, although their peers consider them alive."""
    view, membership = assessment.view, assessment.membership
    if not assessment.is_calm or not membership.all_agree:
        return
    silent: list[NodeId] = []
    stopped: list[NodeId] = []
    for name, node in view.nodes.items():
        if (
            is_live(node, assessment.now)
            or membership.majority_state(name) is not MemberState.ALIVE
        ):
            continue
        if is_node_monitored(view, name):
            silent.append(name)
        elif liveness(view, name, assessment.now) == "stopped":
            stopped.append(name)
    if silent:
        yield silent_nodes_finding(view, assessment.now, membership, silent)
    if stopped:
        short = f"{with_verb(stopped, 'has', 'have')} stopped"
        text = f"{short}, and no sampled node has noticed yet"
        yield info_finding("node-silent", text, short, subcode="unsampled", nodes=stopped)


def check_drains(assessment: Assessment) -> Iterator[Finding]:
    """Report each node that is transferring its partitions to other nodes, or that has done so."""
    membership = assessment.membership
    for name in membership.observers:
        drain = assessment.view.nodes[name].drain
        if drain is None or membership.majority_state(name) is not MemberState.ALIVE:
            continue
        if drain.done and not drain.leaving:
            text = f"{name} is drained, and owns no partitions"
            yield info_finding("node-draining", text, subcode="drained", nodes=[name])
        if drain.done:
            continue
        text, subcode = f"{name} is being drained", "staying"
        if drain.leaving:
            text, subcode = f"{name} is leaving", "leaving"
        detail = drain.waiting_on and f"and is waiting for {drain.waiting_on}"
        yield info_finding("node-draining", text, subcode=subcode, nodes=[name], detail=detail)


def check_blocked_changes(assessment: Assessment) -> Iterator[Finding]:
    """Report the transfers and drains that wait for an absent member which no timer will remove."""
    view = assessment.view
    absent = {name for name in assessment.down if not will_be_removed(view, name)}
    absent.difference_update(assessment.membership.observers)
    if not absent or assessment.is_external:
        return
    for node in assessment.live_nodes:
        if node.drain is not None and not node.drain.done:
            awaited = _owners_that_block_drain(node, absent, assessment.write_quorum)
            change = "leave" if node.drain.leaving else "drain"
            subcode, subject = "drain", f"The {change} of {node.name} waits"
        else:
            awaited = _owners_that_block_transfers(node, absent)
            subcode, subject = "transfer", f"The transfers to {node.name} wait"
        if names := sorted_nodes(awaited):
            text = f"{subject} for {joined(names)}"
            yield info_finding("change-blocked", text, subcode=subcode, nodes=names)


def _owners_that_block_drain(node: NodeView, absent: set[NodeId], quorum: int) -> set[NodeId]:
    """Return the absent owners of the partitions that lack a write quorum of running owners."""
    blockers: set[NodeId] = set()
    for partition in range(node.ring.partitions if node.ring else 0):
        owners = _owners(node.ring, partition)
        if len(owners - absent) < min(quorum, len(owners)):
            blockers |= owners & absent
    return blockers


def _owners_that_block_transfers(node: NodeView, absent: set[NodeId]) -> set[NodeId]:
    """Return the absent nodes that own or have owned a partition for which a node is waiting."""
    blockers: set[NodeId] = set()
    for partition in node.filling_partitions if node.waiting_on else ():
        owners = _owners(node.ring, partition) | _owners(node.previous_ring, partition)
        blockers |= owners & absent
    return blockers


def _owners(ring: RingTable | None, partition: int) -> set[NodeId]:
    if ring is None or partition >= len(ring.owners):
        return set()
    return {ring.members[index] for index in ring.owners[partition]}


def check_empty_returns(assessment: Assessment) -> Iterator[Finding]:
    names = assessment.nodes_with("returned-empty")
    if not names or assessment.wiped or assessment.lost_partitions:
        return  # An alarm about lost data has its own steps.
    text = f"{joined(names)} returned without {singular_or_plural(names, 'its', 'their')} data"
    step = f"unless you replaced the disk, check that the data volume of {joined(names)} is mounted"
    if assessment.view.launcher in DEMO_LAUNCHERS:
        step = ""
    yield replace(info_finding("returned-empty", text, nodes=names), next_step=step)


def check_clocks(assessment: Assessment) -> Iterator[Finding]:
    """Report each skewed clock. If most nodes have the same offset, the local clock is wrong."""
    nodes = assessment.view.nodes
    offsets = {name: nodes[name].clock_ahead_us for name in assessment.membership.observers}
    median = sorted(offsets.values())[len(offsets) // 2]
    if median:
        text = clock_skew_text("This computer's", -median).text
        yield info_finding("clock-skew", text, subcode="local")
    for name, offset in offsets.items():
        if clock_skew_or_zero_us(offset, median):
            text = clock_skew_text(f"{name}'s", offset - median).text
            yield info_finding("clock-skew", text, subcode="node", nodes=[name])


_absence = partial(
    Rule,
    check=check_member_states,
    severity="warning",
    per_node=True,
    part="cause",
    kinds=Symptom.ABSENCE,
)
_not_polled = partial(Rule, check=check_silent_members, severity="info", kinds=Symptom.UNREAD_NODE)

RULES: Final = (
    Rule(
        "change-blocked",
        check_blocked_changes,
        "info",
        "A join, a drain or a leave can't finish until an absent member returns or is forgotten.",
        subcodes={
            "transfer": "A node can't receive partitions, because an absent member has them.",
            "drain": "A node can't hand over its partitions, because a new owner is absent.",
        },
        tone="warn",
        allows_service=True,
        shown="always",
    ),
    _absence(
        "member-away/cut-off",
        description="A node is running, but can't reach any peer.",
        severity="critical",
    ),
    _absence(
        "member-away/gone",
        description="A node's process has exited, and its peers have not noticed yet.",
    ),
    _absence("member-away/paused", description="A node's process is paused."),
    _absence("member-away/suspect", description="A node is suspected by its peers."),
    _absence(
        "member-away/dead", description="A node has been declared dead, or has announced its stop."
    ),
    _absence("member-away/silent", description="A node doesn't respond to clients."),
    _absence(
        "member-away/removed",
        description="A dead node has been removed from the ring, but has not been forgotten.",
    ),
    Rule(
        "member-away/http-fails",
        check_http_apis,
        "critical",
        "A node is alive according to its peers, but its HTTP API refuses connections, doesn't "
        "respond, or requires TLS that the command doesn't use.",
        explains=Symptom.UNREAD_NODE,
        part="cause",
    ),
    Rule(
        "member-away/http-overloaded",
        check_http_apis,
        "critical",
        "A node rejects every request, because it has too many HTTP connections.",
        explains=Symptom.UNREAD_NODE,
        part="cause",
    ),
    Rule(
        "node-silent",
        check_silent_members,
        "info",
        "A node is alive according to its peers, but masterless receives no reports from it.",
        explains=Symptom.ABSENCE | Symptom.RECOVERED,
        replaces=("false-alarm", "nodes-agree"),
        tone="warn",
        per_node=True,
        subcodes={
            "http-unreachable": "Requests from here to the node's HTTP API fail. The text gives the cause.",
            "reports-late": "The node is connected, but has not reported recently.",
            "unsampled": "A node outside the sample has stopped.",
            "refused-unnoticed": "The node refuses connections, and no peer has noticed yet.",
            "refused": "The node has refused connections for a long time, and its peers still consider it alive.",
            "auth": "The node rejects the credentials.",
            "stopped-answering": "The node has stopped responding to polls.",
            "never-answered": "The node has never responded to a poll.",
            "slow": "The node responds to polls slowly.",
        },
        kinds=Symptom.UNREAD_NODE,
    ),
    _not_polled("node-silent/booting", description="The node isn't polled until it has started."),
    _not_polled("node-silent/out-of-reach", description="The node can't be reached from here."),
    _not_polled(
        "node-silent/large-cluster", description="The cluster is too large to poll every node."
    ),
    _not_polled("node-silent/not-polled", description="The node's address was not specified."),
    Rule(
        "returned-empty",
        check_empty_returns,
        "info",
        "A masterless node restarted with an empty data directory within the last hour.",
        shown="always",
        dashboard="news",
    ),
    Rule(
        "node-draining",
        check_drains,
        "info",
        "A node is moving its partitions to other nodes.",
        shown="always",
        screen="ring",
        dashboard="news",
        subcodes={
            "drained": "The drain has finished, and the node is still running.",
            "leaving": "The node leaves the cluster afterwards.",
            "staying": "The node stays in the cluster afterwards.",
        },
    ),
    Rule(
        "clock-skew",
        check_clocks,
        "info",
        "The clock of a node, or of the computer that runs the command, differs from the other "
        "clocks. The offset exceeds 1.5 s, and no late message explains it.",
        shown="always",
        subcodes={
            "local": "The clock of the computer that runs the command differs.",
            "node": "The clock of the listed node differs.",
        },
    ),
)
