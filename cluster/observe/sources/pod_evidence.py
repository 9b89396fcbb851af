"""Adds what Kubernetes knows about the members' pods to the evidence. This module does no I/O.

A pod that is being deleted keeps the phase Running, and its server responds until it exits. A pending
pod has no server yet. The cluster itself therefore reports neither.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Final

from msgspec.structs import replace

from cluster.observe.polling.poll import Poll, PolledNode
from cluster.observe.state.nodes.pods import POD_PENDING, POD_TERMINATING
from cluster.observe.tunnels.kubernetes import KubernetesTunnel
from cluster.observe.tunnels.pods import Pod
from cluster.util.grammar import singular_or_plural, with_verb
from cluster.values.members import NodeId
from cluster.values.observer.evidence import Location
from cluster.values.observer.findings import Finding
from cluster.values.observer.observed import SkippedCheck

NAMES_MAX: Final = 5

MemberPods = Mapping[NodeId, Pod]


def pod_of(tunnel: KubernetesTunnel, addresses: Iterable[str]) -> Pod | None:
    """Return the pod of the first address that has one. An address can be a node's name."""
    for address in addresses:
        host = address.rpartition("@")[2]
        if pod := tunnel.pod_at(host.rpartition(":")[0].strip("[]")) or tunnel.pod_at(host):
            return pod
    return None


def pod_locations(pods: MemberPods) -> tuple[Location, ...]:
    """Return each member's Kubernetes node, and the names that `kubectl` uses for its pod and node."""
    locations: list[Location] = []
    for name, pod in sorted(pods.items()):
        host = pod.spec.node_name
        aliases = [pod.name, f"pod/{pod.name}"]
        if host:
            aliases.append(f"node/{host}")
        locations.append(Location(name, host, tuple(aliases)))
    return tuple(locations)


def pod_findings(pods: Sequence[Pod], members: MemberPods) -> Iterator[Finding]:
    """Yield notices about the pods that are terminating or pending."""
    if terminating := [pod for pod in pods if pod.is_terminating]:
        names = tuple(sorted(name for name, pod in members.items() if pod in terminating))
        yield Finding(
            POD_TERMINATING, f"{_pods_are(terminating)} terminating", "", names, alarm=False
        )
    if pending := [pod for pod in pods if pod.is_pending]:
        reasons = ", ".join(sorted({pod.waiting_reason for pod in pending} - {""}))
        step = f"if this lasts, run kubectl describe pod {pending[0].name}"
        yield Finding(
            POD_PENDING, f"{_pods_are(pending)} pending", reasons, alarm=False, next_step=step
        )


def _pods_are(pods: Sequence[Pod]) -> str:
    if len(pods) > NAMES_MAX:
        return f"{len(pods):,} pods are"
    names = [NodeId(pod.name) for pod in pods]
    return f"{singular_or_plural(names, 'Pod', 'Pods')} {with_verb(names, 'is', 'are', NAMES_MAX)}"


class PodEvidence:
    """Matches the members of an external system to pods. A poll might read only some members."""

    def __init__(self, tunnel: KubernetesTunnel) -> None:
        self._tunnel = tunnel
        self._rows: dict[NodeId, PolledNode] = {}

    def add_to(self, poll: Poll) -> Poll:
        evidence, pods = poll.evidence, self._tunnel.pods
        names = set(evidence.members if evidence else poll.rows)
        self._rows = {name: row for name, row in (self._rows | poll.rows).items() if name in names}
        members = {n: pod for n in names if (pod := pod_of(self._tunnel, self._addresses_of(n)))}
        findings = (*map(_with_pod_advice, poll.findings), *pod_findings(pods, members))
        skipped = poll.skipped_checks
        # A pending pod that replaces a known member is already counted as a member that is down.
        unknown = [pod for pod in pods if pod.is_pending and pod not in members.values()]
        if len(unknown) > len(names - members.keys()):
            skipped += (SkippedCheck("the pending pods", "their servers have not started"),)
        if evidence is not None:
            evidence = replace(evidence, locations=(*evidence.locations, *pod_locations(members)))
        return replace(poll, findings=findings, skipped_checks=skipped, evidence=evidence)

    def _addresses_of(self, name: NodeId) -> Iterator[str]:
        if name in self._rows:
            yield self._rows[name].polled_address
        yield from {
            row.opinions[name].address for row in self._rows.values() if name in row.opinions
        }
        yield name


def _with_pod_advice(finding: Finding) -> Finding:
    """Replace the advice to correct an address, because the addresses come from the selector."""
    if finding.subcode not in ("unknown-address", "agent-unknown"):
        return finding
    step = "read the pod's log, or narrow the selector"
    return replace(finding, cause="the selector matches its pod", next_step=step, short_step="")
