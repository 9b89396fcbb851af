"""Runs histories, and turns a failure into a short report."""

from __future__ import annotations

from typing import NamedTuple

from tests.search.history import Finding, History
from tests.search.majority.history import MajorityHistory
from tests.search.masterless.history import MasterlessHistory
from tests.search.nemesis import Plan
from tests.search.trace import Trace

ARCHITECTURES = {"majority": MajorityHistory, "masterless": MasterlessHistory}
SHRINK_RUNS_MAX = 80
STEPS_SHOWN = 25


class Search(NamedTuple):
    """The histories of one architecture."""

    architecture: str
    ignored: frozenset[str] = frozenset()
    """The rules that don't end a history."""

    def create(self, plan: Plan) -> History:
        return ARCHITECTURES[self.architecture](plan, self.ignored)

    def run(self, plan: Plan) -> Finding | None:
        return self.create(plan).run()

    def shrink(self, plan: Plan) -> Plan:
        """Return a plan with fewer faults and the same kind of finding.

        It omits ever smaller groups of faults, as in delta debugging (Zeller and Hildebrandt 2002).
        """
        history = self.create(plan)
        kind = history.run().kind
        labels, runs = history.nemesis.labels, 0
        size = len(labels)
        while size and runs < SHRINK_RUNS_MAX:
            start = 0
            while start < len(labels) and runs < SHRINK_RUNS_MAX:
                runs += 1
                history = self.create(Plan(plan.seed, (*labels[:start], *labels[start + size :])))
                finding = history.run()
                if finding is not None and finding.kind == kind:
                    labels = history.nemesis.labels
                    plan = Plan(plan.seed, tuple(labels))
                else:
                    start += size
            size //= 2
        return plan

    def replay(self, plan: Plan, steps_max: int | None = None) -> tuple[Finding | None, str]:
        """Run a history, and return its finding and its trace."""
        history = self.create(plan)
        trace = Trace(history)
        return history.run(), trace.format(steps_max)

    def report(self, plan: Plan) -> str:
        """Return the faults and the last steps of a shrunk failure, and the command that replays it."""
        plan = self.shrink(plan)
        finding, trace = self.replay(plan, STEPS_SHOWN)
        command = f"python -m tests.search {self.architecture} --replay {plan}"
        if self.ignored:
            command += f" --ignore {' '.join(sorted(self.ignored))}"
        return f"{trace}\n{finding.kind}: {finding.message}\nTo see every step, run: {command}"
