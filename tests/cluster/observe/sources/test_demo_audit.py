"""Tests the audit that the demo's dashboard starts after a recovery."""

from __future__ import annotations

import asyncio
from unittest.mock import AsyncMock

import pytest

from cluster.facts.observer import ProcessObserved
from cluster.lab.demo import Demo, DemoOptions
from cluster.observe.sources.demo import DemoSource
from cluster.observe.sources.live import LiveSource
from cluster.runtime.tasks import cancel_and_wait
from cluster.values.fault_actions import parse_fault
from tests.tui.tabs.overview.simulated import SimulatedCluster


@pytest.mark.slow
async def test_a_fault_cancels_the_running_audit_before_it_takes_effect(monkeypatch) -> None:
    recovered = SimulatedCluster(3).run("kill n2", 2, "start n2", 5).view
    demo, is_auditing, events = Demo(DemoOptions(), lambda _fact: None), asyncio.Event(), []

    async def audit(_count):
        is_auditing.set()
        try:
            await asyncio.Event().wait()
        finally:
            events.append("audit ended")

    async def apply_fault(_request):
        await asyncio.sleep(0)  # The request to the nodes.
        events.append("fault")

    monkeypatch.setattr(demo.workload, "check_lost_writes", audit)
    monkeypatch.setattr(demo.lab, "apply_fault", apply_fault)
    monkeypatch.setattr(demo.lab, "is_running", lambda _name: True)
    source = DemoSource(demo, LiveSource())
    auditing = asyncio.create_task(source.audit_after_recoveries(lambda: recovered))
    try:
        await asyncio.wait_for(is_auditing.wait(), 30)
        await source.apply_fault(parse_fault("split n1"))
        assert events == ["audit ended", "fault"]
    finally:
        await cancel_and_wait(auditing)


@pytest.mark.parametrize("event", ["nothing", "new fault", "crash", "remaining split"])
async def test_audit_after_a_repair_runs_only_if_no_fault_hides_writes(event, monkeypatch) -> None:
    demo, is_serving = Demo(DemoOptions(), lambda _fact: None), asyncio.Event()
    monkeypatch.setattr(demo.workload, "check_lost_writes", audit := AsyncMock())
    monkeypatch.setattr(demo.lab, "apply_fault", AsyncMock())
    monkeypatch.setattr(demo.lab, "wait_until_serving", is_serving.wait)
    monkeypatch.setattr(demo.lab, "wait_for_hint_delivery", AsyncMock())
    await demo.apply_fault(parse_fault("start n4"))
    if event == "new fault":
        await demo.apply_fault(parse_fault("kill n2"))
    elif event == "crash":
        demo._facts.emit(ProcessObserved(subject="n2", state="gone", pid=1, http_address=""))
    elif event == "remaining split":
        monkeypatch.setattr(demo, "node_names", lambda: ("n1", "n2"))
        monkeypatch.setattr(demo.lab.links, "unreachable_peers", lambda name: {"n1", "n2"} - {name})
    is_serving.set()
    await asyncio.wait([demo._audit_task])
    assert audit.called == (event == "nothing")
