"""Diagnoses a Serf cluster from the results of one poll. This module does no I/O.

Dead members and network partitions are diagnosed in `tui.status`, in the same way for all systems.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping

from cluster.findings import OUT_OF_REACH, Finding
from cluster.membership.members import NOBODY, Address, MemberState, NodeId
from tui.engines.errors import UNRESPONSIVE
from tui.engines.findings import parts_of
from tui.engines.poll import PolledNode, PolledState
from tui.engines.serf.client import SerfAgent, host_of, port_of
from tui.view.format import joined


def diagnose_silent_agents(
    named: Iterable[SerfAgent], rows: Mapping[NodeId, PolledNode]
) -> tuple[dict[Address, NodeId], tuple[Finding, ...]]:
    """Return the member names of the specified agents that can't be read, and the findings about them.

    A member gets a finding only while all its peers consider it alive, because the peers report it
    otherwise. A known member that refuses connections is reported by a `ProcessObserved` fact instead.
    """
    mute = [agent for agent in named if agent.why]
    if not mute or not rows:
        return {}, ()
    unheard = _unheard(rows)
    up = {name for name, held in unheard.items() if held.state is MemberState.ALIVE}
    whose, unclear = _recognised(mute, rows, unheard)
    told: list[Finding] = []
    for agent in mute:
        name = whose.get(agent.address, NOBODY)
        if agent.refuses:
            nodes = (name,) if name else ()
            subcode = "key-rejected" if agent.failure_kind == "auth" else "request-rejected"
            told.append(Finding(OUT_OF_REACH, agent.why, "", nodes, alarm=False, subcode=subcode))
        elif name not in up or agent.may_be_slow:
            continue
        elif agent.failure_kind == "timeout":
            short = "its agent is paused or hung"
            cause = f"{short}; peers report it as alive"
            told.append(
                Finding(
                    "member-away",
                    f"{name} {UNRESPONSIVE}",
                    cause,
                    (name,),
                    short_cause=short,
                    subcode="agent-stuck",
                )
            )
        elif agent.failure_kind != "refused":
            told.append(
                Finding(
                    "member-away",
                    f"{name} is unreachable",
                    agent.why,
                    (name,),
                    short_cause=agent.short_why,
                    subcode="agent-unreachable",
                )
            )
    for agents, members in unclear:
        told += [_unidentified(agent, members) for agent in agents if not agent.may_be_slow]
    return whose, tuple(told)


def _unidentified(agent: SerfAgent, candidates: frozenset[NodeId]) -> Finding:
    """Return the finding for an unreadable agent that is one of `candidates`, or no known member."""
    impact = f"{agent.why[0].upper()}{agent.why[1:]}"
    if candidates:
        cause = f"it might be {' or '.join(sorted(candidates))}"
        return Finding("member-away", impact, cause, subcode="agent-ambiguous")
    start = "start it"
    return Finding(
        "member-away",
        impact,
        next_step=f"{start}, or correct the address",
        short_step=start,
        subcode="agent-unknown",
    )


def find_duplicate_names(agents: Iterable[SerfAgent]) -> Iterator[Finding]:
    """Agents of one name in different places: members know only one of them."""
    places: dict[NodeId, set[Address]] = {}
    for agent in agents:
        if agent.gossips_at:
            places.setdefault(agent.name, set()).add(agent.gossips_at)
    for name, found in sorted(places.items()):
        if len(found) > 1:
            what = f"{len(found)} agents are named {name}, at {' and '.join(sorted(found))}"
            rename = "restart one with a different -node"
            yield Finding(
                "member-away",
                what,
                nodes=(name,),
                next_step=f"{rename}, because their peers know only one of them",
                short_step=rename,
                subcode="duplicate-name",
            )


def find_unjoined_agents(
    rows: Mapping[NodeId, PolledNode], encrypted: frozenset[NodeId] = frozenset()
) -> Iterator[Finding]:
    """Agents that answer and have heard of none of the others: nobody told them whom to join.

    Where none knows another there are no others, and sides that hold each other dead are a split; both are judged for
    all engines alike.
    """

    def together(x: NodeId, y: NodeId) -> bool:
        here, there = rows[x].opinions.get(y), rows[y].opinions.get(x)
        alive = any(held and held.state is MemberState.ALIVE for held in (here, there))
        return alive or (here is not None and there is not None)

    most, *rest = sorted(
        parts_of(rows, together),
        key=lambda part: (len(part), max(len(rows[name].opinions) for name in part)),
        reverse=True,
    ) or [[]]
    own = rows[most[0]].opinions.get(most[0]) if most else None
    where = own.address if own is not None and own.address else "ADDRESS"
    for part in rest:
        known = any(name in rows[other].opinions for other in most for name in part)
        if len(most) == 1 and not known:
            continue
        runs, them = ("is up", "it") if len(part) == 1 else ("are up", "them")
        holds = "reports" if len(most) == 1 else "report"
        unaware = f"still {holds} {them} as dead" if known else f"do not know {them}"
        what = f"{joined(part)} {runs}, but {joined(most)} {unaware}"
        cause, step = "", f"serf join -rpc-addr={rows[part[0]].window} {where}"
        subcode = "not-rejoined" if known else "never-joined"
        if (part[0] in encrypted) != (most[0] in encrypted):  # neither reads what the other sends
            with_ = most if most[0] in encrypted else part
            uses = "uses" if len(with_) == 1 else "use"
            key = "with the same key" if with_ is most else "without encryption"
            cause, step = (
                f"only {joined(with_)} {uses} -encrypt",
                f"restart {joined(part)} {key}",
            )
            subcode = "encryption-missing" if with_ is most else "encryption-unexpected"
        yield Finding(
            "links-missing",
            what,
            cause,
            tuple(part),
            next_step=step,
            subcode=subcode,
            ongoing=known,
        )


def _unheard(rows: Mapping[NodeId, PolledNode]) -> dict[NodeId, PolledState]:
    """Members that do not answer us: alive only where all who answer hold them so.

    Not who is gone, and whose place another member has now.
    """
    found: dict[NodeId, PolledState] = {}
    taken: set[Address] = set()
    for row in rows.values():
        for name, held in row.opinions.items():
            if name in rows:
                taken.add(held.address)
            elif name not in found or held.state is not MemberState.ALIVE:
                found[name] = held
    alive = {name: held for name, held in found.items() if held.state is MemberState.ALIVE}
    taken.update(held.address for held in alive.values())
    return {n: held for n, held in found.items() if n in alive or held.address not in taken}


def _recognised(
    mute: list[SerfAgent],
    rows: Mapping[NodeId, PolledNode],
    unheard: Mapping[NodeId, PolledState],
) -> tuple[dict[Address, NodeId], list[tuple[list[SerfAgent], frozenset[NodeId]]]]:
    """The agents of known members; and agents of which it is not clear, each with the live members that it may be.

    One that never answered is known by its host. Where members share a host, by the distance between its two ports,
    if that is the others' too; else by how many are missing there.
    """
    whose = {agent.address: agent.name for agent in mute if agent.name}
    shifts = {
        port_of(row.window) - port_of(row.opinions[row.name].address)
        for row in rows.values()
        if row.name in row.opinions and row.opinions[row.name].address
    }

    def here(agent: SerfAgent) -> frozenset[NodeId]:
        known = {*whose.values()}
        return frozenset(
            n
            for n, held in unheard.items()
            if n not in known and host_of(held.address) in agent.hosts
        )

    for agent in mute:
        if agent.address not in whose:
            port = port_of(agent.address)
            near = [n for n in here(agent) if port - port_of(unheard[n].address) in shifts]
            if len(near) == 1:
                whose[agent.address] = near[0]
    groups: dict[frozenset[NodeId], list[SerfAgent]] = {}
    for agent in mute:
        if agent.address not in whose:
            groups.setdefault(here(agent), []).append(agent)
    unclear: list[tuple[list[SerfAgent], frozenset[NodeId]]] = []
    for members, agents in groups.items():
        up = sorted(n for n in members if unheard[n].state is MemberState.ALIVE)
        missing = len(agents) - (len(members) - len(up))
        alike = all(agent.failure_kind == "refused" for agent in agents)
        if 0 < len(up) <= missing and (len(up) == 1 or alike):
            # An agent that has left refuses connections, so those agents are matched last.
            agents.sort(key=lambda each: each.failure_kind == "refused")
            whose |= {agent.address: name for agent, name in zip(agents, up, strict=False)}
        elif missing > 0:
            away = {n for n, held in unheard.items() if held.state is MemberState.ALIVE}
            unclear.append((agents, frozenset(up or away.difference(whose.values()))))
    return whose, unclear
