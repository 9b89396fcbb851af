"""Reads the counters of a node's connections to its peers.

A socket counts distribution packets. A packet is a message, another signal such as a monitor, a
fragment of a message that exceeds 64 kB, or a tick on an idle connection.
"""

from __future__ import annotations

from collections.abc import Set

from cluster.values.members import NodeId
from cluster.values.observer.observed import NOT_REPORTED, PeerTraffic
from masterless.adapters.erlang.elixir.programs import TRAFFIC
from masterless.adapters.erlang.elixir.remote import UNEXPECTED, RemoteReadError, RpcClient
from masterless.adapters.erlang.readers.stopped_applications import proplist_items
from masterless.adapters.erlang.replies import as_list, parse_bytes_by_category, unwrap_ok


async def read_traffic(remote: RpcClient, peers: Set[NodeId]) -> dict[NodeId, PeerTraffic]:
    """Return the counters of the connections to `peers`.

    A connection that isn't a plain TCP socket, such as one over TLS, has only a packet count.
    """
    results = await remote.evaluate(TRAFFIC)
    if len(results) != 3:
        raise RemoteReadError(UNEXPECTED)
    total, names, responses = results
    traffic: dict[NodeId, PeerTraffic] = {}
    if total != len(as_list(names)):
        for name, info in proplist_items(
            unwrap_ok(await remote.call("net_kernel", "nodes_info")) or []
        ):
            traffic[NodeId(str(name))] = PeerTraffic(
                parse_bytes_by_category(info).get("out", NOT_REPORTED)
            )
    for name, response in zip(as_list(names), as_list(responses), strict=False):
        if counters := parse_bytes_by_category(unwrap_ok(response) or []):
            traffic[NodeId(str(name))] = PeerTraffic(
                *(counters.get(key, NOT_REPORTED) for key in ("send_cnt", "send_oct", "send_pend"))
            )
    return {name: counters for name, counters in traffic.items() if name in peers}
