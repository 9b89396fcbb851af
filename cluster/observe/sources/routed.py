"""Keeps the failures of a route apart from the failures of the nodes behind it.

Adapters don't know how their connections are made, so a broken route looks to them like dead nodes.
`TunnelledAdapter` passes on a poll with a newly failed node only after it has checked the route. While
the route is down, it repeats the last good poll with a finding that marks the poll as old.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable, Collection
from math import inf
from time import monotonic
from typing import Final

from msgspec.structs import replace

from cluster.observe.polling.adapter import EngineAdapter
from cluster.observe.polling.base import PollingAdapter
from cluster.observe.polling.errors import PollError
from cluster.observe.polling.poll import EVERY_S, Poll, PolledNode, PolledState, reported_states
from cluster.observe.polling.registry import ENGINES
from cluster.observe.sources.pod_evidence import (
    MemberPods,
    PodEvidence,
    pod_findings,
    pod_locations,
    pod_of,
)
from cluster.observe.tunnels.findings import (
    non_member_pod_findings,
    route_failed_finding,
    silent_mapped_port_finding,
    suggest_route_finding,
    tunnel_warning_findings,
    wrong_mapping_finding,
)
from cluster.observe.tunnels.kubernetes import KubernetesTunnel
from cluster.observe.tunnels.pods import replace_url_hosts_with_pods
from cluster.observe.tunnels.tunnel import Tunnel
from cluster.runtime import clock
from cluster.values.members import MemberRecord, MemberState, NodeId
from cluster.values.observer.evidence import Evidence
from cluster.values.observer.findings import BOOTING, OUT_OF_REACH, Finding
from cluster.values.observer.observed import SkippedCheck

SILENCE_S: Final = 1.25
"""Seconds without a reply from any node after which the route is checked."""
HOLD_MAX_S: Final = 20.0
"""Maximum seconds for which a poll is repeated because the route is interrupting connections."""
NAMES_MAX: Final = 1_000
POD_GONE_S: Final = 10.0
"""Seconds for which a deleted pod is still expected, because a StatefulSet creates it again."""


class TunnelledAdapter:
    """An adapter that reads a cluster through a tunnel, by means of the system's own adapter."""

    def __init__(
        self, address: str, tunnel: Tunnel, open_adapter: Callable[[str], EngineAdapter]
    ) -> None:
        self._address, self._tunnel, self._open_adapter = address, tunnel, open_adapter
        self._pods: dict[str, float] = {}
        """The pods that the adapter expects, each with the time when it was last listed."""
        self._adapter = None if isinstance(tunnel, KubernetesTunnel) else open_adapter(address)
        self.every_s = self._adapter.every_s if self._adapter else EVERY_S
        self._named_after_pods: deque[NodeId] = deque(maxlen=NAMES_MAX)
        """The nodes that the adapter has polled and that have a name of the form NAME@HOST."""
        self._pod_evidence = PodEvidence(tunnel) if isinstance(tunnel, KubernetesTunnel) else None
        self._known_host = ""
        """The host in the name of a node that has responded, if nodes are named NAME@HOST."""
        self._needs_new_adapter = False
        self._last: Poll | None = None
        self._confirmed_at = -inf
        """The time when a reply or a check last showed that the route works."""

    @property
    def failure(self) -> PollError | None:
        if failure := self._tunnel.failure:
            return PollError("unreachable", f"{self._tunnel.name} failed: {failure.detail}")
        return self._adapter.failure if self._adapter else None

    async def look(self, every_us: int) -> Poll:
        tunnel, deadline, earlier = self._tunnel, monotonic() + HOLD_MAX_S, {}
        while tunnel.failure is None:
            was_steady = tunnel.is_stable
            poll = await (await self._current_adapter()).look(every_us)
            if self._learn_host_form(poll):
                continue
            earlier = {n: row for n, row in (earlier | poll.rows).items() if n not in poll.silent}
            has_new_failures = bool(poll.silent.keys() - (self._last.silent if self._last else {}))
            is_disturbed = has_new_failures and not (was_steady and tunnel.is_stable)
            is_too_early = not (self._last or earlier or self.failure)
            if (is_disturbed or is_too_early) and monotonic() < deadline:
                await asyncio.sleep(EVERY_S)
                continue
            is_silent = not earlier and monotonic() - self._confirmed_at > SILENCE_S
            if has_new_failures or (is_silent and not tunnel.checks_itself):
                await asyncio.wrap_future(tunnel.check_health())
                self._confirmed_at = monotonic()
            elif earlier:
                self._confirmed_at = monotonic()
            if tunnel.failure is None:
                doubts = tunnel_warning_findings(tunnel) if _has_unconfirmed_failure(poll) else ()
                if tunnel.maps_addresses and "timeout" in poll.failures.values():
                    doubts += (silent_mapped_port_finding(),)
                rows = self._mark_replaced_nodes_left(earlier, poll.silent)
                self._last = replace(poll, rows=rows, findings=(*poll.findings, *doubts))
                self._last = self._with_address_mapping_warnings(self._last)
                if self._pod_evidence is not None:
                    self._last = self._pod_evidence.add_to(self._last)
                return self._last
        last = self._last or Poll(clock.now(), every_us, {})
        findings = (route_failed_finding(tunnel, last.at), *last.findings)
        return replace(last, rows={}, findings=findings, unsettled=False, pending=())

    def _learn_host_form(self, poll: Poll) -> bool:
        """Take the form of the nodes' names from the first node that responds. Return True if the
        poll must be repeated, because it lists a pod under a guessed name of another form.
        """
        tunnel = self._tunnel
        if self._known_host or not isinstance(tunnel, KubernetesTunnel):
            return False
        for name in poll.rows:
            host = name.partition("@")[2]
            if example := tunnel.pod_at(host):
                self._known_host = host
                guessed = {pod.name for pod in tunnel.pods}
                guessed -= {pod.host_in_same_format(host, example) for pod in tunnel.pods}
                self._needs_new_adapter = any(n.partition("@")[2] in guessed for n in poll.silent)
                return self._needs_new_adapter
        return False

    def _with_address_mapping_warnings(self, poll: Poll) -> Poll:
        """Explain the members that weren't read because their address is mapped to another node."""
        adapter = self._adapter
        if not self._tunnel.maps_addresses or not isinstance(adapter, PollingAdapter):
            return poll
        notices = [
            wrong_mapping_finding(name, member.address, adapter.name_of(other))
            for member, other in adapter.poller.intended_and_reached_endpoints()
            if reported_states(poll.rows, name := adapter.name_of(member)) == {MemberState.ALIVE}
        ]
        checks = (
            SkippedCheck("health", notice.detail, notice.nodes, is_lasting=True)
            for notice in notices
        )
        return replace(
            poll,
            findings=(*poll.findings, *notices),
            skipped_checks=(*poll.skipped_checks, *checks),
        )

    def _mark_replaced_nodes_left(
        self, rows: dict[NodeId, PolledNode], unresponsive: Collection[NodeId]
    ) -> dict[NodeId, PolledNode]:
        """Mark a node as having left if it is named after a pod that is gone, and the adapter no
        longer expects it. The pod's successor has another name, so the node never returns.
        """
        tunnel = self._tunnel
        if not isinstance(tunnel, KubernetesTunnel):
            return rows
        self._named_after_pods += [
            n for n in (*rows, *unresponsive) if "@" in n and n not in self._named_after_pods
        ]
        left = {
            name: PolledState(MemberState.LEFT)
            for name in self._named_after_pods
            if name not in rows
            and name not in unresponsive
            and not tunnel.pod_at(name.partition("@")[2])
        }
        return {name: replace(row, opinions=row.opinions | left) for name, row in rows.items()}

    async def _current_adapter(self) -> EngineAdapter:
        """Return the system's adapter. With Kubernetes, replace it if the set of pods has changed."""
        tunnel, now = self._tunnel, monotonic()
        if isinstance(tunnel, KubernetesTunnel):
            pods = [pod for pod in tunnel.pods if pod.is_running or pod.name in self._pods]
            pods = [pod for pod in pods if pod.status.phase not in ("Succeeded", "Failed")]
            is_new = any(pod.name not in self._pods for pod in pods)
            self._pods |= {pod.name: now for pod in pods}
            is_new |= self._needs_new_adapter
            if pods and (is_new or now - min(self._pods.values()) > POD_GONE_S):
                await self.close()
                self._needs_new_adapter = False
                self._pods = {pod.name: now for pod in pods}
                has_login = ENGINES[self._address.partition("://")[0]].login
                namespace = tunnel.selection.namespace
                url = replace_url_hosts_with_pods(
                    self._address,
                    pods,
                    namespace,
                    allows_credentials=has_login,
                    known_host=self._known_host,
                )
                self._adapter = self._open_adapter(url)
        assert self._adapter is not None, "a Kubernetes tunnel opens only if a pod is running"
        return self._adapter

    async def wait(self) -> None:
        wait = getattr(self._adapter, "wait", None)
        await (wait() if wait and not self._tunnel.failure else asyncio.sleep(self.every_s))

    async def close(self) -> None:
        if self._adapter is not None:
            await self._adapter.close()


