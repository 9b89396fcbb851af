"""Watches a running cluster of an external system, for tests with real servers."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator, Callable
from contextlib import asynccontextmanager
from time import monotonic, time_ns

from cluster.analysis.incidents.model import Incident
from cluster.facts.envelope import Fact
from cluster.observe.fold.fold import fold
from cluster.observe.health.verdict import verdict
from cluster.observe.sources.polled import ExternalClusterSource
from cluster.observe.state.nodes.agreement import member_agreement
from cluster.observe.view.model import ClusterView
from cluster.values.members import MemberState, NodeId
from masterless.cli.text.status_report import build_status


def now() -> int:
    """Return the wall-clock time in microseconds."""
    return time_ns() // 1_000


class Watcher:
    """A test helper that polls a real cluster and builds the dashboard's view of that cluster."""

    def __init__(self, source: ExternalClusterSource) -> None:
        self.source = source
        self.view = ClusterView()
        self.facts: list[Fact] = []

    def take(self) -> ClusterView:
        """Apply all events (facts) received so far to the cluster view."""
        facts = self.source.drain()
        self.facts += facts
        self.view = fold(self.view, facts)
        return self.view

    async def until(self, what: str, condition: Callable[[], bool], within_s: float = 60.0) -> None:
        """Poll until a condition holds."""
        deadline = monotonic() + within_s
        while True:
            self.take()
            if condition():
                return
            assert monotonic() < deadline, f"not seen: {what}; {verdict(self.view, now()).text}"
            await asyncio.sleep(0.02)

    def reports(self, diagnosis: str, *nodes: str) -> bool:
        """Return whether the adapter reports a problem on `nodes` whose code starts with
        `diagnosis`.
        """
        return any(
            f"{finding.code}/{finding.subcode}".startswith(diagnosis)
            and {*nodes} <= {*finding.nodes}
            for finding in self.view.adapter_findings
        )

    def is_healthy(self, size: int) -> bool:
        """Return whether the expected number of nodes (`size`) respond and agree on membership, and
        no alarm is raised.
        """
        result = build_status(self.view, now())
        return (
            len(member_agreement(self.view, now()).observers) == size
            and result.agree
            and result.fine
        )

    def agreed(self, name: str) -> MemberState | None:
        """Return the state of a node according to its peers, or None if they disagree."""
        subject = member_agreement(self.view, now()).subjects.get(NodeId(name))
        held = subject.majority if subject is not None and subject.is_unanimous else None
        return held.state if held is not None else None

    def record(self, name: str) -> Incident:
        """Return the latest incident of a node."""
        return [i for i in self.view.incidents if i.subject == name][-1]


@asynccontextmanager
async def watching(address: str) -> AsyncGenerator[Watcher]:
    source = ExternalClusterSource(address)
    source.start()
    try:
        yield Watcher(source)
    finally:
        await source.close()
