"""Reads the shards of each Phoenix.PubSub on one node.

A PubSub named `N` has the shards `N.Adapter`, `N.Adapter_2` and so on. Each shard is a `pg` group
with one process per node. A broadcast goes to one shard, so it misses the nodes that lack the shard.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import Final

from msgspec import Struct

from cluster.values.members import NodeId
from cluster.values.observer.observed import GroupView
from masterless.adapters.erlang.dist.terms import Atom
from masterless.adapters.erlang.elixir.remote import UNEXPECTED, RemoteReadError, RpcClient
from masterless.adapters.erlang.replies import as_atoms, as_pids, strip_elixir_prefix
from masterless.adapters.erlang.rpc.calls import (
    ADAPTER_SUFFIX,
    PERSISTENT_TERM,
    PUBSUB_SCOPE,
    RemoteCall,
)

SHARDS_MAX: Final = 512
"""Maximum number of shards that are read on one node."""
SHARDS_SHOWN_MAX: Final = 8
"""Number of shards of one PubSub that are displayed even if their members equal those of the first.
"""
_SHARD: Final = re.compile(rf"(.+){re.escape(ADAPTER_SUFFIX)}(?:_(\d{{1,6}}))?")


class PubSubState(Struct, frozen=True):
    """The state of one Phoenix.PubSub instance, as seen by one node. Shards are numbered from 1."""

    shards: Mapping[int, frozenset[NodeId]]
    """The nodes that have each shard."""
    pool: frozenset[int]
    """The shards on which this node receives broadcasts."""
    broadcast_pool: frozenset[int]
    """The shards to which this node broadcasts (`broadcast_pool_size`)."""


def shard_memberships(pubsubs: Mapping[str, PubSubState]) -> Iterator[GroupView]:
    """Yield a `GroupView` with the member nodes of each PubSub shard that this node runs.

    A shard whose number exceeds `SHARDS_SHOWN_MAX` is omitted if it has the same members as shard
    1.
    """
    for name, pubsub in sorted(pubsubs.items()):
        for number in sorted(pubsub.pool):
            members = pubsub.shards[number]
            if number <= SHARDS_SHOWN_MAX or members != pubsub.shards.get(1):
                yield GroupView("PubSub shard", f"{name} {number}", tuple(sorted(members)))


async def read_pubsubs(remote: RpcClient, node: NodeId) -> dict[str, PubSubState]:
    """Return the state of each PubSub instance that runs on the node, keyed by name.

    Raises RemoteReadError if the `pg` process groups can't be read.
    """
    groups = await remote.call("pg", "which_groups", PUBSUB_SCOPE)
    if not isinstance(groups, list):
        raise RemoteReadError(UNEXPECTED)
    matches = [match for group in as_atoms(groups) if (match := _SHARD.fullmatch(group))]
    if len(matches) > SHARDS_MAX:
        raise RemoteReadError(f"the node has over {SHARDS_MAX} shards")
    responses = await remote.send_calls(
        [RemoteCall("pg", "get_members", (PUBSUB_SCOPE, Atom(match[0]))) for match in matches]
    )
    if not all(isinstance(response, list) for response in responses):
        raise RemoteReadError(UNEXPECTED)
    shards_by_name: dict[str, dict[int, frozenset[NodeId]]] = {}
    for match, response in zip(matches, responses, strict=True):
        members = frozenset(NodeId(str(process.node)) for process in as_pids(response))
        shards_by_name.setdefault(match[1], {})[int(match[2] or 1)] = members
    pubsubs: dict[str, PubSubState] = {}
    for name, shards in shards_by_name.items():
        if pool := frozenset(number for number, members in shards.items() if node in members):
            targets = await remote.call(*PERSISTENT_TERM[:2], Atom(f"{name}{ADAPTER_SUFFIX}"))
            broadcast_pool = range(1, len(targets) + 1) if isinstance(targets, tuple) else pool
            pubsubs[strip_elixir_prefix(name)] = PubSubState(
                shards, pool, frozenset(broadcast_pool)
            )
    return pubsubs
