"""The faults and requests that a user has applied to a cluster, for a replay on another design.

Each back end keeps one `ActionHistory`, so the history has the actions of every front end. It starts
again with the first fault after a recovery, because a replay costs CPU time for each fault.
"""

from __future__ import annotations

from typing import Final, Literal

from msgspec import Struct
from msgspec.structs import replace

from cluster.config import SECOND, ArchitectureName, ProfileName, TimeUs
from cluster.values.fault_actions import FaultAction, FaultRequest, Toggle, requested_fault
from cluster.values.fault_state import FaultState, InjectedFault, repair_command
from cluster.values.key_requests import KeyRequest
from cluster.values.members import NOBODY, NodeId

ACTIONS_MAX: Final = 30
EARLIER_WRITES_MAX: Final = 20
RECOVERY_US: Final = 10 * SECOND
"""Time without a fault after which the next fault starts a new history."""

Answer = Literal["saved", "refused", "unknown"]
"""The response that a client got to its request."""
Omission = Literal["schedule", "crash", "steps", "too-long"]
"""The reason why a history doesn't have everything that happened to its cluster."""


class SentRequest(Struct, frozen=True, tag="sent"):
    request: KeyRequest
    answer: Answer


TimedAction = tuple[TimeUs, FaultAction | SentRequest]


class ClusterSettings(Struct, frozen=True):
    """The cluster at the start of a history. Its nodes are n1, n2 and so on."""

    nodes: int = 5
    architecture: ArchitectureName = "masterless"
    profile: ProfileName = "demo"
    replicas: int = 3
    partitions: int = 0
    """Number of partitions, or 0 for the default."""

    @property
    def names(self) -> tuple[NodeId, ...]:
        return tuple(NodeId(f"n{number}") for number in range(1, self.nodes + 1))


class ActionHistory(Struct, frozen=True):
    cluster: ClusterSettings = ClusterSettings()
    actions: tuple[TimedAction, ...] = ()
    """The actions in the order of their start. A request is added when it has finished."""
    earlier_writes: tuple[KeyRequest, ...] = ()
    """The latest saved writes that preceded `actions`, which give the keys their first values."""
    omission: Omission | None = None
    active: tuple[InjectedFault, ...] = ()
    """The faults that are still active. An added or a departed node is no such fault."""
    calm_since: TimeUs = 0
    """The end of the latest fault, or 0 before the first fault and during a fault."""
    added: tuple[InjectedFault, ...] = ()
    """The joins that `undo` can still revert."""

    @property
    def faults(self) -> list[FaultAction]:
        return [action for _, action in self.actions if isinstance(action, FaultAction)]

    @property
    def writes(self) -> list[tuple[TimeUs, SentRequest]]:
        sent = ((at, action) for at, action in self.actions if isinstance(action, SentRequest))
        return [(at, action) for at, action in sent if action.request.is_write]

    def with_request(self, at: TimeUs, request: KeyRequest, answer: Answer) -> ActionHistory:
        return self._with_action(at, SentRequest(request, answer))

    def with_fault(
        self, at: TimeUs, request: FaultRequest, members: tuple[NodeId, ...], after: FaultState
    ) -> ActionHistory:
        """Add a command that has succeeded. `members` are the cluster's nodes before the command."""
        history = self._restarted(members) if self._has_recovered(at, members) else self
        history = history._with_action(at, self._resolved(request, after))
        active = tuple(fault for fault in after.active if fault.kind not in ("join", "leave"))
        calm_since = 0 if active else at
        return replace(history, active=active, calm_since=calm_since, added=after.find(("join",)))

    def with_step(self, at: TimeUs) -> ActionHistory:
        """Note that the user has decided the fate of single messages, which no other design sends."""
        calm_since = 0 if self.active else at
        return replace(self, omission=self.omission or "steps", calm_since=calm_since)

    def _resolved(self, request: FaultRequest, after: FaultState) -> FaultAction:
        """Return the repair that `undo` or a repeated command stands for, if there is one."""
        action = requested_fault(request)
        ended = [fault for fault in (*self.added, *self.active) if fault not in after.active]
        if not ended or not (isinstance(request, Toggle) or action.order == "undo"):
            return action
        if ended[-1].kind in ("cut", "partition"):
            return action  # `heal` would end the other cuts too.
        return repair_command(ended[-1].row, next(iter(ended[-1].nodes), NOBODY))

    def _has_recovered(self, at: TimeUs, members: tuple[NodeId, ...]) -> bool:
        """Return whether a new cluster could replace this one from the time `at` on."""
        orders = [fault.order for fault in self.faults]
        is_drained = orders.count("drain") > orders.count("undrain")
        is_like_new = {*members} == {*ClusterSettings(len(members)).names} and not is_drained
        return is_like_new and 0 < self.calm_since <= at - RECOVERY_US

    def _restarted(self, members: tuple[NodeId, ...]) -> ActionHistory:
        history = self._without_first(sum(at <= self.calm_since for at, _ in self.actions))
        omission = self.omission if self.omission in ("schedule", "crash") else None
        cluster = replace(self.cluster, nodes=len(members))
        return replace(history, cluster=cluster, omission=omission)

    def _with_action(self, at: TimeUs, action: FaultAction | SentRequest) -> ActionHistory:
        actions = sorted((*self.actions, (at, action)), key=lambda timed: timed[0])
        history = replace(self, actions=tuple(actions))
        if len(actions) <= ACTIONS_MAX:
            return history
        if isinstance(actions[0][1], FaultAction):
            history = replace(history, omission=self.omission or "too-long")
        return history._without_first(1)

    def _without_first(self, count: int) -> ActionHistory:
        dropped = replace(self, actions=self.actions[:count]).writes
        saved = (sent.request for _, sent in dropped if sent.answer == "saved")
        earlier = (*self.earlier_writes, *saved)[-EARLIER_WRITES_MAX:]
        return replace(self, actions=self.actions[count:], earlier_writes=earlier)
