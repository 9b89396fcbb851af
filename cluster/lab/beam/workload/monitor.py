"""Schedules the audits of a cluster whose faults a person injects."""

from __future__ import annotations

import asyncio
from collections import deque
from random import Random
from typing import Final

from cluster.config import SECOND
from cluster.lab.beam.cluster import BeamLab
from cluster.lab.beam.driver import Driver
from cluster.lab.beam.workload.runner import Workload
from cluster.runtime.tasks import cancel_and_wait
from cluster.values.members import NodeId

QUIET_S: Final = 5.0
"""The time without a fault before each audit."""
AUDIT_TIMEOUT_S: Final = 10.0
SAMPLE_SIZE: Final = 100
"""Number of older writes that an audit reads if there was no fault."""
FAULTS_NAMED: Final = 4
CONNECT_TIMEOUT_S: Final = 30.0
NOT_SERVING_US: Final = SECOND
"""The time without an acknowledgement after which a node counts as not serving."""
POLL_S: Final = 0.1


def faults_in_effect(lab: BeamLab) -> list[str]:
    """Name the faults that keep a member from receiving writes from its peers."""
    faults = ["the split"] if lab.network.has_cut_links else []
    for node in lab.nodes.all():
        if node.left and not node.starting:
            continue
        if node.process is None:
            faults.append(f"the downtime of {node.name}")
        elif node.process.paused:
            faults.append(f"the pause of {node.name}")
    return faults


async def wait_until_connected(driver: Driver) -> None:
    """Give an application that discovers its own peers the time to do so."""
    await driver.start()
    loop = asyncio.get_running_loop()
    deadline = loop.time() + CONNECT_TIMEOUT_S
    nodes = driver.running_nodes()
    for node in nodes:
        await driver.set_up(node)
        while loop.time() < deadline:
            peers = await driver.call(node, "peers")
            if {node, *peers.text.split()}.issuperset(nodes):
                break
            await asyncio.sleep(POLL_S)


class AuditMonitor:
    """Audits only while no fault is in effect. A new fault discards the audit in progress."""

    def __init__(self, workload: Workload) -> None:
        self._workload = workload
        self._lab = workload.driver.lab
        self._rng = Random(workload.first_id)
        self._faults: deque[str] = deque(maxlen=FAULTS_NAMED)

    async def run(self) -> None:
        """Audit until the task is cancelled."""
        while True:
            members = self._lab.nodes.names()
            auditing = asyncio.create_task(self._keep_auditing())
            try:
                while not faults_in_effect(self._lab) and self._lab.nodes.names() == members:
                    await asyncio.sleep(POLL_S)
                    if auditing.done():
                        auditing.result()
            finally:
                await cancel_and_wait(auditing)
            self._workload.awaits_audit = True
            for name in sorted(set(members).difference(self._lab.nodes.names())):
                self._faults.append(f"the shutdown of {name}")
            while faults := faults_in_effect(self._lab):
                self._faults.extend([fault for fault in faults if fault not in self._faults])
                await asyncio.sleep(POLL_S)
            self._workload.ledger.mark_all_due()

    async def _keep_auditing(self) -> None:
        ledger = self._workload.ledger
        while True:
            await asyncio.sleep(QUIET_S)
            if not self._lab.nodes.running():
                continue
            for write in self._rng.sample(ledger.writes, min(SAMPLE_SIZE, len(ledger.writes))):
                write.is_due = True
            failed_before = self._failed_count()
            audit = await self._workload.audit_due_writes(
                ", ".join(self._faults), AUDIT_TIMEOUT_S, self._not_serving()
            )
            if audit.unchecked > ledger.retired_count:
                continue
            self._faults.clear()
            self._workload.awaits_audit = False
            if self._failed_count() != failed_before:  # More writes may have gone or come back.
                ledger.mark_all_due()

    def _not_serving(self) -> list[NodeId]:
        totals = self._workload.totals()
        return [each.node for each in totals if each.current_outage_us >= NOT_SERVING_US]

    def _failed_count(self) -> int:
        return sum(span.count for span in self._workload.last_audit.spans)
