"""Reads the members of the Horde registries and supervisors on one node.

A process receives a Horde request only after its initial call shows that Horde started it, because
an unrelated server would crash on an unknown request. A request that times out stays in the server's
mailbox, so it is repeated only when that mailbox has shrunk or after a growing delay.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Mapping, Set
from typing import Final, NamedTuple

from msgspec import Struct
from msgspec.structs import replace

from cluster.values.members import NodeId
from cluster.values.observer.observed import NOT_REPORTED, GroupView
from masterless.adapters.erlang.dist.handshake import NodeHungError
from masterless.adapters.erlang.dist.terms import Atom, Map, Pid
from masterless.adapters.erlang.elixir.programs import HORDE_STATUSES
from masterless.adapters.erlang.elixir.remote import (
    UNEXPECTED,
    RemoteReadError,
    RpcClient,
    get_map_value,
)
from masterless.adapters.erlang.readers.libraries import (
    BACKOFF_INITIAL_S,
    MEMBERS_MAX,
    REGISTRY,
    SUPERVISOR,
    read_initial_calls,
)
from masterless.adapters.erlang.replies import strip_elixir_prefix
from masterless.adapters.erlang.rpc import calls
from masterless.adapters.erlang.rpc.calls import CallResult

INSTANCES_MAX: Final = 32
"""Maximum number of registries and supervisors that are read on one node."""
TIMED_OUT_S: Final = 4.5
"""Seconds after which a failed request counts as a timeout. Horde's own timeout is 5 seconds."""
QUORUM_STRATEGY: Final = "Elixir.Horde.UniformQuorumDistribution"
ALIVE: Final = "alive"
SHUTTING_DOWN: Final = "shutting_down"


class HordeMember(NamedTuple):
    """A member of a Horde cluster. Members sort in the same order as in Horde."""

    name: str
    node: NodeId


class HordeState(Struct, frozen=True):
    """The state of one Horde registry or supervisor on one node."""

    name: Atom
    process: Pid
    is_registry: bool
    follows_nodes: bool = False
    """Whether the members follow the connected nodes (`members: :auto`)."""
    members: Mapping[HordeMember, str] | None = None
    """The status of each member, or None if the members are unknown. Registries have no statuses,
    so all their members are `ALIVE`.
    """
    needs_quorum: bool = False
    children: int = NOT_REPORTED
    """Number of a supervisor's children that run on this node."""
    responds: bool = True

    @property
    def type_label(self) -> str:
        return "Horde registry" if self.is_registry else "Horde supervisor"

    @property
    def label(self) -> str:
        return strip_elixir_prefix(self.name)

    def member_nodes(self, status: str = "") -> frozenset[NodeId]:
        """Return the nodes of all members, or of the members that have the given status."""
        members = self.members or {}
        return frozenset(member.node for member in members if status in ("", members[member]))

    def has_quorum(self) -> bool:
        """Check for a quorum by Horde's rule. If the number of voting members is even, the rule
        ignores the first member.
        """
        members = self.members or {}
        voters = sorted(member for member in members if members[member] != SHUTTING_DOWN)
        voters = voters if len(voters) % 2 else voters[1:]
        return 2 * sum(members[member] == ALIVE for member in voters) > len(voters)

    def membership_view(self, reachable: Set[NodeId]) -> GroupView:
        """Return the live and unavailable members for display.

        A member that isn't in `reachable` counts as unavailable, because Horde doesn't use it.
        """
        live = self.member_nodes(ALIVE) & reachable
        return GroupView(
            self.type_label,
            self.label,
            tuple(sorted(live)),
            tuple(sorted(self.member_nodes() - live)),
        )


def possible_horde_names(registered: Set[str]) -> list[Atom]:
    """Return the registered names that follow the naming convention of Horde."""
    return [Atom(name) for name in sorted(registered) if f"{name}.Crdt" in registered]


async def find_horde_instances(
    remote: RpcClient, node: NodeId, registered: Set[str]
) -> list[HordeState]:
    """Return the Horde registries and supervisors among the registered names. The returned states
    don't include member lists.
    """
    names = possible_horde_names(registered)[:INSTANCES_MAX]
    return [
        HordeState(name, process, initial_call == REGISTRY, _has_node_listener(name, registered))
        for name, process, initial_call in await read_initial_calls(remote.send_calls, node, names)
        if initial_call in (REGISTRY, SUPERVISOR)
    ]


