"""The findings and messages about a route, and the advice to use one. This module does no I/O."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from time import localtime, strftime
from typing import Final

from cluster.observe.tunnels.options import HostPort, parse_host_port
from cluster.observe.tunnels.tunnel import Tunnel
from cluster.util.errors import ErrorText
from cluster.util.grammar import capitalized, joined
from cluster.values.members import NodeId
from cluster.values.observer.findings import OUT_OF_REACH, ROUTE_FAILED, Finding

SUGGESTED_PORT: Final = 17_000
"""The local port in the example of `--map`."""


def route_failure(tunnel: Tunnel) -> ErrorText | None:
    """Return the reason why no node could be read, if the route is certainly that reason."""
    if failure := tunnel.failure:
        return f"{tunnel.name} failed: {failure.detail}"
    blocked = [doubt.text for doubt in list(tunnel.doubts.values()) if doubt.blocked]
    return f"{tunnel.name} reaches no node: {min(blocked)}" if blocked else None


def append_tunnel_warning(message: str, tunnel: Tunnel) -> str:
    """Extend the message about a failed connection if the route might have caused the failure."""
    doubts = [finding.impact for finding in tunnel_warning_findings(tunnel)]
    return f"{message.rstrip('.')}. {doubts[0]}" if doubts else message


def route_failed_finding(tunnel: Tunnel, last_read_us: int) -> Finding:
    """Return the alarm that marks the view as old. Its `since` is the time of that view."""
    failure, time = tunnel.failure, strftime("%H:%M:%S", localtime(last_read_us / 1e6))
    step = "check this computer's network connection"
    if failure and not failure.retry:
        step = "restart the command to log in again"
    return Finding(
        "nobody-reports",
        f"{capitalized(tunnel.name)} failed, so the view is old ({time})",
        failure.detail if failure else "",
        since=last_read_us,
        short=f"The route failed, so the view is old ({time})",
        outlook="masterless is reconnecting" if failure and failure.retry else "",
        next_step=step,
        subcode=ROUTE_FAILED,
    )


def tunnel_warning_findings(tunnel: Tunnel) -> tuple[Finding, ...]:
    """Return a notice if the route, instead of a node, might have made a connection fail."""
    doubts = sorted(list(tunnel.doubts.values()))  # noqa: C414 (The tunnel's thread changes them.)
    if not doubts:
        return ()
    more = f" ({len(doubts) - 1} more like this)" if len(doubts) > 1 else ""
    text = doubts[0].text if doubts[0].text[0].isdigit() else capitalized(doubts[0].text)
    short, subcode = "Either a node is down or its route is closed", "node-or-route"
    if doubts[0].blocked:
        short, subcode = "The route doesn't reach every node", "blocked"
    return (Finding("route-uncertain", text + more, alarm=False, short=short, subcode=subcode),)


def silent_mapped_port_finding() -> Finding:
    """Return a notice that a timeout doesn't prove that a node is running."""
    short = "A silent node behind --map might also be down"
    text = f"{short}, because a forwarded port always accepts connections"
    step = "check that its host and the forward are up"
    return Finding(
        "route-uncertain", text, alarm=False, short=short, next_step=step, subcode="node-or-route"
    )


def suggest_tunnel_options(addresses: Sequence[str]) -> str:
    """Return the options that would help to reach the announced addresses."""
    first = next(filter(None, map(parse_host_port, addresses)), HostPort("HOST"))
    labels = first.host.split(".")
    for kind in {"svc", "pod"}.intersection(labels[2:]):
        return f"add --via 'k8s://{labels[labels.index(kind, 2) - 1]}?selector=LABELS'"
    local = HostPort("127.0.0.1", first.port and SUGGESTED_PORT)
    return f"add --via ssh://HOST, or --map {first}={local} for each forwarded port"


def suggest_route_finding(addresses: Sequence[str]) -> Finding:
    """Return a notice with the options that would help to reach the announced addresses."""
    text = f"To read every member, {suggest_tunnel_options(addresses)}"
    text += ". A host that has just failed looks the same until its peers notice"
    short = "To read every member, add --via or --map"
    return Finding("route-needed", text, alarm=False, short=short)


def wrong_mapping_finding(name: NodeId, address: str, responder: NodeId) -> Finding:
    """Return a notice that another node responds at the address that a member announces."""
    return Finding(
        OUT_OF_REACH, f"{name} was not reached", f"{address} leads to {responder}", (name,),
        alarm=False, next_step="correct --map", subcode="wrong-mapping",
    )  # fmt: skip


def non_member_pod_findings(pod_names: Iterable[str]) -> tuple[Finding, ...]:
    """Return an alarm about running pods that are not members of the cluster."""
    pods = sorted(map(NodeId, pod_names))
    if not pods:
        return ()
    subject = f"Pod {pods[0]} is" if len(pods) == 1 else f"Pods {joined(pods)} are"
    impact = f"{subject} running but not in the cluster"
    step = "check the log, or narrow the selector"
    return (Finding("member-away", impact, next_step=step, subcode="pod-not-member"),)
