"""Plays a script of faults and of the user's requests for one key."""

from __future__ import annotations

from collections.abc import Iterator

from msgspec.structs import replace

from cluster.config import MS, SECOND
from cluster.facts.envelope import Fact
from cluster.facts.observer import CopyObserved
from cluster.sim.interactive.commands import ObserveKey
from cluster.sim.interactive.manual_requests import ManualRequest
from cluster.values.key_requests import has_route, parse_request
from tests.system.truth.runs.scenarios import Scenario
from tests.system.truth.runs.schedules import Schedule
from tests.system.truth.runs.wiretap import WiretappedRun
from tui.explain.caption import explain_moment
from tui.explain.followed import followed_copies
from tui.scene import Scene

KEY = "cat"
"""Its replicas are n1, n3 and n4."""


class RequestRun(WiretappedRun):
    """Plays faults, pauses and requests such as "increment cat 5 via n1"."""

    def __init__(self, *steps: str | int, old_nodes: tuple[str, ...] = (), **options) -> None:
        self._old_nodes = old_nodes
        super().__init__(Schedule(Scenario(steps, partitions=8, operations_per_s=0, **options)))

    def respond_to(self, command):
        response = super().respond_to(command)
        return replace(response, facts=list(map(self._as_reported, response.facts)))

    def _as_reported(self, fact: Fact) -> Fact:
        """Omit the fields that a node of release 0.16 doesn't send."""
        copy = fact.payload
        if (
            not isinstance(copy, CopyObserved)
            or not copy.held
            or copy.subject not in self._old_nodes
        ):
            return fact
        held = replace(copy.held, merged=None, discarded=())
        return replace(fact, payload=replace(copy, held=held))

    def scenes(self, step_us: int = 500 * MS) -> Iterator[Scene]:
        self.send(ObserveKey(KEY))
        for number, step in enumerate((1, *self.schedule.scenario.steps)):
            if isinstance(step, str) and has_route(step):
                self.send(ManualRequest(number, parse_request(step)))
            elif isinstance(step, str):
                self.run(step)
            for _ in range((step if isinstance(step, int) else 1) * SECOND // step_us):
                self.advance(step_us)
                yield self.scene

    def played(self) -> RequestRun:
        for _ in self.scenes(SECOND):
            pass
        return self

    @property
    def cards(self) -> set[tuple[tuple[str, ...], str]]:
        copies = followed_copies(self.scene).nodes.values()
        return {(copy.values, copy.label) for copy in copies if copy.is_replica}

    @property
    def caption(self) -> str:
        text = explain_moment(self.view, self.now, followed_copies(self.scene))
        return " ".join(text.wordings[0])

    @property
    def fates(self) -> list[str]:
        return [write.fate for write in self.view.clients.own_writes]
