"""Executes a fault command on the nodes of a lab. `cluster.values.fault_state` has the rules.

A fault and its end are each emitted as a fact before they take effect, so a recording always shows the
cause before its effects.
"""

from __future__ import annotations

import asyncio
import shutil
from collections.abc import Awaitable, Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Protocol

from cluster.facts.node import FaultHealed, FaultInjected
from cluster.lab.faults import LabFaults
from cluster.lab.host_faults import corrupt_record, sync_host_faults
from cluster.lab.lab_facts import LabError, LabFactEmitter, OutcomeMessage
from cluster.lab.links import LabNetworkFaults
from cluster.lab.processes import ANY_PORT, LabNode, LabNodes, NodeProcess, await_node_response
from cluster.runtime.http_api.http_client import LocalApiClient
from cluster.values.fault_actions import FaultAction, FaultRequest
from cluster.values.fault_state import Change, added_node
from cluster.values.faults import CUTTING, FaultCommand
from cluster.values.members import Address, NodeId


class FaultTarget(Protocol):
    """The parts of a lab that faults act on. Its methods differ between kinds of nodes."""

    nodes: LabNodes
    faults: LabFaults
    links: LabNetworkFaults
    facts: LabFactEmitter
    leave_timeout_s: float
    leave_advice: str

    async def start_process(self, node: LabNode, seeds: tuple[Address, ...]) -> None: ...

    async def request_leave(self, node: LabNode) -> None: ...

    def save_members(self) -> None: ...

    def emit_process_state(self, name: NodeId, process: NodeProcess) -> None: ...

    def describe_restart(self, name: NodeId, *, was_wiped: bool) -> OutcomeMessage: ...


_NodeOperation = Callable[[FaultTarget, NodeId], Awaitable[OutcomeMessage]]


async def execute_fault(lab: FaultTarget, request: FaultRequest) -> OutcomeMessage:
    """Inject or end a fault, and return a status message."""
    if request == FaultAction("heal"):
        return await _heal_all_links(lab)
    change = lab.faults.plan(request)
    changed = change.begins or next(iter(change.ends), None)
    if changed is not None and changed.row.affects_network:
        return await _change_links(lab, change)
    if changed is not None and changed.row.affects_host:
        with lab.faults.changing_setting(change):
            await sync_host_faults(lab.nodes.get(changed.nodes[0]), lab.faults.state)
        return _as_sentence(change)
    lab.faults.apply(change)
    try:
        return await _run_operation(lab, change)
    except LabError as error:
        if error.kind != "stop-timeout":  # A slow node can still exit.
            lab.faults.revert(change)
        raise


# --- operations, which `FaultState` has already allowed ------------------------------------------


async def _run_operation(lab: FaultTarget, change: Change) -> OutcomeMessage:
    operations: dict[FaultCommand, _NodeOperation] = {
        "kill": _kill,
        "stop": _stop_node,
        "start": _restart,
        "pause": _pause,
        "resume": _resume,
        "wipe": _wipe,
        "drain": _drain,
        "undrain": _undrain,
        "leave": _leave,
    }
    match change.action:
        case FaultAction(order, (name,)) if order in operations:
            return await operations[order](lab, name)
        case FaultAction("add"):
            return await _add_node(lab)
        case FaultAction("corrupt", (name,), key=key):
            await corrupt_record(lab.nodes.get(name), change.action)
            lab.facts.emit(FaultInjected("corrupt", name, key=key))
            return _as_sentence(change)
        case action:
            message = f"Local nodes can't execute `{action.order}`."
            raise LabError(message, kind="unsupported-order")


async def _change_links(lab: FaultTarget, change: Change) -> OutcomeMessage:
    with lab.faults.changing_setting(change):
        # A link stays cut unless both ends are updated.
        await lab.links.sync_faults(require_all=any(f.kind in CUTTING for f in change.ends))
    return _as_sentence(change)


async def _heal_all_links(lab: FaultTarget) -> OutcomeMessage:
    """Heal all cuts, including those of other clients."""
    if await lab.links.try_heal_external_faults():
        await lab.links.sync_faults(require_all=True)
        if not lab.faults.state.find(CUTTING):
            return "Healed the links that another client had cut."
    return await _change_links(lab, lab.faults.plan(FaultAction("heal")))


async def _stop_node(lab: FaultTarget, name: NodeId) -> OutcomeMessage:
    process = lab.nodes.process(name)
    lab.facts.emit(FaultInjected("stop", name))
    process.terminate()
    try:
        async with asyncio.timeout(lab.leave_timeout_s):
            await lab.nodes.get(name).gone.wait()
    except TimeoutError:
        raise LabError(
            f"{name} did not stop within {lab.leave_timeout_s:.0f} s. {lab.leave_advice}",
            kind="stop-timeout",
        ) from None
    return f"{name} was stopped (SIGTERM, process {process.pid})."


