"""Adds the nodes' IP addresses to the evidence, so that `--without` accepts the address of a host
that the cluster knows only by name. This module does no I/O.
"""

from __future__ import annotations

from collections.abc import Mapping

from msgspec.structs import replace

from cluster.client.network.connection_log import ConnectionLog
from cluster.observe.polling.poll import Poll
from cluster.values.members import NodeId
from cluster.values.observer.evidence import Location


def with_ip_aliases(poll: Poll, logs: Mapping[NodeId, ConnectionLog]) -> Poll:
    """Add the IP address at which each member was reached to the aliases of its location."""
    evidence = poll.evidence
    if evidence is None or not evidence.service:
        return poll
    locations = {each.node: each for each in evidence.locations}
    for name in evidence.members:
        if name not in logs:
            continue
        location, ip = locations.get(name, Location(name)), logs[name].ip
        if ip and ip not in (name, location.host, *location.aliases):
            locations[name] = replace(location, aliases=(*location.aliases, ip))
    return replace(poll, evidence=replace(evidence, locations=tuple(locations.values())))
