"""Health checks for network paths that carry only a part of the traffic between two nodes.

The nodes report the evidence (`cluster.runtime.network.reachability`). Random packet loss can imitate
blocked UDP or a small MTU for a short time, so these causes need more evidence on an unstable link.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator
from functools import partial
from itertools import chain
from typing import Final, NamedTuple

from cluster.observe.health.advice_step import own_steps
from cluster.observe.health.problems.nodes.slow_nodes import reports_stalls, timing_of
from cluster.observe.health.rule import Rule, family
from cluster.observe.health.statements import (
    SHORT_NAMES_MAX,
    build_alarm,
    info_finding,
    sorted_nodes,
)
from cluster.observe.health.symptoms import Symptom
from cluster.observe.state.assessment import Assessment
from cluster.observe.state.nodes.stability import has_unstable_link
from cluster.observe.state.reachability import silent_peers
from cluster.observe.state.sides import last_heal_at
from cluster.observe.view.model import ClusterView, NodeView
from cluster.observe.wording.commands import gossip_ports_text
from cluster.util.grammar import joined, with_verb
from cluster.values.members import MemberState, NodeId
from cluster.values.observer.findings import Finding
from cluster.values.snapshot import PathProblem

_TCP_ERRORS: Final = {"timeout": "time out", "refused": "are refused", "closed": "are closed"}
LASTING_PROBE_PERIODS: Final = 20
"""Number of probe intervals without any datagram from a peer that random loss doesn't explain."""
LASTING_DIALS: Final = 12
"""Number of consecutive failed connections that random loss doesn't explain."""
LASTING_STALLS: Final = 6
"""Number of consecutive stalled connections that random loss doesn't explain."""


class ReportedPathProblem(NamedTuple):
    """A network problem between two nodes, together with the node that reports it."""

    node: NodeId
    problem: PathProblem


def reported_path_problems(assessment: Assessment) -> defaultdict[str, list[ReportedPathProblem]]:
    """Return the problems that no fault or outage explains, by their kind."""
    paths: defaultdict[str, list[ReportedPathProblem]] = defaultdict(list)
    for node in assessment.live_nodes:
        for problem in node.path_problems:
            if not _is_due_to_fault_or_outage(assessment, node, problem):
                paths[problem.kind].append(ReportedPathProblem(node.name, problem))
    for kind in ("udp-blocked", "mtu-too-small", "tcp-blocked"):
        if all(_might_be_random_loss(assessment, each) for each in paths[kind]):
            del paths[kind]
    return paths


def _might_be_random_loss(assessment: Assessment, path: ReportedPathProblem) -> bool:
    view, problem = assessment.view, path.problem
    if not has_unstable_link(view, assessment.now, (path.node, problem.peer)):
        return False
    if any(silent_peers(view, view.nodes[name]) for name in (path.node, problem.peer)):
        return False  # A broken link causes those missed probes.
    if problem.kind == "tcp-blocked":
        return problem.error in ("timeout", "closed") and problem.failures < LASTING_DIALS
    if problem.kind == "mtu-too-small":  # It can stay for a minute after the last stall.
        return problem.failures < LASTING_STALLS
    period_us = timing_of(view.nodes[path.node]).probe_period_us
    return problem.duration_us < LASTING_PROBE_PERIODS * period_us


def check_network(assessment: Assessment) -> list[Finding]:
    """Return one alarm for each kind of network problem that the live nodes report."""
    view, paths = assessment.view, reported_path_problems(assessment)
    exhausted = {p.node for p in chain(*paths.values()) if p.problem.error == "too-many-files"}
    alarms: list[Finding] = []
    if exhausted:
        alarms.append(_open_file_limit_alarm(sorted_nodes(exhausted)))
    # A node without free file descriptors doesn't accept connections either.
    if tcp := [p for p in paths["tcp-blocked"] if exhausted.isdisjoint((p.node, p.problem.peer))]:
        alarms.append(_tcp_blocked_alarm(assessment, tcp))
    if paths["udp-blocked"]:
        alarms.append(_udp_blocked_alarm(view, paths["udp-blocked"]))
    if paths["mtu-too-small"]:
        alarms.append(_small_mtu_alarm(paths["mtu-too-small"]))
    return alarms


