"""The links between running nodes that lose some or all of their traffic."""

from __future__ import annotations

from typing import Final, NamedTuple

from cluster.observe.health.problems.connectivity.direct_links import silent_links
from cluster.observe.health.problems.connectivity.network import (
    blocked_ports,
    reported_path_problems,
)
from cluster.observe.state.assessment import assess
from cluster.observe.state.nodes.stability import instabilities
from cluster.observe.state.sides import blocked_links
from cluster.observe.view.model import ClusterView
from cluster.values.members import NodeId

_PATH_PROBLEMS: Final = {
    "tcp-blocked": "no TCP",
    "udp-blocked": "no UDP",
    "mtu-too-small": "small MTU",
}


class TroubledLink(NamedTuple):
    source: NodeId
    target: NodeId
    problem: str
    is_mutual: bool
    """Whether the problem concerns both directions."""


def troubled_links(view: ClusterView, now: int) -> list[TroubledLink]:
    """Return each link with its most specific problem. A link to a stopped node isn't troubled."""
    found = [(source, target, "cut") for source, target in blocked_links(view)]
    assessment = assess(view, now)
    for one, other in sorted(silent_links(assessment)):
        if (one, other, "cut") not in found and (other, one, "cut") not in found:
            found += (one, other, "no response"), (other, one, "no response")
    if any(node.path_problems for node in view.nodes.values()):
        for kind, paths in reported_path_problems(assessment).items():
            for each in paths:
                source, target = each.node, each.problem.peer
                if kind == "udp-blocked":  # The reporter is the node that receives nothing.
                    source, target = target, source
                found.append((source, target, _PATH_PROBLEMS[kind]))
    found += ((each.node, each.problem.peer, "port blocked") for each in blocked_ports(assessment))
    explained = [{source, target} for source, target, _ in found]
    for period in instabilities(view, now):
        if period.kind == "link" and set(period.nodes) not in explained:
            one, other = period.nodes
            found += (one, other, "unstable"), (other, one, "unstable")
    problems: dict[tuple[NodeId, NodeId], str] = {}
    for source, target, problem in found:
        problems.setdefault((source, target), problem)
    links: dict[tuple[NodeId, NodeId], TroubledLink] = {}
    for (source, target), problem in problems.items():
        is_mutual = problems.get((target, source)) == problem
        if not (is_mutual and (target, source) in links):
            links[source, target] = TroubledLink(source, target, problem, is_mutual)
    return list(links.values())
