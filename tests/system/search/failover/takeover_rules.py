"""The rules for when a follower may become master."""

from __future__ import annotations

from typing import TYPE_CHECKING

from cluster.facts.node import TermBegan, TermEnded
from cluster.node.masters.origins import _ORIGINS_KEY, _SavedOrigins
from cluster.protocol.effects import Emit
from cluster.protocol.inputs import Booted
from cluster.protocol.messages import HeartbeatAck
from cluster.sim.disk import Disk
from cluster.util.undecodable import decode_or_none
from cluster.values.members import NodeId
from tests.system.search.steps import Step

if TYPE_CHECKING:
    from tests.system.search.failover.history import FailoverHistory


class TakeoverRules:
    """Checks the timeout before a takeover, and the report of a takeover without the data."""

    def __init__(self, history: FailoverHistory) -> None:
        self._history, self._world = history, history.world
        self._waiting_since: dict[str, int] = {}
        """The time at which each node started, or last responded to a heartbeat."""
        self._world.on_input[Booted].append(self._on_boot)
        self._world.on_send[HeartbeatAck].append(self._on_heartbeat_ack)
        self._world.on_effect[TermBegan].append(self._on_term_began)

    def _on_boot(self, step: Step, _event: Booted) -> None:
        self._waiting_since[step.name] = self._world.now

    def _on_heartbeat_ack(self, step: Step, _to: NodeId, _ack: HeartbeatAck) -> None:
        self._waiting_since[step.name] = self._world.now

    def _on_term_began(self, step: Step, _fact: TermBegan) -> None:
        payloads = (effect.fact.payload for effect in step.effects if type(effect) is Emit)
        if any(type(payload) is TermEnded for payload in payloads):
            return  # The node was already master.
        lacks_data = _knows_of_lost_disk(step.host.disk)
        self._check_timeout(step, timeouts=2 if lacks_data else 1)
        if lacks_data:
            self._history.require(
                step.host.node._report._lost_partitions(),
                "empty-takeover-not-reported",
                f"{step.name} takes over without the data of its lost disk, and reports no loss",
            )

    def _check_timeout(self, step: Step, timeouts: int) -> None:
        if any(fault.kind == "skew" for _, fault in self._history.faults.begun):
            return
        waited_us = self._world.now - self._waiting_since[step.name]
        self._history.require(
            waited_us >= timeouts * self._world.config.architecture.failover_after_us,
            "early-takeover",
            f"{step.name} takes over after only {waited_us} µs without a heartbeat",
        )


def _knows_of_lost_disk(disk: Disk) -> bool:
    saved = decode_or_none(disk.durable.metas.get(_ORIGINS_KEY), _SavedOrigins)
    return saved is not None and saved.lost_disk is not None
