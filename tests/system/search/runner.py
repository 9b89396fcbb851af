"""Runs histories, and turns a failure into a short report."""

from __future__ import annotations

from functools import partial
from typing import NamedTuple

from cluster.sim.cluster import NotReachedError
from tests.system.search.failover.history import create_failover_history
from tests.system.search.history import Finding, History
from tests.system.search.majority.history import MajorityHistory
from tests.system.search.masterless.disk_faults import DiskOperator
from tests.system.search.masterless.drains import DrainOperator
from tests.system.search.masterless.history import MasterlessHistory
from tests.system.search.nemesis import Plan
from tests.system.search.rooms.history import RoomHistory
from tests.system.search.steps import Step
from tests.system.search.trace import Trace

ARCHITECTURES = {
    "failover": create_failover_history,
    "majority": MajorityHistory,
    "masterless": MasterlessHistory,
    "rooms": RoomHistory,
}
FOCUSES = {
    "disks": partial(MasterlessHistory, operator=DiskOperator),
    "drains": partial(MasterlessHistory, operator=DrainOperator),
}
"""The searches of `masterless` that concentrate on some faults."""
SUBJECTS = ARCHITECTURES | FOCUSES
SHRINK_STEPS_MAX = 100_000
"""Number of steps that each phase of shrinking may use, which takes about ten CPU seconds."""
STEPS_SHOWN = 25


class Search(NamedTuple):
    """The histories of one architecture."""

    architecture: str
    ignored: frozenset[str] = frozenset()
    """The rules that don't end a history."""

    def create(self, plan: Plan) -> History:
        return SUBJECTS[self.architecture](plan, self.ignored)

    def run(self, plan: Plan) -> Finding | None:
        return self.create(plan).run()

    def shrink(self, plan: Plan) -> Plan:
        """Return a plan with fewer faults and the same kind of finding."""
        return _Shrinker(self, plan).run()

    def replay(self, plan: Plan, steps_max: int | None = None) -> tuple[Finding | None, str]:
        """Run a history, and return its finding and its trace."""
        history = self.create(plan)
        trace = Trace(history)
        return history.run(), trace.format(steps_max)

    def report(self, plan: Plan) -> str:
        """Return the faults and the last steps of a shrunk failure, and the command that replays it."""
        plan = self.shrink(plan)
        finding, trace = self.replay(plan, STEPS_SHOWN)
        command = f"python -m tests.system.search {self.architecture} --replay {plan}"
        if self.ignored:
            command += f" --ignore {' '.join(sorted(self.ignored))}"
        return f"{trace}\n{finding.kind}: {finding.message}\nTo see every step, run: {command}"


class _Shrinker:
    """Searches for a history with fewer faults.

    Without an early fault, the later steps happen at other times, so most failures vanish. The first
    phase therefore tries variants of the seed, and ends each one when it has as many faults as the
    best. The second phase omits ever smaller groups of faults (Zeller and Hildebrandt 2002).
    """

    def __init__(self, search: Search, plan: Plan) -> None:
        self._search = search
        history = search.create(plan)
        self._kind = history.run().kind
        self._best, self._labels = plan, history.nemesis.labels
        self._steps = 0

    def run(self) -> Plan:
        variant = 0
        while self._steps < SHRINK_STEPS_MAX and len(self._labels) > 1:
            variant += 1
            self._try(Plan(self._best.seed, variant=variant))
        self._steps, size = 0, len(self._labels)
        while size:
            start = 0
            while start < len(self._labels) and self._steps < SHRINK_STEPS_MAX:
                rest = (*self._labels[:start], *self._labels[start + size :])
                if not self._try(self._best._replace(only=rest)):
                    start += size
            size //= 2
        return self._best

    def _try(self, plan: Plan) -> bool:
        """Run a plan, and keep it if it has the same kind of finding with fewer faults."""
        history = self._search.create(plan)
        labels = history.nemesis.labels

        def give_up_without_gain(_step: Step) -> None:
            if len(labels) >= len(self._labels):
                raise NotReachedError("the history has too many faults")

        history.world.step_watchers.append(give_up_without_gain)
        finding = history.run()
        self._steps += history.world.handled
        if finding is None or finding.kind != self._kind or len(labels) >= len(self._labels):
            return False
        self._best, self._labels = plan, labels
        return True
