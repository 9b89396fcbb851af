"""Describes members that don't report to the dashboard, although their peers consider them alive.

A member of an external system was not polled yet, has stopped responding, or refuses connections. Only a
refused connection indicates a failure. For a masterless node, the HTTP API can be unreachable.
"""

from __future__ import annotations

from typing import Final

from cluster.values.findings import OUT_OF_REACH, Finding
from cluster.values.members import NodeId
from tui.status.health.incidents import not_noticed_text, refuses_connections
from tui.status.health.statements import statement
from tui.status.state.agreement import Agreement
from tui.status.state.system import engine_info
from tui.view.format import Tone, counted, duration, joined, singular_or_plural, with_verb
from tui.view.model import ClusterView

NOTICING_US: Final = 30_000_000
"""Time without a suspicion after which a node that refuses connections is probably healthy."""


def describe_silent_nodes(
    view: ClusterView, now: int, membership: Agreement, silent: list[NodeId]
) -> tuple[Tone, Finding]:
    """Describe nodes that don't report to the dashboard although their peers consider them alive.
    Return the severity and the message.
    """
    if engine_info(view) is not None:
        return _describe_silent_external(view, now, membership, silent)
    peers = f"according to {singular_or_plural(silent, 'its', 'their')} peers"
    alive = f"{with_verb(silent, 'is', 'are')} alive {peers}"
    if any(not view.nodes[name].connected for name in silent):
        api = singular_or_plural(silent, "its HTTP API is", "their HTTP APIs are")
        return "warn", statement(
            "node-silent",
            f"{alive}, but {api} unreachable",
            f"The HTTP API of {joined(silent)} is unreachable",
            subcode="http-unreachable",
            nodes=silent,
        )
    age = duration(now - min(view.nodes[name].reported_at for name in silent))
    return "warn", statement(
        "node-silent",
        f"{alive}, but {singular_or_plural(silent, 'has', 'have')} not reported for {age}",
        f"{with_verb(silent, 'has', 'have')} not reported for {age}",
        subcode="reports-late",
        nodes=silent,
    )


def _describe_silent_external(
    view: ClusterView, now: int, membership: Agreement, silent: list[NodeId]
) -> tuple[Tone, Finding]:
    unreachable = [t for t in view.troubles if t.code == OUT_OF_REACH]
    if {*silent} <= {name for t in unreachable if t.subcode == "booting" for name in t.nodes}:
        text = _describe_reported_members(membership, silent)  # The adapter's notice follows.
        return "good", statement("node-silent", text, subcode="booting", nodes=silent)
    if unreachable and {*silent} <= {name for finding in unreachable for name in finding.nodes}:
        members_text, text = (
            _describe_reported_members(membership, silent),
            ", ".join(finding.impact for finding in unreachable),
        )
        return "good", statement(
            "node-silent",
            f"{members_text}; {text}",
            f"{members_text}; {with_verb(silent, 'is', 'are')} unreachable from here",
            subcode="out-of-reach",
            nodes=silent,
        )
    refusing = [name for name in silent if refuses_connections(view, name)]
    if refusing:
        text = f"{joined(refusing)} {'refuses' if len(refusing) == 1 else 'refuse'} connections"
        since = max(view.nodes[name].process_since for name in refusing)
        unnoticed = now - since < NOTICING_US
        rest = (
            not_noticed_text(view)
            if unnoticed and len(refusing) == 1
            else _alive_for_peers(refusing)
        )
        subcode = "refused-unnoticed" if unnoticed else "refused"
        return "warn", statement(
            "node-silent", f"{text}; {rest}", text, subcode=subcode, nodes=refusing
        )
    lives = view.casebook.lives
    lost = [name for name in silent if not lives.node(name).reachable]
    if lost and all(view.nodes[name].poll_failure == "auth" for name in lost):
        text = f"{with_verb(lost, 'rejects', 'reject')} the credentials"
        return "warn", statement(
            "node-silent", f"{text}; {_alive_for_peers(lost)}", text, subcode="auth", nodes=lost
        )
    if lost:
        text = f"{with_verb(lost, 'is', 'are')} not responding"
        subcode = "never-answered"
        if all(view.nodes[name].reported_at for name in lost):
            text, subcode = f"{joined(lost)} stopped responding", "stopped-answering"
        return "warn", statement(
            "node-silent", f"{text}; {_alive_for_peers(lost)}", text, subcode=subcode, nodes=lost
        )
    members_text = _describe_reported_members(membership, silent)
    if any(finding.subcode == "large-cluster" for finding in unreachable):
        count = counted(len(membership.observers), "member list")
        return "good", statement(
            "node-silent",
            f"{members_text}; the cluster is too large to compare more than {count}",
            members_text,
            subcode="large-cluster",
            nodes=silent,
        )
    if slow := [name for name in silent if view.nodes[name].reported_at]:
        text = f"{with_verb(slow, 'is', 'are')} slow to respond"
        return "warn", statement(
            "node-silent", f"{text}; {_alive_for_peers(slow)}", text, subcode="slow", nodes=slow
        )
    verb, addresses = ("was", "its address") if len(silent) == 1 else ("were", "their addresses")
    rest = f"{joined(silent)} {verb} not polled (add {addresses})"
    return "good", statement(
        "node-silent",
        f"{members_text}; {rest}",
        f"{members_text}; {len(silent):,} {verb} not polled",
        subcode="not-polled",
        nodes=silent,
    )


def _alive_for_peers(names: list[NodeId]) -> str:
    return singular_or_plural(
        names, "its peers consider it alive", "their peers consider them alive"
    )


def _describe_reported_members(membership: Agreement, silent: list[NodeId]) -> str:
    """Return a phrase such as "n1 and n2 report all 5 members alive"."""
    observers = membership.observers
    count = len(observers) + len(silent)
    return f"{with_verb(observers, 'reports', 'report')} all {count:,} members alive"


def describe_lone_node(view: ClusterView, name: NodeId) -> Finding:
    """Return a message about a node that knows no peers.

    A node of an external system is described as disconnected unless it is a master.
    """
    if engine_info(view) is None or view.nodes[name].rule.leads:
        return statement("lone-node", f"{name} is the only node", nodes=[name])
    text = f"{name} is not connected to any node"
    if any(finding.code == "was-connected" for finding in view.troubles):
        return statement("lone-node", text, subcode="was-connected", nodes=[name])
    return statement(
        "lone-node",
        f"{text}; its earlier peers, if any, are unknown",
        text,
        subcode="unconnected",
        nodes=[name],
    )