def _has_unconfirmed_failure(poll: Poll) -> bool:
    """Return whether a node can't be read although its peers don't agree that it is down."""
    states = (reported_states(poll.rows, name) for name in poll.silent)
    return any(not each or MemberState.ALIVE in each for each in states)


def with_tunnel_advice(poll: Poll, adapter: object) -> Poll:
    """Add advice to a direct poll if members that their peers can reach were never connected."""
    names = [
        name
        for finding in poll.findings
        if finding.code == OUT_OF_REACH
        for name in finding.nodes
        if poll.failures.get(name, "unreachable") in ("unreachable", "refused", "wrong-protocol")
        and finding.subcode != BOOTING
        and name in poll.silent
    ]
    endpoints = getattr(getattr(adapter, "poller", None), "endpoints", ())
    addresses = sorted(e.address for e in endpoints if e.error and e.reply is None)
    if addresses:
        names += [
            name
            for name, kind in poll.failures.items()
            if kind == "unreachable" and reported_states(poll.rows, name) == {MemberState.ALIVE}
        ]
    if not names:
        return poll
    announced = {each.address for row in poll.rows.values() for each in row.opinions.values()}
    read_directly = [e.address for e in endpoints if not e.error and e.address in announced]
    unreachable = addresses or [name.rpartition("@")[2] for name in names]
    return replace(poll, findings=(*poll.findings, *_route_suggestion(unreachable, read_directly)))