def blocked_ports(assessment: Assessment) -> list[ReportedPathProblem]:
    """Return the failed tests of peers' ports that no fault, outage or packet loss explains."""
    return [
        ReportedPathProblem(node.name, problem)
        for node in assessment.live_nodes
        for problem in (
            node.figures.availability.blocked_ports if node.figures.availability else ()
        )
        if not _is_due_to_fault_or_outage(assessment, node, problem)
        and not _might_be_random_loss(assessment, ReportedPathProblem(node.name, problem))
    ]


def check_ports(assessment: Assessment) -> Iterator[Finding]:
    """Report the nodes that accept no connection, but have connected to their peers themselves."""
    paths = blocked_ports(assessment)
    if not paths:
        return
    names = sorted_nodes(path.problem.peer for path in paths)
    ports = f"{gossip_ports_text(assessment.view, names)} of {joined(names)}"
    yield info_finding(
        "port-blocked",
        f"TCP connections to {ports} fail",
        f"TCP to {joined(names, SHORT_NAMES_MAX)} is blocked",
        nodes=names,
        detail="so the cluster depends on connections in the other direction",
        next_step=f"allow TCP to {ports} in every firewall between the nodes",
    )


def _is_due_to_fault_or_outage(
    assessment: Assessment, node: NodeView, problem: PathProblem
) -> bool:
    """Return whether a connectivity problem is explained by an injected fault, a stalling process,
    or the peer being down.
    """
    view = assessment.view
    peer = view.nodes.get(problem.peer)
    if peer is None or peer.departed or peer.cannot_respond:
        return True
    if node.active_faults or peer.active_faults or _is_left_by_healed_fault(view, node, problem):
        return True
    is_timeout = problem.kind == "udp-blocked" or problem.error in ("timeout", "closed")
    if is_timeout and (reports_stalls(node) or reports_stalls(peer)):
        return True
    state = assessment.membership.majority_state(peer.name)
    if problem.kind == "udp-blocked":  # Blocked UDP makes a running peer look dead.
        return state is MemberState.LEFT
    return state is not None and state >= MemberState.DEAD


def _is_left_by_healed_fault(view: ClusterView, node: NodeView, problem: PathProblem) -> bool:
    """Return whether a problem began before a heal, and the node has had no time to see its end."""
    healed_at = last_heal_at(view, (node.name, problem.peer))
    since_heal_us = node.reported_at - healed_at
    patience_us = LASTING_PROBE_PERIODS * timing_of(node).probe_period_us
    return since_heal_us < min(problem.duration_us, patience_us)


def _affected_nodes(paths: list[ReportedPathProblem]) -> tuple[NodeId, ...]:
    return sorted_nodes(name for path in paths for name in (path.node, path.problem.peer))


def _describe_paths(paths: list[ReportedPathProblem], max_names: int) -> str:
    """Describe where network problems occur. If all affected connections involve one node, the text
    names that node. Otherwise it lists all nodes involved.
    """
    ends = _affected_nodes(paths)
    shared = [name for name in ends if all(name in (p.node, p.problem.peer) for p in paths)]
    if len(shared) != 1:
        return f"between {joined(ends, max_names)}"
    peers = [name for name in ends if name not in shared]
    return f"between {shared[0]} and {len(peers)} peers"


def _tcp_blocked_alarm(assessment: Assessment, paths: list[ReportedPathProblem]) -> Finding:
    view, limits = assessment.view, assessment.limits
    reporters = sorted_nodes(path.node for path in paths)
    failing = [name for name in reporters if name in limits and limits[name].unwritable]
    errors = " or ".join(sorted({_TCP_ERRORS.get(path.problem.error, "fail") for path in paths}))
    # A node observes only the datagrams that it receives, so its own need the peer's report.
    links = {(path.node, path.problem.peer) for path in paths}
    evidence, protocols = ", although UDP passes", "TCP"
    if any((peer, name) not in links for name, peer in links):
        evidence, protocols = "", "TCP and UDP"
    return build_alarm(
        "queries-refused" if failing else "links-missing",
        "tcp-blocked",
        _affected_nodes(paths),
        impact=f"{joined(failing)} cannot reach enough peers" if failing else "Some links are down",
        cause=f"TCP connections {_describe_paths(paths, 5)} {errors}{evidence}",
        next_step=f"allow {protocols} on {gossip_ports_text(view, _affected_nodes(paths))} in every firewall between these nodes",
        short_text=f"TCP is blocked {_describe_paths(paths, SHORT_NAMES_MAX)}",
        short_step=f"open the gossip port for {protocols}",
        link_screen="members",
    )


