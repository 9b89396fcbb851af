"""Diagnoses a Serf cluster from the results of one poll. This module does no I/O.

Dead members and network partitions are diagnosed in `cluster.observe`, in the same way for all systems.

A short restart can't be detected. `member_time` doesn't prove one, because every join and leave in the
cluster raises that counter.

If an agent returns under a new name, its old name stays failed until `serf force-leave` removes it.
"""

from __future__ import annotations

import shlex
from collections.abc import Collection, Iterable, Iterator, Mapping
from typing import Final, NamedTuple

from cluster.client.network.routing import silence_causes
from cluster.observe.polling.diagnoses import Diagnosis
from cluster.observe.polling.errors import UNRESPONSIVE, PollError
from cluster.observe.polling.findings import connected_components
from cluster.observe.polling.grouping import group_pairs
from cluster.observe.polling.poll import PolledNode, PolledState
from cluster.runtime.network.addresses import is_wildcard
from cluster.util.grammar import capitalized, joined
from cluster.values.members import NOBODY, Address, MemberState, NodeId
from cluster.values.observer.findings import OUT_OF_REACH, Finding
from masterless.adapters.moved import MovedMember, describe_moves
from masterless.adapters.serf.client import SerfAgent, SerfError, SerfRefusedError, host_of, port_of
from masterless.adapters.serf.replies import NAME_MAX

FAILURES_BEFORE_SILENT: Final = 2
"""Number of consecutive failed polls after which an agent is reported as unresponsive. A refused
connection is reported immediately.
"""


class FailedAgent(NamedTuple):
    """An agent that the user listed but that can't be polled."""

    address: Address
    name: NodeId
    """The agent's name, or an empty string if it has never responded."""
    hosts: frozenset[str]
    """The agent's host name and the IP addresses that it resolves to."""
    error: PollError
    failures: int
    """Number of consecutive failed polls."""

    @property
    def rejects_requests(self) -> bool:
        return isinstance(self.error, SerfRefusedError)

    @property
    def may_be_slow(self) -> bool:
        """Whether the agent has missed some polls, but not enough to be reported as unresponsive."""
        is_silent = not self.rejects_requests and self.error.kind != "refused"
        return is_silent and self.failures < FAILURES_BEFORE_SILENT


AgentsAndCandidates = tuple[list[FailedAgent], frozenset[NodeId]]


def identify_and_diagnose_agents(
    failed_agents: list[FailedAgent], replies: Mapping[NodeId, PolledNode]
) -> tuple[dict[Address, NodeId], tuple[Finding, ...]]:
    """Diagnose the agents that the user listed but that can't be polled. Return their member names
    by address, and the findings.

    A member gets a finding only while all its peers consider it alive. Otherwise, the peers already
    report the failure. A known member that refuses connections is reported by a `ProcessObserved`
    fact instead.
    """
    if not failed_agents or not replies:
        return {}, ()
    unpolled = _unpolled_members(replies)
    up = {name for name, opinion in unpolled.items() if opinion.state is MemberState.ALIVE}
    names, unmatched = _match_agents_to_members(failed_agents, replies, unpolled)
    findings = [
        finding
        for agent in failed_agents
        if (finding := _failed_agent_finding(agent, names.get(agent.address, NOBODY), up))
    ]
    for agents, members in unmatched:
        findings += [_unidentified_agent_finding(a, members) for a in agents if not a.may_be_slow]
    return names, tuple(findings)


def _failed_agent_finding(agent: FailedAgent, name: NodeId, alive: set[NodeId]) -> Finding | None:
    error, nodes = agent.error, (name,) if name else ()
    if agent.rejects_requests:
        subcode = "key-rejected" if error.kind == "auth" else "request-rejected"
        return Finding(OUT_OF_REACH, error.detail, "", nodes, alarm=False, subcode=subcode)
    if name not in alive or agent.may_be_slow or error.kind == "refused":
        return None
    if error.kind == "timeout":
        impact = f"{name} {UNRESPONSIVE}"
        short = f"its agent is {silence_causes()}"
        cause, subcode = f"{short}; peers report it as alive", "agent-stuck"
    else:
        impact = f"{name} is unreachable"
        short = error.short if isinstance(error, SerfError) else ""
        cause, subcode = error.detail, "agent-unreachable"
    return Finding("member-away", impact, cause, nodes, short_cause=short, subcode=subcode)