async def _wipe(lab: FaultTarget, name: NodeId) -> OutcomeMessage:
    node = lab.nodes.get(name)
    has_process = node.process is not None or node.starting
    if has_process:
        _send_kill_signal(lab, name)
    lab.facts.emit(FaultInjected("wipe", name))
    node.wiped = True
    if has_process:
        await node.gone.wait()
    # The loop's default executor can't be shut down while the interpreter exits.
    thread = ThreadPoolExecutor(1)
    removal = thread.submit(shutil.rmtree, node.data, ignore_errors=True)
    thread.shutdown(wait=False)
    await asyncio.wrap_future(removal)
    return f"{name} was killed and its data was deleted."


async def _add_node(lab: FaultTarget) -> OutcomeMessage:
    node = lab.nodes.create_node()
    try:
        # The cuts must apply first, or the new node would connect the sides of a split.
        await lab.links.sync_faults()
        await lab.start_process(node, _seeds_for(lab, node.name))
    except BaseException:
        # Remove the entry even on cancellation, or it would be displayed as a node.
        lab.nodes.remove_node(node)
        raise
    lab.save_members()
    await lab.links.sync_faults()
    lab.faults.apply(added_node(node.name))
    return f"{node.name} was started and is joining the cluster."


async def _drain(lab: FaultTarget, name: NodeId) -> OutcomeMessage:
    await _set_draining(lab, name, on=True)
    return f"{name} is moving its partitions to other nodes."


async def _undrain(lab: FaultTarget, name: NodeId) -> OutcomeMessage:
    await _set_draining(lab, name, on=False)
    return f"{name} may own partitions again."


async def _set_draining(lab: FaultTarget, name: NodeId, *, on: bool) -> None:
    node = lab.nodes.get(name)
    request = LocalApiClient(node.http_address).set_draining(on=on)
    await await_command(node, "drain" if on else "end a drain", request)


async def _kill(lab: FaultTarget, name: NodeId) -> OutcomeMessage:
    process = _send_kill_signal(lab, name)
    await lab.nodes.get(name).gone.wait()
    return f"{name} was killed (kill -9, process {process.pid})."


def _send_kill_signal(lab: FaultTarget, name: NodeId) -> NodeProcess:
    process = lab.nodes.process(name)
    lab.facts.emit(FaultInjected("kill", name))
    process.kill()
    return process


async def _restart(lab: FaultTarget, name: NodeId) -> OutcomeMessage:
    """Restart a node. It gets new ports only if another process has taken its old ones."""
    node = lab.nodes.get(name)
    if node.process is not None or node.starting:  # An undo can follow a stop that timed out.
        raise LabError(f"{name} is already running.", kind="already-running")
    seeds = _seeds_for(lab, name)
    lab.facts.emit(FaultHealed("kill", name))
    if node.wiped:
        lab.facts.emit(FaultHealed("wipe", name))
    try:
        await lab.start_process(node, seeds)
    except LabError as error:
        if error.kind != "address-in-use":
            raise
        node.gossip = node.http_address = ANY_PORT
        await lab.start_process(node, seeds)
    node.left = False
    lab.save_members()
    wiped, node.wiped = node.wiped, False
    await _sync_faults_of(lab, node)
    return lab.describe_restart(name, was_wiped=wiped)


async def _pause(lab: FaultTarget, name: NodeId) -> OutcomeMessage:
    process = lab.nodes.process(name)
    lab.facts.emit(FaultInjected("pause", name))
    process.pause()
    lab.emit_process_state(name, process)
    return f"{name} was paused (SIGSTOP)."


async def _resume(lab: FaultTarget, name: NodeId) -> OutcomeMessage:
    process = lab.nodes.process(name)
    lab.facts.emit(FaultHealed("pause", name))
    process.resume()
    lab.emit_process_state(name, process)
    await _sync_faults_of(lab, lab.nodes.get(name))
    return f"{name} was resumed (SIGCONT)."


async def _sync_faults_of(lab: FaultTarget, node: LabNode) -> None:
    """Send a node the faults that have changed while it was down or paused."""
    await lab.links.sync_faults()
    await sync_host_faults(node, lab.faults.state)


async def _leave(lab: FaultTarget, name: NodeId) -> OutcomeMessage:
    process = lab.nodes.process(name)
    node = lab.nodes.get(name)
    node.left = True
    process.is_exit_expected = True
    try:
        async with asyncio.timeout(lab.leave_timeout_s):
            await lab.request_leave(node)
            await node.gone.wait()
    except LabError:
        node.left = process.is_exit_expected = False
        raise
    except TimeoutError:
        node.left = False
        raise LabError(
            f"{name} did not leave within {lab.leave_timeout_s:.0f} s. {lab.leave_advice}",
            kind="leave-timeout",
        ) from None
    lab.save_members()
    return f"{name} left the cluster."


def _seeds_for(lab: FaultTarget, name: NodeId) -> tuple[Address, ...]:
    return lab.nodes.seed_addresses_for(name, lab.links.unreachable_peers(name))


def _as_sentence(change: Change) -> OutcomeMessage:
    return f"{change.summary[0].upper()}{change.summary[1:]}."


async def await_command(node: LabNode, action: str, request: Awaitable[object]) -> None:
    """Await a command's response. Raise `LabError` if the node refuses or doesn't respond."""
    await await_node_response(node.http_address, request, f"{node.name} refused to {action}")
