"""The rules for drained nodes, from the docstring of `cluster.protocol.store.drain`."""

from __future__ import annotations

from typing import TYPE_CHECKING

from cluster.facts.node import DrainEnded
from cluster.node.node import Node
from cluster.protocol.inputs import Booted
from tests.system.search.steps import Step

if TYPE_CHECKING:
    from tests.system.search.masterless.history import MasterlessHistory


class DrainRules:
    def __init__(self, history: MasterlessHistory) -> None:
        self._history, self._require = history, history.require
        history.world.on_effect[DrainEnded].append(self._on_drain_ended)
        self._processes: dict[str, Node] = {}
        """The latest process of each node, which keeps its view after it has exited."""
        history.world.on_input[Booted].append(self._on_boot)

    def _on_boot(self, step: Step, _booted: Booted) -> None:
        self._processes[step.name] = step.host.node

    def _on_drain_ended(self, step: Step, fact: DrainEnded) -> None:
        if fact.outcome == "drained" and not self._history.has_wrong_options(step):
            self._check_handover(step)
        elif fact.outcome == "undone" and self._history.has_guarantees:
            self._check_undo(step)

    def _check_undo(self, step: Step) -> None:
        """Check that a node returns to the ring only if an owner expects it to have writes again."""
        owners = set(step.host.node.members.ring_members()) - {step.name}
        records = [self._processes[name].members.records.get(step.name) for name in owners]
        self._require(
            not records or not all(record and record.is_drain_complete for record in records),
            "drain-undone-in-secret",
            f"{step.name} undoes its drain, which all of {sorted(owners)} take for complete",
        )

    def _check_handover(self, step: Step) -> None:
        """Check that W owners have stored each readable record of a drained node."""
        disk, ring = step.host.disk, step.host.node.placement.ring
        for partition, key in disk.partition_key_pairs():
            if disk.is_corrupt(partition, key):
                continue
            record, owners = disk.latest(partition, key), ring.owners[partition]
            holders = [name for name in owners if self._history.disks.has_stored(name, key, record)]
            self._require(
                len(holders) >= min(self._history.options.write_quorum, len(owners)),
                "drained-too-early",
                f"{step.name} ends its drain, although only the owners {holders} have its record "
                f"of {key.decode()}",
            )