def _unidentified_agent_finding(agent: FailedAgent, candidates: frozenset[NodeId]) -> Finding:
    """Build a finding for an agent that can't be polled and whose name is unknown. `candidates`
    contains the members that the agent might be, if any.
    """
    impact = capitalized(agent.error.detail)
    if candidates:
        cause = f"it might be {' or '.join(sorted(candidates))}"
        return Finding("member-away", impact, cause, subcode="agent-ambiguous")
    steps = ["start it", "alternatively, correct the address"]
    return Finding(
        "member-away", impact, short_step="start it", subcode="agent-unknown"
    ).with_steps(steps)


def find_duplicate_names(agents: Iterable[SerfAgent]) -> Iterator[Finding]:
    """Yield a finding for each name that agents at different addresses share. Their peers know only
    one of those agents.
    """
    pairs = {(agent.name, agent.gossip_address) for agent in agents if agent.gossip_address}
    for name, addresses in group_pairs(sorted(pairs)).items():
        if len(addresses) > 1:
            impact = f"{len(addresses)} agents are named {name}, at {' and '.join(addresses)}"
            rename = "restart one with a different -node"
            yield Finding(
                "member-away",
                impact,
                nodes=(name,),
                next_step=f"{rename}, because agent names must be unique",
                short_step=rename,
                subcode="duplicate-name",
            )


def find_shared_addresses(agents: Iterable[SerfAgent]) -> Iterator[Finding]:
    """Yield a finding for each gossip address that several running agents advertise. Probes and
    queries for all of them reach at most one. `find_wildcard_agents` covers wildcard addresses.
    """
    pairs = {(agent.gossip_address, agent.name) for agent in agents if agent.gossip_address}
    for address, names in group_pairs(sorted(pairs)).items():
        if len(names) > 1 and not is_wildcard(host_of(address)):
            short_step = "give each its own -advertise address"
            yield Finding(
                "links-missing",
                f"Peers can reach at most one of {joined(names)}",
                f"they advertise the same address, {address}",
                tuple(names),
                short_cause="they advertise the same address",
                short_step=short_step,
                subcode="shared-address",
            ).with_steps([short_step, "restart the agents that you change"])


def find_moved_agents(replies: Mapping[NodeId, PolledNode]) -> Iterator[Finding]:
    """Yield a notice about running agents that peers list as failed at another gossip address."""
    own = {
        name: row.opinions[name].address for name, row in replies.items() if name in row.opinions
    }
    moved: dict[NodeId, MovedMember] = {}
    for row in replies.values():
        for name in own.keys() & row.opinions.keys():
            listed = row.opinions[name]
            if listed.state is MemberState.DEAD and listed.address != own[name]:
                moved[name] = MovedMember(name, listed.address, own[name])
    if moved:
        impact = describe_moves(sorted(moved.values()))
        yield Finding("address-differs", impact, nodes=tuple(sorted(moved)), alarm=False)


def find_renamed_agents(replies: Mapping[NodeId, PolledNode]) -> Iterator[Finding]:
    """Yield a finding for each failed member whose gossip address now belongs to a live member.

    Serf identifies a member by its name, so it lists the old name as failed for a day.
    """
    opinions = [(row, *item) for row in replies.values() for item in row.opinions.items()]
    alive = {name: each.address for _, name, each in opinions if each.state is MemberState.ALIVE}
    owners = {address: name for name, address in alive.items() if address}
    failed = {
        name: (opinion.address, row.polled_address)
        for row, name, opinion in opinions
        if opinion.state is MemberState.DEAD and name not in alive
    }
    for name, (address, rpc_address) in sorted(failed.items()):
        if address not in owners or is_wildcard(host_of(address)):
            continue
        step = _force_leave_step(name, rpc_address)
        yield Finding(
            "member-away",
            f"{name} is listed as failed",
            f"the agent at its address, {address}, is now named {owners[address]}",
            (name,),
            next_step=f"to remove the old name, {step}",
            short_cause=f"its address now belongs to {owners[address]}",
            short_step=step,
            subcode="agent-renamed",
        )


def _force_leave_step(name: NodeId, rpc_address: str) -> str:
    """Return the step that removes a member. Serf ignores a wrong name without an error, so a name
    that was shortened or has a "?" in place of another character is left to the operator.
    """
    words = ["serf", "force-leave", f"-rpc-addr={rpc_address}"]
    if name.startswith("-"):
        words.append("--")
    if "?" in name or len(name) >= NAME_MAX:
        return f"run `{shlex.join([*words, 'NAME'])}` with the name that `serf members` prints"
    return f"run `{shlex.join([*words, name])}`"