def _open_file_limit_alarm(names: tuple[NodeId, ...]) -> Finding:
    return build_alarm(
        "links-missing",
        "too-many-files",
        names,
        impact=f"{joined(names)} cannot connect to other nodes",
        cause="the limit of open files is reached",
        short_text=f"{with_verb(names, 'is', 'are', SHORT_NAMES_MAX)} out of file descriptors",
        short_step="raise `ulimit -n`",
        link_screen="node",
    ).with_steps(["raise the limit (`ulimit -n`)", f"restart {joined(names)}"])


def _udp_blocked_alarm(view: ClusterView, paths: list[ReportedPathProblem]) -> Finding:
    return build_alarm(
        "links-missing",
        "udp-blocked",
        _affected_nodes(paths),
        impact="Running nodes can be declared dead",
        cause=f"UDP probes {_describe_paths(paths, 5)} get no response, although TCP passes",
        next_step=f"allow UDP on {gossip_ports_text(view, _affected_nodes(paths))} in every firewall between these nodes",
        short_text=f"UDP is blocked {_describe_paths(paths, SHORT_NAMES_MAX)}",
        short_step="open the gossip port for UDP",
    )


def _small_mtu_alarm(paths: list[ReportedPathProblem]) -> Finding:
    size = min(path.problem.segment_bytes for path in paths)
    return build_alarm(
        "links-missing",
        "mtu-too-small",
        _affected_nodes(paths),
        impact="The network drops large packets",
        cause=f"TCP segments of about {size:,} bytes are lost {_describe_paths(paths, 5)}, "
        "although small packets pass",
        next_step="lower the MTU of the nodes' interfaces to that of the path, "
        "or allow the ICMP messages of path MTU discovery",
        short_text=f"Large packets are lost {_describe_paths(paths, SHORT_NAMES_MAX)}",
        short_step="lower the MTU of their interfaces",
    )


_path_problem = family(check_network, "critical", explains=Symptom.REPLICA_COUNT)
_blocked_protocol = partial(_path_problem, part="cause", explains_suspicions=True)
"""The nodes report what they can serve despite these problems, so the verdict adds that effect."""

RULES: Final = (
    _path_problem(
        "queries-refused/tcp-blocked",
        "Requests fail because TCP connections between nodes fail, although UDP packets "
        "from the peers arrive.",
        state="UNAVAILABLE",
    ),
    _path_problem(
        "links-missing/too-many-files",
        "A node has run out of file descriptors and can't connect to its peers.",
    ),
    _blocked_protocol(
        "links-missing/tcp-blocked",
        "TCP connections to a peer have failed for at least 3 s, although UDP packets from "
        "that peer arrive. If only one end reports this, UDP might be blocked in that direction too.",
    ),
    _blocked_protocol(
        "links-missing/udp-blocked",
        "UDP probes between two nodes get no response, although TCP works. The alarm "
        "takes 3 s, or 20 probe intervals on an unstable link.",
    ),
    _path_problem(
        "links-missing/mtu-too-small",
        "Connections between two nodes stall because the network drops large packets. "
        "On an unstable link, the alarm needs six stalled connections. It ends at most 60 s after the last.",
    ),
    Rule(
        "port-blocked",
        check_ports,
        "info",
        "The peers can't connect to a node's gossip port for at least 3 s. Requests succeed, because "
        "the node has connected to them. They fail if the same firewall rule reaches a second node.",
        tone="warn",
        allows_service=True,
        shown="always",
        dashboard="news",
        screen="members",
        advice=(own_steps,),
    ),
)
