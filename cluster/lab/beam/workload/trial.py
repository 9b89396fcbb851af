"""Tries a workload on a cluster without faults, so that its own mistakes don't look like data loss."""

from __future__ import annotations

import asyncio
from typing import Final

from cluster.lab.beam.driver import CALL_TIMEOUT_S
from cluster.lab.beam.workload.file import UnresponsiveError, WorkloadError
from cluster.lab.beam.workload.runner import Workload
from cluster.values.members import NodeId
from cluster.values.observer.writes import FaultAudit

FIRST_WRITE_S: Final = 2 * CALL_TIMEOUT_S
WRITING_S: Final = 1.0
UNWRITTEN_OFFSETS: Final = (-3, -2, -1, 10**12, 10**12 + 1, 10**12 + 2)
"""The distances of some IDs that are never written from the first ID of the run."""
READ_ATTEMPTS: Final = 6
RETRY_S: Final = 0.5


async def try_workload(workload: Workload, timeout_s: float) -> FaultAudit:
    """Audit a workload that has just started. Raise `WorkloadError` if it is wrong.

    A call that times out shows no mistake in the workload, and raises `UnresponsiveError`.
    A write that only some nodes find shows that both functions work, so it is only reported.
    """
    await workload.wait_until_serving(FIRST_WRITE_S)
    _check_acknowledged(workload)
    await asyncio.sleep(WRITING_S)
    if workload.reads_back:
        for node in workload.driver.running_nodes():
            for offset in UNWRITTEN_OFFSETS:
                await _check_unwritten_id(workload, node, workload.first_id + offset)
    not_serving = [totals.node for totals in workload.totals() if not totals.acknowledged]
    audit = await workload.audit("", timeout_s, not_serving)
    for each in audit.nodes:
        if each.unreadable:
            await _check_reads_respond(workload, each.node)
            raise WorkloadError(
                f"{each.read_error} on {each.node}, before any fault. It must return true for an "
                "ID that was written."
            )
    if audit.lost:
        raise WorkloadError(
            f"{workload.file.locate('read')}: Workload.read/1 returned false on every node for "
            f"{audit.lost} of {audit.checked} acknowledged writes, before any fault. Check that it "
            "looks where write/1 stores the ID, and that writes don't overwrite each other."
        )
    return audit


def _check_acknowledged(workload: Workload) -> None:
    if any(totals.acknowledged for totals in workload.totals()):
        return
    for outcomes in workload.outcomes.values():
        if outcomes.last_timeout:
            raise UnresponsiveError(f"{outcomes.last_timeout} on {outcomes.node}")
    for outcomes in workload.outcomes.values():
        if outcomes.last_error:
            raise WorkloadError(
                f"{outcomes.last_error} on {outcomes.node}. No node acknowledged a write before "
                "any fault. The function must return :ok or {:ok, _}."
            )


async def _check_reads_respond(workload: Workload, node: NodeId) -> None:
    for write in workload.ledger.writes:
        if write.state == "unreadable" and node in write.failed_on:
            reply = await workload.read(node, write.id)
            if reply.timed_out:
                raise UnresponsiveError(
                    f"{workload.file.describe_failure('read', reply)} on {node}"
                )
            return


async def _check_unwritten_id(workload: Workload, node: NodeId, write_id: int) -> None:
    for attempts_left in reversed(range(READ_ATTEMPTS)):
        reply = await workload.read(node, write_id)
        if reply.status == "absent":
            return
        if reply.status == "ok":
            raise WorkloadError(
                f"{workload.file.locate('read')}: Workload.read/1 returned true on {node} for the "
                f"ID {write_id}, which was never written, so it can't detect a lost write. To "
                "measure only outages, remove the function."
            )
        if not attempts_left and reply.timed_out:
            raise UnresponsiveError(f"{workload.file.describe_failure('read', reply)} on {node}")
        if not attempts_left:
            raise WorkloadError(
                f"{workload.file.describe_failure('read', reply)} on {node}. It must return false "
                "for an ID that was never written."
            )
        await asyncio.sleep(RETRY_S)