def find_wildcard_agents(
    replies: Mapping[NodeId, PolledNode], unreached: Collection[NodeId]
) -> Iterator[Finding]:
    """Yield a finding about the members that miss probes and advertise a wildcard address.

    `unreached` has the members whose UDP probes fail. Such an address works between agents on one
    host, so it is not a fault by itself.
    """
    hosts: dict[NodeId, str] = {}
    for row in replies.values():
        for name, opinion in row.opinions.items():
            is_wrongly_dead = opinion.state is MemberState.DEAD and name in replies
            if opinion.address and (name in unreached or is_wrongly_dead):
                hosts[name] = host_of(opinion.address)
    names = sorted(name for name, host in hosts.items() if is_wildcard(host))
    if names:
        short_step = f"restart {joined(names)} with -advertise"
        yield Finding(
            "links-missing",
            f"Peers can't reach {joined(names)}",
            f"the advertised address is {hosts[names[0]]}, which leads each peer to its own host",
            tuple(names),
            next_step=f"{short_step} and an address that the other agents can reach",
            short_cause=f"the advertised address is {hosts[names[0]]}",
            short_step=short_step,
            subcode="wildcard-address",
        )


def find_unjoined_agents(
    replies: Mapping[NodeId, PolledNode],
    encrypted_nodes: frozenset[NodeId] = frozenset(),
    *,
    keys_differ: bool = False,
) -> Iterator[Finding]:
    """Yield findings for responding agents that have not joined or rejoined the largest group.

    Two cases are diagnosed elsewhere, in the same way for all systems: no agent knows any other, or
    the sides report each other as dead. `keys_differ` is true if an agent has recently failed to
    decrypt a message.
    """

    def are_joined(x: NodeId, y: NodeId) -> bool:
        opinions = [
            o for o in (replies[x].opinions.get(y), replies[y].opinions.get(x)) if o is not None
        ]
        return len(opinions) == 2 or any(o.state is MemberState.ALIVE for o in opinions)

    largest, *rest = sorted(
        connected_components(replies, are_joined),
        key=lambda part: (len(part), max(len(replies[name].opinions) for name in part)),
        reverse=True,
    ) or [[]]
    own_state = replies[largest[0]].opinions.get(largest[0]) if largest else None
    join_address = own_state.address if own_state is not None and own_state.address else "ADDRESS"
    for part in rest:
        known = any(name in replies[other].opinions for other in largest for name in part)
        if len(replies[largest[0]].opinions) <= 1 and not known:
            continue
        status, pronoun = ("is up", "it") if len(part) == 1 else ("are up", "them")
        verb = "reports" if len(largest) == 1 else "report"
        negation = "does not" if len(largest) == 1 else "do not"
        unaware = f"still {verb} {pronoun} as dead" if known else f"{negation} know {pronoun}"
        impact = f"{joined(part)} {status}, but {joined(largest)} {unaware}"
        command = f"serf join -rpc-addr={replies[part[0]].polled_address} {join_address}"
        cause, steps = "", [f"run {command}"]
        subcode = "not-rejoined" if known else "never-joined"
        if not known and len(replies[part[0]].opinions) > 1:
            cause = "they belong to separate clusters"
            steps = [f"if they should form one cluster, run {command}"]
        # The two groups can't decode each other's messages.
        if (part[0] in encrypted_nodes) != (largest[0] in encrypted_nodes):
            encrypting = largest if largest[0] in encrypted_nodes else part
            key = "with the same key" if encrypting is largest else "without encryption"
            group = "the second group" if encrypting is largest else "the first group"
            cause = f"only {encrypting[0] if len(encrypting) == 1 else group} uses -encrypt"
            steps = [f"restart {joined(part)} {key}"]
            subcode = "encryption-missing" if encrypting is largest else "encryption-unexpected"
        elif keys_differ and part[0] in encrypted_nodes:
            cause = "agents log that no installed key could decrypt a message"
            steps = [f"give {joined(part)} the cluster's key", f"run {command}"]
        yield Finding(
            "links-missing",
            impact,
            cause,
            tuple(part),
            subcode=subcode,
            ongoing=known,
        ).with_steps(steps)


def _unpolled_members(replies: Mapping[NodeId, PolledNode]) -> dict[NodeId, PolledState]:
    """Return the states of the members that didn't respond to the poll.

    A member is alive only if every responding agent reports it as alive. A former member whose
    address now belongs to another member is omitted.
    """
    states: dict[NodeId, PolledState] = {}
    used_addresses: set[Address] = set()
    for row in replies.values():
        for name, opinion in row.opinions.items():
            if name in replies:
                used_addresses.add(opinion.address)
            elif name not in states or opinion.state is not MemberState.ALIVE:
                states[name] = opinion
    alive = {name for name, opinion in states.items() if opinion.state is MemberState.ALIVE}
    used_addresses.update(states[name].address for name in alive)
    return {n: s for n, s in states.items() if n in alive or s.address not in used_addresses}


