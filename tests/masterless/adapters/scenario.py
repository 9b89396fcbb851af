"""Scenarios that the behaviour tests and the wording tests of an adapter share.

A scenario changes the replies of a recorded cluster and polls it. Each call of `look` adds one
`Observation`. A scenario runs once per process, however many tests read its observations.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from contextlib import AsyncExitStack
from dataclasses import dataclass, field
from itertools import takewhile
from typing import Any, NamedTuple

import pytest
from msgspec.structs import replace

from cluster.observe.polling.base import PollingAdapter
from cluster.observe.polling.errors import PollError
from cluster.observe.polling.poll import Poll
from cluster.observe.view.model import ClusterView
from cluster.observe.wording.finding_text import describe_finding
from cluster.values.observer.findings import Finding
from masterless.cli.text.status_report import Status
from tui.scene import Scene
from tui.tabs.overview import screen as home


def reschedule(
    patch: pytest.MonkeyPatch, adapter: type[PollingAdapter[Any]], **fields: float
) -> None:
    """Override the polling intervals and timeouts of the adapters that are created afterwards."""
    patch.setattr(adapter, "schedule", replace(adapter.schedule, **fields))


def diagnoses_of(view: ClusterView) -> list[str]:
    """Return a `CODE/SUBCODE` string for each problem that the adapter reports."""
    return [f"{finding.code}/{finding.subcode}" for finding in view.adapter_findings]


class Observation(NamedTuple):
    """The cluster state and the health report that result from a series of polls."""

    status: Status
    view: ClusterView
    poll: Poll
    """The last poll."""
    failure: PollError | None
    """The adapter's error, if it could poll no node."""

    @property
    def finding(self) -> Finding:
        """The most severe problem that the adapter reports."""
        return self.view.adapter_findings[0]

    @property
    def diagnoses(self) -> list[str]:
        return diagnoses_of(self.view)

    @property
    def codes(self) -> list[str]:
        """The reason codes of `status --json`."""
        return [reason.word for reason in self.status.reasons]

    @property
    def text(self) -> str:
        """The text of the health summary and of all reported problems. Tests search it for names,
        numbers and commands.
        """
        return "\n".join((self.status.verdict, *(reason.text for reason in self.status.reasons)))

    @property
    def scene(self) -> Scene:
        return Scene(self.view, self.poll.at)

    def home(self, width: int = 80) -> list[str]:
        """Return the lines of the home screen. The line at index 1 is the health summary."""
        return home.paint(self.scene, width, 24 if width <= 80 else 36).lines()

    def diagnosis(self, width: int = 80) -> str:
        """Return the health summary and the text of the Diagnosis panel, with its wrapped lines
        joined.
        """
        lines = self.home(width)
        top = next(y for y, line in enumerate(lines) if "╭ Diagnosis" in line)
        left = lines[top].index("╭ Diagnosis")
        rows = takewhile(lambda line: line[left] == "│", lines[top + 1 :])
        return " ".join([lines[1], *(line[left:].strip("│ ") for line in rows)])

    def expect(self, diagnosis: str, nodes: str, *data: str, must_start: str = "") -> None:
        """Assert that the most severe problem has the given code and nodes, and that its message
        contains each string in `data`.
        """
        actual = self.diagnoses[0], " ".join(self.finding.nodes), " ".join(self.finding.must_start)
        assert actual == (diagnosis, nodes, must_start), actual
        assert self.codes[:1] == ([self.finding.code] if self.finding.alarm else []), self.codes
        assert bool(self.status.reasons) == self.finding.alarm
        message = describe_finding(self.finding)
        assert all(datum in message for datum in data), message


@dataclass
class Session:
    """The context of one scenario run, which holds its mock servers and monkeypatches."""

    patch: pytest.MonkeyPatch
    cleanup: AsyncExitStack
    observations: list[Observation] = field(default_factory=list[Observation])


Steps = Callable[..., Awaitable[None]]


class Scenario:
    """A test scenario: a function that takes a `Session`, and the additional arguments to call it
    with for each named variant.
    """

    def __init__(self, steps: Steps, variants: dict[str, tuple[object, ...]]) -> None:
        self._steps = steps
        self.variants = variants or {"": ()}
        self._cache: dict[str, list[Observation]] = {}

    async def run(self, variant: str = "") -> Sequence[Observation]:
        """Run a variant of the scenario, and return the cluster states that it recorded, in order."""
        if variant not in self._cache:
            with pytest.MonkeyPatch.context() as patch:
                async with AsyncExitStack() as cleanup:
                    session = Session(patch, cleanup)
                    await self._steps(session, *self.variants[variant])
            self._cache[variant] = session.observations
        return self._cache[variant]

    async def last(self, variant: str = "") -> Observation:
        """Run a variant of the scenario, and return the final cluster state."""
        return (await self.run(variant))[-1]


def scenario(**variants: tuple[object, ...]) -> Callable[[Steps], Scenario]:
    """Declare a scenario. Each keyword names a variant and gives its arguments."""
    return lambda steps: Scenario(steps, variants)
