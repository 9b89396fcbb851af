"""Reports the live nodes that can't serve requests, and the direct links that carry nothing.

Both come from the nodes' own reports (`cluster.values.availability`), so they need no client.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import chain
from typing import Final

from cluster.observe.health.advice_step import AdviceStep, Case
from cluster.observe.health.problems.connectivity.network import check_network
from cluster.observe.health.rule import Rule
from cluster.observe.health.statements import SHORT_NAMES_MAX, diagnosed_finding, sorted_nodes
from cluster.observe.health.symptoms import Symptom
from cluster.observe.state.assessment import Assessment
from cluster.observe.state.nodes.forgotten import find_forget_conflict
from cluster.observe.state.reachability import silent_peers
from cluster.observe.wording.commands import gossip_ports_text, heal_command
from cluster.util.grammar import counted, joined
from cluster.values.members import NodeId
from cluster.values.observer.findings import Finding


def silent_links(assessment: Assessment) -> set[tuple[NodeId, ...]]:
    """Return the ends of each link that carries no response, within the side of its nodes."""
    links: set[tuple[NodeId, ...]] = set()
    for node in assessment.live_nodes:
        for peer in silent_peers(assessment.view, node):
            side = assessment.side_of(peer)
            if side is not None and node.name in side.nodes:
                links.add(sorted_nodes((node.name, peer)))
    if links and find_forget_conflict(assessment.view, assessment.now) is not None:
        return set()  # A node ignores the pings of a peer that it has forgotten.
    return links


def check_direct_links(assessment: Assessment) -> Iterator[Finding]:
    links = silent_links(assessment)
    if not links:
        return
    ends = sorted_nodes(chain.from_iterable(links))
    shared = [name for name in ends if all(name in link for link in links)]
    if shared:
        peers = joined([name for name in ends if name != shared[0]], SHORT_NAMES_MAX)
        text = f"{shared[0]} cannot reach {peers} directly"
    else:
        text = f"{len(links)} links between {joined(ends, SHORT_NAMES_MAX)} carry no responses"
    yield Finding(
        "links-missing", text, nodes=ends, subcode="no-response", summary=text, link="members"
    )


def direct_link_advice(case: Case) -> Iterator[AdviceStep]:
    view = case.assessment.view
    for finding in case.findings:
        names = finding.nodes
        command = heal_command(view, case.assessment.now)
        if command and any(view.nodes[name].active_faults for name in names):
            text = f"To end the injected faults, run {command}."
        else:
            text = (
                f"Allow TCP and UDP in both directions on {gossip_ports_text(view, names)} in every "
                f"firewall between {joined(names)}, and check their routes."
            )
        yield AdviceStep(text, action="check-network", nodes=names)


def check_own_reports(assessment: Assessment) -> Iterator[Finding]:
    """Report the nodes that serve less than their peers, unless a broken link explains that."""
    limits = {name: limit for name, limit in assessment.limits.items() if limit.reason}
    if not limits or silent_links(assessment) or check_network(assessment):
        return
    for name, limit in limits.items():
        if assessment.masters and not assessment.view.nodes[name].rule.master:
            continue  # The checks of the masters report a node that follows none.
        failing = {"read": limit.unreadable, "write": limit.unwritable}
        verbs = " or ".join(verb for verb, count in failing.items() if count)
        yield diagnosed_finding(
            "queries-refused",
            f"{name} cannot {verbs} {counted(max(failing.values()), 'partition')}",
            limit.reason,
            nodes=(name,),
            subcode="node-cannot-serve",
            next_step=f"send clients to other nodes, and read the log of {name}",
        )


RULES: Final = (
    Rule(
        "links-missing/no-response",
        check_direct_links,
        "warning",
        "A node has received no direct response from a live peer for at least 3 s, by UDP or by TCP. "
        "The link drops every packet in at least one direction.",
        explains=Symptom.ALL_WELL | Symptom.RECOVERED,
        replaces=("false-alarm", "member-away/suspect", "accusations"),
        part="cause",
        explains_suspicions=True,
        advice=(direct_link_advice,),
    ),
    Rule(
        "queries-refused/node-cannot-serve",
        check_own_reports,
        "critical",
        "A running node reports that it can't read or write partitions that its peers can serve.",
        explains=Symptom.ALL_WELL,
        state="DEGRADED",
        part="cause",
    ),
)