def _route_suggestion(
    unreachable: Collection[str], read_directly: Collection[str]
) -> tuple[Finding, ...]:
    """Suggest a tunnel to the unreachable addresses, except on hosts that evidently have a route."""
    hosts = {address.rpartition(":")[0] for address in read_directly}
    remote = [address for address in unreachable if address.rpartition(":")[0] not in hosts]
    return (suggest_route_finding(remote),) if remote else ()


def check_route_to_members(
    tunnel: Tunnel | None,
    members: Collection[MemberRecord],
    reachable: Collection[NodeId],
    read_directly: Collection[str] = (),
) -> tuple[Finding, ...]:
    """Return the findings about the route to a masterless cluster. `reachable` has the members that
    this machine can reach, and `read_directly` has the announced addresses that have responded.
    """
    alive = (member for member in members if member.state is MemberState.ALIVE)
    unreachable = [m.http_address for m in alive if m.http_address and m.name not in reachable]
    if tunnel is None:
        return _route_suggestion(unreachable, read_directly)
    doubts = tunnel_warning_findings(tunnel) if unreachable else ()
    if not isinstance(tunnel, KubernetesTunnel):
        return doubts
    addresses = (a for member in members for a in (member.gossip, member.http_address))
    found = {tunnel.pod_at(address.rpartition(":")[0].strip("[]")) for address in addresses}
    strays = (pod.name for pod in tunnel.pods if pod.is_running and pod not in found)
    notices = pod_findings(tunnel.pods, _member_pods(tunnel, members))
    return (*non_member_pod_findings(strays), *notices, *doubts)


def locate_members(tunnel: Tunnel | None, members: Collection[MemberRecord]) -> Evidence | None:
    """Return the pods and Kubernetes nodes of a masterless cluster, if the route knows them."""
    if not isinstance(tunnel, KubernetesTunnel):
        return None
    return Evidence((), locations=pod_locations(_member_pods(tunnel, members)))


def _member_pods(tunnel: KubernetesTunnel, members: Collection[MemberRecord]) -> MemberPods:
    present = (member for member in members if member.state is not MemberState.LEFT)
    return {m.name: pod for m in present if (pod := pod_of(tunnel, (m.gossip, m.http_address)))}
