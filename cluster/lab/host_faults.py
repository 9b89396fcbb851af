"""Sends the faults of disks and clocks to the lab's nodes. A new process gets them as an option."""

from __future__ import annotations

from http import HTTPStatus

from cluster.lab.lab_facts import LabError
from cluster.lab.processes import LabNode, await_node_response
from cluster.runtime.http_api.http_client import HttpApiError, LocalApiClient
from cluster.values.fault_actions import FaultAction
from cluster.values.fault_state import FaultState, missing_record_refusal


async def sync_host_faults(node: LabNode, state: FaultState) -> None:
    """Send a node the faults that have changed, unless it is down or paused."""
    if node.process is None or node.process.paused:
        return
    wanted, client = state.host_faults(node.name), LocalApiClient(node.http_address)
    for kind in node.host_faults.keys() - wanted.keys():
        await await_node_response(node.http_address, client.inject_fault(kind, ends=True))
        node.host_faults.pop(kind, None)
    for kind, amount in wanted.items() - node.host_faults.items():
        node.host_faults[kind] = None  # The amount is unknown if the request times out.
        await await_node_response(node.http_address, client.inject_fault(kind, amount_ms=amount))
        node.host_faults[kind] = amount


async def corrupt_record(node: LabNode, action: FaultAction) -> None:
    """Damage a node's record of a key. Raise `LabError` if the node has no intact record."""

    async def send() -> None:
        try:
            await LocalApiClient(node.http_address).inject_fault("corrupt", key=action.key)
        except HttpApiError as error:
            if error.status != HTTPStatus.NOT_FOUND:
                raise
            refusal = missing_record_refusal(action)
            raise LabError(str(refusal), kind=refusal.code) from None

    await await_node_response(node.http_address, send())
