"""Adapter for Serf: polls every agent over its RPC port.

    serf://HOST:PORT[,HOST:PORT...][?password-file=FILE|auth=KEY]

`client` holds the connection to one agent, `replies` decodes what the agent sends, and `health`
turns the results into findings. The agent's log announces each change in membership, which starts
fast polling, so a stable cluster is polled only once per second.

Only the suspected agent logs that it refuted a suspicion. If the adapter doesn't see that log, the
suspicion stays for about 24 seconds. Agents that advertise the same address are detected only if
they are polled.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterator, Mapping, Sequence
from math import log10
from typing import Final

from msgspec.structs import replace

from cluster.observe.polling.addresses import (
    parse_hosts_and_options,
    read_password_file,
    reject_unknown_options,
)
from cluster.observe.polling.base import PollingAdapter
from cluster.observe.polling.errors import PollError
from cluster.observe.polling.findings import CandidateFinding
from cluster.observe.polling.poll import LoggedFact, Poll, PolledNode
from cluster.observe.polling.poller import Endpoint, Peer, Schedule
from cluster.observe.view.hang_step import CHECK_HUNG_SERVER
from cluster.values.members import Address, MemberState, NodeId
from cluster.values.observer.evidence import Evidence
from cluster.values.observer.observed import SkippedCheck
from cluster.values.snapshot import EngineInfo, SystemTraits
from masterless.adapters.serf.client import TERMS, SerfAgent
from masterless.adapters.serf.diagnoses import DIAGNOSES
from masterless.adapters.serf.health import (
    FailedAgent,
    find_duplicate_names,
    find_moved_agents,
    find_renamed_agents,
    find_shared_addresses,
    find_unjoined_agents,
    find_wildcard_agents,
    identify_and_diagnose_agents,
)
from masterless.adapters.serf.network import CONFIRM_S, KEY_RECENT_S, find_blocked_udp

RECOVERY_NOTES: Final = (("once the agents reach each other", "they rejoin automatically"),)
SUSPICION_S: Final = 24.0
"""Maximum duration of a suspicion in a cluster of up to ten members, in seconds. With memberlist's
LAN defaults, it is 4 probe intervals of 1 second, multiplied by 6 if no member confirms the
suspicion. In larger clusters it grows with the logarithm of the size.
"""
PORT: Final = 7373
JOINS_US: Final = 2_500_000
"""Microseconds that a new agent is given to join the cluster before it is reported."""


class SerfAdapter(PollingAdapter[PolledNode]):
    diagnoses = DIAGNOSES
    info = EngineInfo(
        "Serf", 0, (), ("round trips",), recovery_notes=RECOVERY_NOTES,
        traits=SystemTraits(needs_addresses=True),
    )  # fmt: skip
    terms = TERMS
    # The client has a timeout for each response. Serf's RPC port usually listens only on loopback,
    # so a one-shot command doesn't wait for the agents that it discovers.
    schedule = Schedule(
        slow_s=1.0, overdue_s=10.0, timeout_s=10.0, first_timeout_s=10.0, late_timeout_s=10.0,
        retry_s=1.0, discovery_rounds=1,
    )  # fmt: skip

    def __init__(
        self, addresses: list[Address], auth_key: str, on_fact: Callable[[LoggedFact], None]
    ) -> None:
        super().__init__(addresses)
        self._key = auth_key
        self._on_fact = on_fact
        self._agents: dict[Address, SerfAgent] = {}
        self._inferred_names: dict[Address, NodeId] = {}
        """The member names of the listed agents that have never responded."""

    def connect(self, endpoint: Endpoint[PolledNode]) -> SerfAgent:
        addresses = {e.address for e in self.poller.endpoints}
        self._agents = {a: agent for a, agent in self._agents.items() if a in addresses}
        agent = SerfAgent(endpoint.address, self._key, self._on_fact, endpoint.report_change)
        self._agents[endpoint.address] = agent
        return agent

    def identify(self, reply: PolledNode) -> str:
        return reply.name

    def peers(self, reply: PolledNode) -> Iterator[Peer]:
        """Yield the cluster members that an agent lists.

        Each member is assumed to use the same RPC port as that agent.
        """
        port = reply.polled_address.rpartition(":")[2]
        for name, opinion in reply.opinions.items():
            host = opinion.address.rpartition(":")[0]
            is_remote = host and not host.startswith("127.")
            yield Peer(name, (Address(f"{host}:{port}"),) if is_remote else ())

    def describe(self, reply: PolledNode) -> PolledNode:
        return reply

    def name_of(self, endpoint: Endpoint[PolledNode]) -> NodeId:
        """Return the name of the agent at an endpoint.

        If the agent hasn't replied, return its inferred name or its address. A discovered address
        is only a guess, so a failure to poll that address isn't attributed to the member.
        """
        if endpoint.reply is not None:
            return endpoint.reply.name
        return self._inferred_names.get(endpoint.address) or NodeId(endpoint.address)

    def check(
        self,
        replies: Mapping[NodeId, PolledNode],
        errors: Mapping[NodeId, PollError],  # noqa: ARG002
    ) -> Iterator[CandidateFinding]:
        agents = self._working_agents()
        encrypted = frozenset(agent.name for agent in agents if agent.encrypted)
        logs, now_s = {a.name: a.warnings for a in agents}, asyncio.get_running_loop().time()
        keys_differ = any(log.recent("key", KEY_RECENT_S, now_s) for log in logs.values())
        unjoined = find_unjoined_agents(replies, encrypted, keys_differ=keys_differ)
        shared = list(find_shared_addresses(agents))
        conflicts = (*shared, *find_duplicate_names(agents))
        for finding in (*conflicts, *unjoined, *find_moved_agents(replies)):
            yield CandidateFinding(finding, JOINS_US)
        yield from map(CandidateFinding, find_renamed_agents(replies))
        # An agent ignores the UDP probes for another agent, but accepts those over TCP.
        blocked = [] if shared else list(find_blocked_udp(logs, replies, now_s))
        unreached = {name for finding in blocked for name in finding.nodes}
        yield from map(CandidateFinding, list(find_wildcard_agents(replies, unreached)) or blocked)

    def _has_unconfirmed_warning(self, poll: Poll) -> bool:
        if any(finding.alarm for finding in poll.findings):
            return False
        now_s = asyncio.get_running_loop().time()
        return any(a.warnings.recent("udp", CONFIRM_S, now_s) for a in self._working_agents())

    def evidence(
        self,
        replies: Mapping[NodeId, PolledNode],
        errors: Mapping[NodeId, PollError],  # noqa: ARG002
    ) -> Evidence:
        """Return the members that haven't left. Serf stores no data, so nothing depends on them."""
        states = (item for row in replies.values() for item in row.opinions.items())
        members = {name for name, opinion in states if opinion.state is not MemberState.LEFT}
        return Evidence(tuple(sorted(members)), service="")

    async def report(self, responded: Sequence[Endpoint[PolledNode]], every_us: int) -> Poll:
        endpoints = self.poller.endpoints
        rows = {e.reply.name: e.reply for e in endpoints if e.reply and e.error is None}
        failed = [
            FailedAgent(e.address, agent.name, agent.hosts, e.error, e.failures)
            for e in sorted(endpoints, key=lambda e: e.address)
            if e.listed and e.error is not None and (agent := self._agents.get(e.address))
        ]
        self._inferred_names, findings = identify_and_diagnose_agents(failed, rows)
        poll = await super().report(responded, every_us)
        size = max((len(row.opinions) for row in rows.values()), default=1)
        rejecting = tuple(
            agent.name or self._inferred_names.get(agent.address) or NodeId(agent.address)
            for agent in failed
            if agent.rejects_requests and rows
        )
        gaps = {"the request was rejected": rejecting} if rejecting else {}
        for agent in self._working_agents():
            if reason := agent.unknown_part:
                gaps[reason] = (*gaps.get(reason, ()), agent.name)
        measuring = self._has_unconfirmed_warning(poll)
        return replace(
            poll,
            skipped_checks=tuple(
                SkippedCheck("the member list", *gap, is_lasting=True) for gap in gaps.items()
            ),
            findings=(*findings, *poll.findings),
            measuring=measuring,
            unsettled=poll.unsettled or measuring or any(agent.may_be_slow for agent in failed),
            tags={name: tags for a in self._working_agents() for name, tags in a.tags.items()},
            suspicion_us=round(SUSPICION_S * max(1.0, log10(size)) * 1e6),
        )

    def _working_agents(self) -> list[SerfAgent]:
        return [self._agents[e.address] for e in self.poller.endpoints if e.reply and not e.error]

    @property
    def failure(self) -> PollError | None:
        """Return the error to report if none of the agents that the user listed can be polled.

        Return None if at least one of those agents has no error.
        """
        errors = {e.address: e.error for e in self.poller.endpoints if e.listed}
        error = errors[min(errors)] if all(errors.values()) else None
        if error is not None and error.kind == "timeout":
            advice = f"{CHECK_HUNG_SERVER}, or try another member's address"
            return PollError("timeout", f"{error.detail}; {advice}")
        return error


def open_engine(_scheme: str, location: str, on_fact: Callable[[LoggedFact], None]) -> SerfAdapter:
    """Create an adapter for `HOST:PORT,...[?OPTION=...]`. Raises ValueError if the address is
    invalid, and EngineError if an option is unknown or the key's file can't be read.
    """
    addresses, options = parse_hosts_and_options(location, PORT)
    reject_unknown_options("serf", options, ("password-file", "auth"))
    file = options.get("password-file")
    auth_key = read_password_file(file) if file else options.get("auth", "")
    return SerfAdapter(addresses, auth_key, on_fact)
