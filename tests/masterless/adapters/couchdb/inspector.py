"""Polls a CouchDB cluster on demand, and builds a cluster view from the results as the dashboard
does.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator, Callable
from contextlib import asynccontextmanager
from time import monotonic

from cluster.observe.fold.fold import fold
from cluster.observe.sources.poll_facts import PollDiffer
from cluster.observe.view.model import ClusterView
from masterless.adapters.couchdb.adapter import open_engine
from masterless.cli.text.status_report import build_status
from tests.masterless.adapters.scenario import Observation


class Inspector:
    def __init__(self, address: str, interval_s: float) -> None:
        scheme, _, rest = address.partition("://")
        self.adapter = open_engine(scheme, rest, None)
        self._interval_s = interval_s
        self._differ, self._view = PollDiffer(1), ClusterView()

    async def poll(self) -> Observation:
        poll = await self.adapter.look(500_000)
        self._view = fold(self._view, self._differ.diff(poll))
        steps = [finding.next_step for finding in poll.findings if finding.next_step]
        assert len(steps) <= 1, steps
        return Observation(
            build_status(self._view, poll.at), self._view, poll, self.adapter.failure
        )

    async def until(
        self, condition: Callable[[Observation], object], within_s: float = 30.0
    ) -> Observation:
        """Poll until a condition holds."""
        deadline = monotonic() + within_s
        while not condition(seen := await self.poll()):
            assert monotonic() < deadline, (seen.diagnoses, seen.text, seen.poll.recovery)
            await asyncio.sleep(self._interval_s)
        return seen

    async def settled(self) -> Observation:
        """Poll until no problem is awaiting confirmation, as the `status` command does."""
        return await self.until(lambda seen: not seen.poll.unsettled)

    async def finds(self, *subcodes: str, within_s: float = 30.0) -> Observation:
        """Poll until the adapter reports exactly the problems with these codes, in order. Notices
        about an incomplete cluster setup are ignored.
        """
        return await self.until(
            lambda seen: (
                not seen.poll.unsettled
                and subcodes
                == tuple(
                    f.subcode for f in seen.view.adapter_findings if f.code != "setup-incomplete"
                )
            ),
            within_s,
        )

    async def advises(self, text: str, within_s: float = 30.0) -> Observation:
        """Poll until the adapter's suggested next step contains `text`."""
        return await self.until(lambda seen: text in next_step(seen), within_s)

    async def after_rounds(self, count: int = 4) -> list[Observation]:
        """Poll until the adapter has read the shard replicas `count` more times, and return all
        observations.
        """
        copies, observations = self.adapter.copies, list[Observation]()
        goal = copies.rounds + count
        await self.until(lambda seen: observations.append(seen) or copies.rounds >= goal)
        return observations


def alarms(seen: Observation) -> list[str]:
    """Return the code of each reported problem that makes the `status` command fail."""
    return [finding.subcode for finding in seen.poll.findings if finding.alarm]


def next_step(seen: Observation) -> str:
    return next((finding.next_step for finding in seen.poll.findings if finding.next_step), "")


def stages(seen: Observation, node: str) -> dict[str, str]:
    """Return the state of each recovery stage of a node."""
    recoveries = [each for each in seen.view.observed.recoveries if each.subject == node]
    return {stage.label: stage.state for each in recoveries[-1:] for stage in each.stages}


@asynccontextmanager
async def inspecting(address: str, interval_s: float = 0.02) -> AsyncGenerator[Inspector]:
    inspector = Inspector(address, interval_s)
    try:
        yield inspector
    finally:
        await inspector.adapter.close()
