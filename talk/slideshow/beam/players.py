"""The players of the talk's final design, who answer through the driver of `mix --workload`.

Their results become lines of the controller's output, so that a recorded run can replay them:

    writes NODE:ACKNOWLEDGED:REFUSED:UNKNOWN:LONGEST_OUTAGE_US:CURRENT_OUTAGE_US ...
    audited CHECKED NODE:FIRST_US_AGO:LAST_US_AGO:LOST ...
    load ACKNOWLEDGED FAILED LOST AUDITED AUDITS     (LOST is -1 before the first audit)
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from functools import partial
from typing import Final

from msgspec.structs import astuple

from cluster.facts.envelope import Payload
from cluster.facts.observer import WritesCounted
from cluster.lab.beam.cluster import BeamLab
from cluster.lab.beam.driver import Driver, Reply
from cluster.lab.beam.workload.audit import Audit
from cluster.lab.beam.workload.file import WorkloadFile
from cluster.lab.beam.workload.runner import Workload
from cluster.lab.lab_facts import LabError
from cluster.runtime import clock
from cluster.values.members import NodeId

ANSWERS_PER_NODE_PER_S: Final = 2
SERVING_WITHIN_S: Final = 30.0
AUDIT_TIMEOUT_S: Final = 25.0
REPORT_EVERY_US: Final = 450_000


class Players(Workload):
    """A slide can audit during a netsplit, so an answer is lost only if no side has it. The
    dashboard's audits read through every node, as in `mix`.
    """

    def __init__(
        self, lab: BeamLab, on_line: Callable[[str], None], emit: Callable[[Payload], None]
    ) -> None:
        file = WorkloadFile.read(lab.beam.project / "demo" / "workload.exs")
        super().__init__(Driver(lab), file, self._on_payload, ANSWERS_PER_NODE_PER_S)
        self._on_line, self._emit_to_dashboard = on_line, emit
        self._sides: list[NodeId] = []
        """One node of each side, during a slide's audit."""
        self._lost = -1
        self._audited = 0
        self._audits = 0
        self._reported_at = 0

    async def start(self) -> None:
        await super().start()
        await self.wait_until_serving(SERVING_WITHIN_S)
        self._report_totals()

    async def stop(self) -> None:
        await super().stop()
        await self.driver.stop()

    def target_nodes(self) -> list[NodeId]:
        """Return all nodes. Like the model's pinned players, a dead node's players keep trying it."""
        return list(self.driver.lab.nodes.names())

    async def audit_sides(self, names: Sequence[str]) -> None:
        """Read every answer through one node of each side. Raise `LabError` if some reads fail."""
        self._sides = [NodeId(f"{name}@{self.driver.lab.beam.host}") for name in names]
        try:
            result = await self.audit("", AUDIT_TIMEOUT_S)
        finally:
            self._sides = []
        if self.last_audit.unreadable:
            message = "a room did not respond, so it is unknown whether answers are lost"
            raise LabError(message, kind="audit-failed")
        self._lost, self._audited = self.last_audit.lost, result.checked
        self._audits += 1
        now = clock.now()
        spans = [
            _word(span.node, now - span.first_at, now - span.last_at, span.count)
            for span in self.last_audit.spans
        ]
        self._on_line(" ".join(["audited", str(result.checked), *spans]))
        self._report_totals()

    def new_audit(self, nodes: Sequence[NodeId]) -> Audit:
        if not self._sides:
            return super().new_audit(nodes)
        return Audit(partial(self._read_on_any_side, self._sides), nodes[:1], has_all_nodes=True)

    async def _read_on_any_side(self, sides: list[NodeId], _node: NodeId, player: int) -> Reply:
        replies = await asyncio.gather(*(self.read(node, player) for node in sides))
        precedence = ("ok", "error", "unknown", "absent")
        return min(replies, key=lambda reply: precedence.index(reply.status))

    def _on_payload(self, payload: Payload) -> None:
        self._emit_to_dashboard(payload)
        is_due = clock.now() - self._reported_at >= REPORT_EVERY_US
        if isinstance(payload, WritesCounted) and is_due:
            self._report_totals()

    def _report_totals(self) -> None:
        self._reported_at = clock.now()
        nodes = self.totals()
        acknowledged = sum(node.acknowledged for node in nodes)
        failed = sum(node.refused + node.unknown for node in nodes)
        self._on_line(" ".join(["writes", *(_word(*astuple(node)) for node in nodes)]))
        self._on_line(f"load {acknowledged} {failed} {self._lost} {self._audited} {self._audits}")


def _word(node: NodeId, *numbers: int) -> str:
    return ":".join([node.partition("@")[0], *map(str, numbers)])
