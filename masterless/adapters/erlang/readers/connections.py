"""Reads the evidence that a node keeps about its present and its lost connections.

Since OTP 25.1, each connection has an ID. The ID also changes with each failed attempt, so a new ID
proves a reconnection, but the difference doesn't count reconnections. Since OTP 25, `global` keeps
each loss that another node reports, with a timer that removes the loss after an hour.
"""

from __future__ import annotations

from typing import Final

from cluster.config import TimeUs
from cluster.values.members import NodeId
from masterless.adapters.erlang.dist.terms import Atom
from masterless.adapters.erlang.elixir.remote import get_map_value
from masterless.adapters.erlang.readers.stopped_applications import proplist_items
from masterless.adapters.erlang.replies import NODES_LISTED_MAX, as_atoms
from masterless.adapters.erlang.rpc.calls import CallResult

LOSS_KEPT_MS: Final = 3_600_000
"""Milliseconds for which `global` keeps a lost connection."""


def parse_connection_ids(response: CallResult) -> dict[NodeId, int]:
    """Return the ID of the connection to each peer. The result is empty before OTP 25.1."""
    ids: dict[NodeId, int] = {}
    for peer, info in proplist_items(response)[:NODES_LISTED_MAX]:
        connection_id = get_map_value(info, "connection_id")
        if isinstance(peer, Atom) and isinstance(connection_id, int):
            ids[NodeId(str(peer))] = connection_id
    return ids


def parse_loss_times(response: object, now: TimeUs) -> dict[tuple[NodeId, NodeId], TimeUs]:
    """Return the time of the latest loss for each (reporter, peer), from the result of `LOSS_TIMERS`."""
    times: dict[tuple[NodeId, NodeId], TimeUs] = {}
    match response:
        case ("value", (list(pairs), list(remaining_ms)), _):
            for pair, left_ms in zip(pairs, remaining_ms, strict=False):
                nodes = [NodeId(str(name)) for name in as_atoms(pair)]
                if len(nodes) == 2 and isinstance(left_ms, int) and 0 <= left_ms <= LOSS_KEPT_MS:
                    reporter, peer = nodes
                    times[reporter, peer] = now - (LOSS_KEPT_MS - left_ms) * 1_000
        case _:
            pass
    return times
