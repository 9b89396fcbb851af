"""Programs that pass faults as strings, or that implement `inject`, still work."""

from __future__ import annotations

import asyncio
from io import BytesIO

import msgspec
import pytest

from cluster.sim.interactive.commands import Setup, SimResponse
from tests.compat.names import old
from tui.view.model import ClusterView

pytestmark = pytest.mark.filterwarnings("ignore::DeprecationWarning")
SETUP = Setup(seed=1, nodes=3, rooms=0)


def test_manual_fault_keeps_its_fields_and_toggles() -> None:
    manual_fault = old("cluster.sim.watch:ManualFault")
    session = old("cluster.sim.watch:WatchSession")(SETUP)
    slow = manual_fault(verb="slow", subject="n1,200")
    assert (slow.verb, slow.subject) == ("slow", "n1,200")
    for fault in (slow, manual_fault("pause", "n2"), manual_fault("pause", "n2")):
        assert not session.answer(fault).refused
    assert session.answer(manual_fault("lose", "half")).refused
    assert [episode.kind for episode in session.watched.faults.active_episodes()] == ["delay"]


async def test_queue_calls_the_inject_method_of_a_program() -> None:
    class Injector:
        async def inject(self, order: str, *nodes: str) -> str:
            return " ".join((order, *nodes))

    results = asyncio.Queue[str]()
    queue = old("tui.actions:FaultQueue")(len, results.put_nowait)
    queue.injector = Injector()
    queue.do("slow", ClusterView(), "n1", amount=200)
    queue.do(action="add", view=ClusterView(), selected="n1")
    async with asyncio.timeout(10):
        assert [await results.get(), await results.get()] == ["slow n1 200", "add"]


def test_old_worker_reads_the_old_encoding() -> None:
    bodies = map(msgspec.msgpack.encode, (SETUP, {"type": "act", "verb": "kill", "subject": "n9"}))
    requests, responses = b"".join(len(body).to_bytes(4) + body for body in bodies), BytesIO()
    old("cluster.sim.watch.worker:serve")(BytesIO(requests), responses)
    output = responses.getvalue()
    second = output[4 + int.from_bytes(output[:4]) + 4 :]
    assert msgspec.msgpack.decode(second, type=SimResponse).rejection == "unknown-node"
