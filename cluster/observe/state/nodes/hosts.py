"""Groups nodes by the host that runs them, because the nodes of one host fail together."""

from __future__ import annotations

from functools import lru_cache
from typing import Final, NamedTuple

from msgspec.structs import replace

from cluster.observe.state.requirements import unmet_requirements
from cluster.observe.view.model import ClusterView
from cluster.values.members import NodeId
from cluster.values.observer.evidence import Evidence, Location, Requirement

_LOCALHOST: Final = ("127.0.0.1", "localhost", "::1")


class HostRisk(NamedTuple):
    """A requirement that the failure of a host breaks, although it survives any one node there."""

    host: str
    nodes: tuple[NodeId, ...]
    requirement: Requirement


def node_locations(view: ClusterView, evidence: Evidence) -> tuple[Location, ...]:
    """Return the location of each member. Unless the evidence states the host, it is taken from the
    member's Erlang name or its address.
    """
    stated = {each.node: each for each in evidence.locations}
    locations: list[Location] = []
    for name in evidence.members or view.nodes:
        known = stated.get(name, Location(name))
        names = [known.host, name.partition("@")[2]]
        if name in view.nodes:
            names.append(view.nodes[name].gossip.rpartition(":")[0].strip("[]"))
        hosts = [each for each in names if each] or [""]
        if hosts[0] in _LOCALHOST:
            hosts = [*_LOCALHOST, *hosts]
        locations.append(Location(name, hosts[0], (*hosts[1:], *known.aliases)))
    return tuple(locations)


def nodes_at(locations: tuple[Location, ...], place: str) -> list[NodeId]:
    """Return the nodes on a host or in a pod. A domain can be omitted if that is unambiguous."""
    place = place.strip("[]").lower()
    matches: dict[str, dict[NodeId, None]] = {}
    for each in locations:
        for name in map(str.lower, filter(None, (each.host, *each.aliases))):
            is_short_form = name.partition(".")[0] == place and not place.isdigit()
            if name == place or is_short_form:
                matches.setdefault(name, {})[each.node] = None
    if len(matches) == 1:
        (place,) = matches
    return list(matches.get(place, ()))


@lru_cache(maxsize=8)
def host_risks(evidence: Evidence, locations: tuple[Location, ...]) -> tuple[HostRisk, ...]:
    """Return the first risk of each host. A cluster that runs on one host has none."""
    hosts: dict[str, list[NodeId]] = {}
    for each in locations:
        if each.host:
            hosts.setdefault(each.host, []).append(each.node)
    copies = [_last_copy(each) for each in evidence.requirements if each.replicas]
    candidates = Evidence(evidence.members, (*copies, *evidence.requirements))
    risks: list[HostRisk] = []
    for host, nodes in sorted(hosts.items()):
        if len(hosts) < 2 or len(nodes) < 2:
            continue
        for unmet in unmet_requirements(candidates, nodes):
            alone = Evidence(evidence.members, (unmet.requirement,))
            if not any(unmet_requirements(alone, [node]) for node in nodes):
                risks.append(HostRisk(host, tuple(nodes), unmet.requirement))
                break
    return tuple(risks)


def _last_copy(requirement: Requirement) -> Requirement:
    """Return the weaker requirement that one copy of the subject's data remains."""
    return replace(requirement, nodes=tuple(each.node for each in requirement.replicas), needed=1)
