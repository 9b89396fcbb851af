"""Describes members that don't report to the dashboard, although their peers consider them alive.

A member of an external system was not polled yet, has stopped responding, or refuses connections. Only a
refused connection indicates a failure. For a masterless node, requests to the HTTP API can fail.
"""

from __future__ import annotations

from typing import Final

from cluster.client.failure_table import FAILURE_TABLE
from cluster.observe.health.incidents import refuses_connections, undetected_failure_text
from cluster.observe.health.statements import info_finding
from cluster.observe.state.nodes.agreement import MemberViews
from cluster.observe.state.nodes.node_states import NOT_READY
from cluster.observe.state.nodes.request_failures import member_failures
from cluster.observe.state.system import engine_info, nodes_reported_by_adapter
from cluster.observe.view.format import counted, duration, joined, singular_or_plural, with_verb
from cluster.observe.view.model import ClusterView
from cluster.values.members import NodeId
from cluster.values.observer.findings import BOOTING, OUT_OF_REACH, Finding
from cluster.values.observer.request_failures import FailureKind

NOTICING_US: Final = 30_000_000
"""Time without a suspicion after which a node that refuses connections is probably healthy."""


def silent_nodes_finding(
    view: ClusterView, now: int, membership: MemberViews, silent: list[NodeId]
) -> Finding:
    """Describe nodes that don't report to the dashboard although their peers consider them alive."""
    if engine_info(view) is not None:
        return _silent_external_nodes_finding(view, now, membership, silent)
    peers = f"according to {singular_or_plural(silent, 'its', 'their')} peers"
    alive = f"{with_verb(silent, 'is', 'are')} alive {peers}"
    failures = member_failures(view, membership)
    kinds: set[FailureKind] = {
        failures[name].kind if name in failures else "unreachable" for name in silent
    }
    if kinds != {"unreachable"}:
        labels = ", ".join(sorted({FAILURE_TABLE[kind].label for kind in kinds}))
        text = f"{alive}, but requests from here fail ({labels})"
        short = f"Requests to {joined(silent)} fail ({labels})"
        subcode = "auth" if kinds <= {"token-rejected", "token-scope"} else "http-unreachable"
    elif any(not view.nodes[name].connected for name in silent):
        api = singular_or_plural(silent, "its HTTP API is", "their HTTP APIs are")
        text, subcode = f"{alive}, but {api} unreachable", "http-unreachable"
        short = f"The HTTP API of {joined(silent)} is unreachable"
    else:
        age = duration(now - min(view.nodes[name].reported_at for name in silent))
        late = f"{singular_or_plural(silent, 'has', 'have')} not reported for {age}"
        text, short, subcode = f"{alive}, but {late}", f"{joined(silent)} {late}", "reports-late"
    return info_finding("node-silent", text, short, subcode=subcode, nodes=silent)


def _silent_external_nodes_finding(
    view: ClusterView, now: int, membership: MemberViews, silent: list[NodeId]
) -> Finding:
    observers = membership.observers
    total = len(observers) + len(silent)
    all_alive = f"{with_verb(observers, 'reports', 'report')} all {total:,} members alive"

    def notice(subcode: str, detail: str, short_detail: str = "") -> Finding:
        short = "; ".join(filter(None, (all_alive, short_detail)))
        return info_finding(
            "node-silent", f"{all_alive}; {detail}", short, subcode=subcode, nodes=silent
        )

    reasons: list[str] = []
    nodes_by_subcode: dict[str, set[NodeId]] = {}
    for finding in view.adapter_findings:
        if finding.code == OUT_OF_REACH:
            reasons.append(finding.impact)
            nodes_by_subcode.setdefault(finding.subcode, set()).update(finding.nodes)
    if nodes_by_subcode.get(BOOTING, set()).issuperset(silent):  # The adapter's notice follows.
        return info_finding("node-silent", all_alive, subcode="booting", nodes=silent)
    if nodes_reported_by_adapter(view, OUT_OF_REACH).issuperset(silent):
        short = f"{with_verb(silent, 'is', 'are')} unreachable from here"
        return notice("out-of-reach", ", ".join(reasons), short)
    if warning := _refusal_warning(view, now, silent) or _failed_poll_warning(view, silent):
        return warning
    if "large-cluster" in nodes_by_subcode:
        count = counted(len(observers), "member list")
        return notice("large-cluster", f"the cluster is too large to compare more than {count}")
    if slow := [name for name in silent if view.nodes[name].reported_at]:
        return _silence_warning("slow", slow, f"{with_verb(slow, 'is', 'are')} slow to respond")
    verb = singular_or_plural(silent, "was", "were")
    addresses = singular_or_plural(silent, "its address", "their addresses")
    detail = f"{joined(silent)} {verb} not polled (add {addresses})"
    return notice("not-polled", detail, f"{len(silent):,} {verb} not polled")


def _refusal_warning(view: ClusterView, now: int, silent: list[NodeId]) -> Finding | None:
    names = [name for name in silent if refuses_connections(view, name)]
    if not names:
        return None
    text = f"{with_verb(names, 'refuses', 'refuse')} connections"
    if now - max(view.nodes[name].process_since for name in names) >= NOTICING_US:
        return _silence_warning("refused", names, text)
    if len(names) > 1:
        return _silence_warning("refused-unnoticed", names, text)
    return _silence_warning("refused-unnoticed", names, text, undetected_failure_text(view))


def _failed_poll_warning(view: ClusterView, silent: list[NodeId]) -> Finding | None:
    names = [name for name in silent if not view.casebook.lives.node(name).reachable]
    if not names:
        return None
    if all(view.nodes[name].poll_failure == "auth" for name in names):
        subcode, text = "auth", f"{with_verb(names, 'rejects', 'reject')} the credentials"
    elif all(view.nodes[name].reported_at for name in names):
        subcode, text = "stopped-answering", f"{joined(names)} stopped responding"
    else:
        subcode, text = "never-answered", f"{with_verb(names, 'is', 'are')} not responding"
    if all(view.nodes[name].poll_failure == "not-ready" for name in names):
        text = f"{with_verb(names, 'is', 'are')} {NOT_READY}"
    return _silence_warning(subcode, names, text)


def _silence_warning(subcode: str, nodes: list[NodeId], symptom: str, detail: str = "") -> Finding:
    """Return a warning whose default detail says that the peers consider the nodes alive."""
    peers = singular_or_plural(nodes, "its peers consider it", "their peers consider them")
    text = f"{symptom}; {detail or f'{peers} alive'}"
    return info_finding("node-silent", text, symptom, subcode=subcode, nodes=nodes)


def peerless_node_finding(view: ClusterView, name: NodeId) -> Finding:
    """Return a message about a node that knows no peers.

    A node of an external system is described as disconnected unless it is a master.
    """
    if engine_info(view) is None or view.nodes[name].rule.leads:
        return info_finding("lone-node", f"{name} is the only node", nodes=[name])
    text = f"{name} is not connected to any node"
    if any(finding.code == "was-connected" for finding in view.adapter_findings):
        return info_finding("lone-node", text, subcode="was-connected", nodes=[name])
    long = f"{text}; its earlier peers, if any, are unknown"
    return info_finding("lone-node", long, text, subcode="unconnected", nodes=[name])
