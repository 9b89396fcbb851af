"""Tests of the arguments, the timing and the exit status of `demo --inject`."""

from __future__ import annotations

import asyncio
from unittest.mock import AsyncMock, Mock

import pytest

import masterless
from cluster.lab.lab_facts import LabError
from cluster.lab.ledger import LostWriteReport
from cluster.lab.options import DemoOptions
from cluster.observe.view.model import ClusterView
from cluster.values.fault_actions import FaultRequest, requested_fault
from masterless.cli.commands.demo_script import parse_script
from tui.dashboard.demo.fault_script import TIMEOUT_S, ScriptTarget


class FakeDemo:
    """A demo that becomes healthy and settles at given times, and that rejects `start`."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch) -> None:
        self.options = DemoOptions()
        self.workload = AsyncMock()
        self.check_lost_writes = AsyncMock(return_value=LostWriteReport(5, (), ()))
        self.healthy_at, self.settled_at = 10, 20
        self.injected: list[tuple[int, str]] = []
        self._began = asyncio.get_running_loop().time()
        module = "tui.dashboard.demo.fault_script"
        monkeypatch.setattr(f"{module}._has_formed", lambda _: self.now >= self.healthy_at)
        monkeypatch.setattr(f"{module}.has_settled", lambda *_: self.now >= self.settled_at)

    @property
    def now(self) -> float:
        return asyncio.get_running_loop().time() - self._began

    async def apply_fault(self, request: FaultRequest) -> str:
        if requested_fault(request).order == "start":
            raise LabError("already running")
        self.injected.append((round(self.now), requested_fault(request).text))
        return "done"

    async def run(self, *faults: str, duration_s: float | None = None) -> int:
        script = parse_script([[fault] for fault in faults], 5, duration_s)
        await script.run_to_end(ScriptTarget(self, ClusterView, self.apply_fault, Mock()))
        return script.exit_status


@pytest.mark.parametrize(
    "arguments", ["1 kill n6", "1 explode n1", "kill n1", "5 heal --for 5", "1 kill n4 --nodes 3"]
)
def test_an_invalid_fault_starts_no_node(arguments: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("masterless.cli.commands.run._run_demo", start := Mock())
    assert masterless.main(["demo", "--inject", *arguments.split()]) == 2
    start.assert_not_called()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("settled_at", "duration_s", "end"), [(20, None, 22), (999, None, 14 + TIMEOUT_S), (999, 5, 15)]
)
async def test_times_count_from_the_first_healthy_moment(
    settled_at: int, duration_s: int | None, end: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    demo = FakeDemo(monkeypatch)
    demo.settled_at = settled_at
    assert await demo.run("4 kill n6", "0 add", duration_s=duration_s) == 0
    assert demo.injected == [(10, "add"), (14, "kill n6")]
    assert demo.now == pytest.approx(end, abs=1)


async def test_a_failed_fault_fails_the_run_at_its_end(monkeypatch: pytest.MonkeyPatch) -> None:
    demo = FakeDemo(monkeypatch)
    assert await demo.run("1 start n1", "2 add") == 1
    assert demo.injected == [(12, "add")]


@pytest.mark.slow
async def test_an_unhealthy_cluster_gets_no_fault(monkeypatch: pytest.MonkeyPatch) -> None:
    demo = FakeDemo(monkeypatch)
    demo.healthy_at = 999
    assert (await demo.run("1 add"), demo.injected) == (1, [])


@pytest.mark.slow
async def test_an_unfinished_audit_leaves_the_run_unverified(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    demo = FakeDemo(monkeypatch)
    demo.check_lost_writes = asyncio.Event().wait
    assert await demo.run("1 add") == 4


@pytest.mark.parametrize(("missing", "status"), [((), 4), (("b",), 1)])
async def test_only_a_missing_write_fails_the_audit(
    missing: tuple[str, ...], status: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    demo = FakeDemo(monkeypatch)
    demo.healthy_at = demo.settled_at = 0
    demo.check_lost_writes = AsyncMock(return_value=LostWriteReport(5, missing, ("a",)))
    assert await demo.run(duration_s=0.1) == status
