"""Tests the audit that the demo's dashboard starts after a recovery."""

from __future__ import annotations

import asyncio

from cluster.lab.demo import Demo, DemoOptions
from cluster.runtime.tasks import cancel_and_wait
from cluster.values.fault_actions import parse_fault
from tests.tui.screens.overview.simulated import SimulatedCluster
from tui.sources.demo import DemoSource
from tui.sources.live import LiveSource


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
        events.append("fault")

    monkeypatch.setattr(demo, "check_lost_writes", audit)
    monkeypatch.setattr(demo, "apply_fault", apply_fault)
    source = DemoSource(demo, LiveSource())
    auditing = asyncio.create_task(source.audit_after_recoveries(lambda: recovered))
    try:
        await asyncio.wait_for(is_auditing.wait(), 30)
        await source.apply_fault(parse_fault("split n1"))
        assert events == ["audit ended", "fault"]
    finally:
        await cancel_and_wait(auditing)