def _has_node_listener(name: str, registered: Set[str]) -> bool:
    return f"Elixir.{strip_elixir_prefix(name)}.NodeListener" in registered


class HordeReader:
    """A reader for the state of one Horde registry or supervisor. Each instance is used for as long
    as that Horde process lives.
    """

    def __init__(self, remote: RpcClient, state: HordeState, clock: Callable[[], float]) -> None:
        self.state = state
        self._remote = remote
        self._clock = clock
        self._backoff_s = 0.0
        self._retry_at = 0.0
        self._queue_at_timeout = 0

    async def refresh(self) -> None:
        """Update `state`. Raises RemoteReadError if the members can't be read."""
        if self.state.responds or await self._may_retry():
            await self._read_server_state()
        if not self.state.responds:
            raise RemoteReadError("the server does not respond")
        if self.state.members is None:
            raise RemoteReadError(UNEXPECTED)

    async def _may_retry(self) -> bool:
        return (
            self._clock() >= self._retry_at or await self._mailbox_length() < self._queue_at_timeout
        )

    async def _mailbox_length(self) -> int:
        item = Atom("message_queue_len")
        match await self._remote.call("erlang", "process_info", self.state.process, item):
            case (_, int(length)):
                return length
            case _:
                return 0

    async def _read_server_state(self) -> None:
        state, started = self.state, self._clock()
        requests = [calls.horde_members_call(state.name)]
        if not state.is_registry:
            requests.append(calls.horde_child_count_call(state.name))
        responses = await asyncio.gather(
            *map(self._remote.send_call, requests), return_exceptions=True
        )
        for response in responses:
            if isinstance(response, BaseException) and not isinstance(response, NodeHungError):
                raise response
        usable = [response for response in responses if not isinstance(response, BaseException)]
        members = _parse_member_statuses(usable[0]) if len(usable) == len(requests) else None
        if members is None and self._clock() - started >= TIMED_OUT_S:
            self._backoff_s = 2 * self._backoff_s or BACKOFF_INITIAL_S
            self._retry_at = self._clock() + self._backoff_s
            self.state = replace(state, members=None, responds=False)
            self._queue_at_timeout = await self._mailbox_length()
            return
        self._backoff_s = 0.0
        state = replace(state, members=members, responds=True)
        if members is not None and not state.is_registry:
            active = get_map_value(usable[1], "active")
            state = replace(state, children=active if isinstance(active, int) else NOT_REPORTED)
            try:
                state = await self._with_member_statuses(state, members)
            except RemoteReadError:
                self.state = state  # The checks then treat every connected member as alive.
                raise
        self.state = state

    async def _with_member_statuses(
        self, state: HordeState, members: Mapping[HordeMember, str]
    ) -> HordeState:
        results = await self._remote.evaluate(HORDE_STATUSES, Server=state.process)
        fields = results[0] if results else None
        info = get_map_value(fields, "members_info")
        if not isinstance(info, Map):
            raise RemoteReadError(UNEXPECTED)
        statuses = {
            _parse_member(key): str(get_map_value(value, "status")) for key, value in info.pairs
        }
        return replace(
            state,
            members={member: statuses[member] for member in members if member in statuses},
            needs_quorum=get_map_value(fields, "distribution_strategy") == QUORUM_STRATEGY,
        )


def _parse_member(term: CallResult) -> HordeMember | None:
    if isinstance(term, tuple) and len(term) == 2 and all(isinstance(part, Atom) for part in term):
        return HordeMember(str(term[0]), NodeId(str(term[1])))
    return None


def _parse_member_statuses(response: CallResult) -> dict[HordeMember, str] | None:
    """Parse Horde's `[{Name, Node}, ...]`, or return None if the list is malformed."""
    if not isinstance(response, list):
        return None
    members = [_parse_member(member) for member in response[:MEMBERS_MAX]]
    return None if None in members else dict.fromkeys(filter(None, members), ALIVE)
