"""The simulator's invariant checkers with their old constructor signatures."""

from __future__ import annotations

from collections.abc import Callable
from types import SimpleNamespace
from typing import Any

from msgspec.structs import replace

from cluster.compat.adapters.operations import record_of
from cluster.node import Node
from cluster.sim.clients.keys import KeyOperationLog
from cluster.sim.invariants import base as invariants
from cluster.sim.invariants.durability import (
    HistoryInvariant,
    OwnerHasDataInvariant,
    SafeDeletionInvariant,
    UniqueDotInvariant,
    WriteSurvivalInvariant,
)
from cluster.sim.invariants.nodes import (
    FactConsistencyInvariant,
    IncidentInvariant,
    QueueLimitInvariant,
)
from cluster.sim.invariants.responses import ResponseInvariant
from cluster.sim.invariants.rooms import RoomPlacementInvariant
from cluster.sim.invariants.typed_values import CrdtValueInvariant
from cluster.sim.simulator import World
from cluster.values.members import NodeId
from cluster.values.versions import Versions

LostSince = Callable[[NodeId, int, bytes], bool]


def _inputs(
    world: Any = None,
    history: KeyOperationLog | None = None,
    write_quorum: int = 0,
    lost_since: LostSince | None = None,
) -> invariants.InvariantContext:
    faults: Any = SimpleNamespace(lost_since=lost_since)
    return invariants.InvariantContext(
        world, KeyOperationLog() if history is None else history, faults, write_quorum
    )


def _of_trial(kind: type) -> property:
    return property(lambda trial: next(each for each in trial.invariants if isinstance(each, kind)))


# The attributes in which a trial kept its invariants.
answers, queues = _of_trial(ResponseInvariant), _of_trial(QueueLimitInvariant)
dots, deletions = _of_trial(UniqueDotInvariant), _of_trial(SafeDeletionInvariant)
words, incidents = _of_trial(FactConsistencyInvariant), _of_trial(IncidentInvariant)
exact, outcome = _of_trial(CrdtValueInvariant), _of_trial(WriteSurvivalInvariant)
judged, readable = _of_trial(HistoryInvariant), _of_trial(OwnerHasDataInvariant)


class _Listener(invariants.Invariant):
    """An invariant that also accepts an `Op` wherever it receives a response."""

    def wrote(self, op: Any, response: Any) -> None:
        record_of(op).after = response.context
        super().wrote(record_of(op), response)

    def was_told(self, op: Any, response: Any) -> None:
        super().was_told(record_of(op), response)


class Answers(_Listener, ResponseInvariant):
    def __init__(self, world: World, write_quorum: int, lost_since: LostSince) -> None:
        super().__init__(_inputs(world, None, write_quorum, lost_since))

    @property
    def history(self) -> KeyOperationLog:
        return self.log

    @history.setter
    def history(self, history: KeyOperationLog) -> None:
        self.log = history

    def siblings(self, key: bytes, versions: Versions, where: str) -> None:
        self.check_key(key.decode(), versions, where)

    def unwritten(self) -> None:
        self.check_final_state({})


class Bounds(QueueLimitInvariant):
    def __init__(self, world: World) -> None:
        super().__init__(_inputs(world))


class Deletions(SafeDeletionInvariant):
    def __init__(self, world: World, lost_since: LostSince) -> None:
        super().__init__(_inputs(world, lost_since=lost_since))

    store = SafeDeletionInvariant.on_persist


class Dots(UniqueDotInvariant):
    def __init__(self) -> None:
        super().__init__(_inputs())

    store = UniqueDotInvariant.on_persist


class _OnHistory(_Listener):
    def __init__(self, history: KeyOperationLog, write_quorum: int, lost_since: LostSince) -> None:
        super().__init__(_inputs(None, history, write_quorum, lost_since))


class _OnKey(_OnHistory):
    def judge(self, key: bytes, final: Versions, where: str) -> None:
        self.check_key(key.decode(), final, where)


class Exact(_OnKey, CrdtValueInvariant):
    pass


class Outcome(_OnKey, WriteSurvivalInvariant):
    pass


class Judged(_OnHistory, HistoryInvariant):
    def judge(self, final: dict[bytes, Versions]) -> None:
        self.check_final_state({key.decode(): versions for key, versions in final.items()})


class Incidents(IncidentInvariant):
    def __init__(self, world: World) -> None:
        super().__init__(_inputs(world))

    hear = IncidentInvariant.on_fact

    def closed(self) -> None:
        if problem := self.describe_problem():
            raise invariants.InvariantBrokenError("incidents", problem)


class Readable(_Listener, OwnerHasDataInvariant):
    def __init__(self, world: World, history: KeyOperationLog) -> None:
        super().__init__(replace(_inputs(world, history), failure_free=True))

    hear = OwnerHasDataInvariant.on_fact


class Words(FactConsistencyInvariant):
    def __init__(self, own: Callable[[NodeId, int], int | None]) -> None:
        super().__init__(_inputs())
        self._own = own

    def own_incarnation(self, name: NodeId, epoch: int) -> int | None:
        return self._own(name, epoch)

    def _architecture_of(self, name: NodeId) -> str:  # noqa: ARG002
        return ""  # The old class has no simulator, so it compares the rings of all nodes.

    hear = FactConsistencyInvariant.on_fact


def rooms_run_on_assigned_nodes(self: RoomPlacementInvariant, nodes: list[Node]) -> bool:
    """Return whether all open rooms are running in the right place. Each room must have exactly
    one process, which serves requests on the node to which the room is assigned.
    """
    return not self.describe_problem(nodes)
