"""Compares the replay of a history with real nodes of each design."""

from __future__ import annotations

import asyncio

import pytest

from cluster.config import ArchitectureName
from cluster.experiments.compare.rerun import COMPARED_DESIGNS, Rerun
from cluster.experiments.compare.rerun_simulation import simulate_rerun
from cluster.lab.demo import Demo, DemoOptions
from cluster.observe.sources.demo import send_request
from cluster.observe.sources.http_keys import HttpKeyStore
from cluster.observe.view.key_operation import KeyOperation, pending_operation
from cluster.observe.view.model import ClusterView, NodeView
from cluster.runtime import clock
from cluster.values.fault_actions import FaultAction
from cluster.values.key_requests import KeyRequest
from cluster.values.members import NodeId
from tests.cluster.experiments.compare.random_histories import random_steps

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.long]

FULL_COPY_S = 3
RECOVERY_S = 8


def view_of(demo: Demo) -> ClusterView:
    addresses = demo.http_addresses_by_node().items()
    return ClusterView(nodes={name: NodeView(name, window=at) for name, at in addresses})


async def read(demo: Demo, node: NodeId) -> KeyOperation:
    request = pending_operation(KeyRequest("get", "cart", node=node), 0)
    return await HttpKeyStore(timeout_s=3).perform(request, view_of(demo))


@pytest.mark.parametrize("design", COMPARED_DESIGNS)
@pytest.mark.parametrize("number", [1, 2, 3, 4, 5])
async def test_real_nodes_agree_with_the_replay(number: int, design: ArchitectureName) -> None:
    options = DemoOptions(architecture=design, rooms=0, answers_per_s=1).for_dashboard(None)
    demo = Demo(options, lambda _fact: None)
    writes: list[tuple[KeyOperation, tuple[str, ...]]] = []
    try:
        await demo.start()
        assert await demo.lab.wait_until_serving()
        await asyncio.sleep(FULL_COPY_S)
        master = await demo.lab.find_master() or NodeId("n1")
        for action, pause_s in random_steps(number, is_clear=True):
            if isinstance(action, FaultAction):
                await demo.apply_fault(action)
            else:
                seen = (await read(demo, action.node)).values
                operation = pending_operation(action, clock.now())
                writes.append((await send_request(demo, operation, view_of(demo)), seen))
            await asyncio.sleep(pause_s)  # The times are a part of the history.
        rerun = Rerun(demo.history, design, master, clock.now())
        await demo.apply_fault(FaultAction("undo"))
        await asyncio.sleep(RECOVERY_S)
        assert await demo.lab.wait_until_serving()
        final = await read(demo, NodeId("n3"))
    finally:
        await demo.stop()

    assert final.outcome in ("ok", "absent")
    replaced = {value for write, seen in writes if write.outcome == "ok" for value in seen}
    fates = [
        {"failed": "refused", "unknown": "unknown"}.get(write.outcome)
        or ("kept" if write.value in {*final.values, *replaced} else "lost")
        for write, _ in writes
    ]
    print(design, master, [fault.text for fault in rerun.history.faults], fates)
    assert [write.fate for write in simulate_rerun(rerun).writes] == fates