def _match_agents_to_members(
    failed_agents: list[FailedAgent],
    replies: Mapping[NodeId, PolledNode],
    unpolled: Mapping[NodeId, PolledState],
) -> tuple[dict[Address, NodeId], list[AgentsAndCandidates]]:
    """Work out which cluster member each unreachable agent is.

    Return the member name for each matched address. Also return the unmatched agents, with the live
    members that they might be.

    An agent that has never responded is matched by its host. If several members share that host,
    the agent is matched by the offset between its RPC and gossip ports, which must equal that of a
    responding agent. Otherwise, it is matched by the number of members that are missing on the
    host.
    """
    names = {agent.address: agent.name for agent in failed_agents if agent.name}
    port_offsets = {
        port_of(row.polled_address) - port_of(row.opinions[row.name].address)
        for row in replies.values()
        if row.name in row.opinions and row.opinions[row.name].address
    }

    def members_on_host(agent: FailedAgent) -> frozenset[NodeId]:
        unnamed = unpolled.keys() - names.values()
        return frozenset(n for n in unnamed if host_of(unpolled[n].address) in agent.hosts)

    for agent in failed_agents:
        if agent.address not in names:
            ports = {port_of(agent.address) - offset for offset in port_offsets}
            candidates = [
                n for n in members_on_host(agent) if port_of(unpolled[n].address) in ports
            ]
            if len(candidates) == 1:
                names[agent.address] = candidates[0]
    groups = group_pairs((members_on_host(a), a) for a in failed_agents if a.address not in names)
    unmatched: list[tuple[list[FailedAgent], frozenset[NodeId]]] = []
    for members, agents in groups.items():
        up = sorted(n for n in members if unpolled[n].state is MemberState.ALIVE)
        missing = len(agents) - (len(members) - len(up))
        all_refused = all(agent.error.kind == "refused" for agent in agents)
        if 0 < len(up) <= missing and (len(up) == 1 or all_refused):
            # An agent that has left refuses connections, so those agents are matched last.
            agents.sort(key=lambda entry: entry.error.kind == "refused")
            names |= {agent.address: name for agent, name in zip(agents, up, strict=False)}
        elif missing > 0:
            alive = {n for n, opinion in unpolled.items() if opinion.state is MemberState.ALIVE}
            unmatched.append((agents, frozenset(up or alive.difference(names.values()))))
    return names, unmatched


DIAGNOSES: Final = (
    Diagnosis(
        "member-away",
        ("agent-stuck",),
        "affected",
        "An agent doesn't respond, although its peers consider it alive.",
    ),
    Diagnosis(
        "member-away",
        ("agent-unreachable",),
        "affected",
        "An agent's RPC address can't be reached.",
    ),
    Diagnosis(
        "member-away",
        ("agent-unknown",),
        "affected",
        "No known member matches an address that doesn't respond.",
    ),
    Diagnosis(
        "member-away",
        ("agent-ambiguous",),
        "affected",
        "Several members share the host of an address that doesn't respond.",
    ),
    Diagnosis("member-away", ("duplicate-name",), "affected", "Two agents have the same name."),
    Diagnosis(
        "member-away",
        ("agent-renamed",),
        "at-risk",
        "An agent with a new name has the address of a failed member.",
    ),
    Diagnosis(
        "out-of-reach",
        ("key-rejected", "request-rejected"),
        "none",
        "An agent rejects the RPC key, or a request.",
    ),
    Diagnosis(
        "links-missing", ("never-joined",), "affected", "An agent has never joined the cluster."
    ),
    Diagnosis(
        "links-missing",
        ("not-rejoined",),
        "affected",
        "An agent has restarted without joining the cluster again.",
    ),
    Diagnosis(
        "links-missing",
        ("encryption-missing",),
        "affected",
        "An agent has no encryption key, but the other agents have one.",
    ),
    Diagnosis(
        "links-missing",
        ("encryption-unexpected",),
        "affected",
        "An agent encrypts its gossip, but the other agents don't.",
    ),
    Diagnosis(
        "links-missing",
        ("wildcard-address",),
        "affected",
        "An agent advertises an address such as `0.0.0.0`, at which its peers can't reach it.",
    ),
    Diagnosis(
        "links-missing",
        ("shared-address",),
        "affected",
        "Several running agents advertise the same gossip address.",
    ),
)
