"""Runs the faults of `demo --inject` on the demo's real nodes, with or without a dashboard.

All times count from the first moment at which the cluster is healthy. Faults run in order, so a
slow command such as `leave` delays the next one. A failed fault doesn't stop the later ones.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Collection, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final, NamedTuple

from cluster.analysis.incidents.model import StageName
from cluster.config import PROFILES, SECOND
from cluster.lab.lab_facts import LabError
from cluster.observe.health.findings import cluster_state
from cluster.observe.health.verdict import verdict
from cluster.observe.sources.master_alias import MasterAlias
from cluster.observe.state.assessment import assess
from cluster.observe.state.incident_accounts import incident_accounts, unresolved_incidents
from cluster.observe.view.episodes.model import EpisodeId
from cluster.observe.view.model import ClusterView
from cluster.runtime import clock
from cluster.util.errors import ExitStatus
from cluster.util.grammar import counted
from cluster.values.fault_actions import FaultRequest, InvalidFaultError, requested_fault
from tui.explain.forecast import upcoming_events
from tui.scene import Scene

if TYPE_CHECKING:
    from cluster.lab.demo import Demo

TIMEOUT_S: Final = 60
"""The limit of each wait: for a healthy cluster, for the last fault to settle, and for the audit."""
POLL_S: Final = 0.1
QUIET_PROBE_PERIODS: Final = 8
"""Duration for which a cluster must stay settled, because a fault takes time to be detected."""


class ScriptedFault(NamedTuple):
    at_s: float
    request: FaultRequest


class ScriptTarget(NamedTuple):
    """A demo, and the dashboard or the text output that shows it."""

    demo: Demo
    view: Callable[[], ClusterView]
    apply_fault: Callable[[FaultRequest], Awaitable[str]]
    show_notice: Callable[[str], None]
    on_begin: Callable[[], None] = lambda: None
    """Called when the script's times begin to count."""
    on_end: Callable[[], None] = lambda: None
    """Called before the audit."""


@dataclass
class DemoScript:
    """The faults of one run, and its result."""

    faults: Sequence[ScriptedFault]
    duration_s: float | None = None
    """The length of the run, or None to end it when the last fault has settled."""
    errors: list[str] = field(default_factory=list)
    """The reasons for which the run has failed."""
    doubts: list[str] = field(default_factory=list)
    """The reasons for which it is unknown whether writes were lost."""
    audit_text: str = ""
    """The result of the final audit, if it has finished."""
    final_view: ClusterView | None = None
    """The cluster as `run_to_end` last saw it."""
    unobserved_stages: Collection[tuple[EpisodeId, StageName]] = ()
    """The stages that a tour has printed as not observed."""
    _began_s: float = 0.0
    _master: MasterAlias = field(default_factory=MasterAlias)

    @property
    def exit_status(self) -> ExitStatus:
        if self.errors:
            return 1
        return 4 if self.doubts else 0

    async def run_until_cancelled(self, target: ScriptTarget) -> None:
        """Inject the faults, and leave the cluster to the user. Its latest audit then counts."""
        try:
            await self._try_inject_faults(target)
            await asyncio.Event().wait()
        finally:
            if count := assess(target.view(), clock.now()).lost_writes:
                self.errors.append(f"the latest audit did not find {counted(count, 'write')}")

    async def run_to_end(self, target: ScriptTarget) -> None:
        """Inject the faults, wait for the end of the run, and read back every acknowledged write."""
        try:
            if await self._try_inject_faults(target):
                await self._wait_for_end(target)
                target.on_end()
                await self._audit(target)
        except asyncio.CancelledError:
            self.doubts.append("the run was stopped before its audit had finished")
            raise
        finally:
            self.final_view = target.view()

    async def _try_inject_faults(self, target: ScriptTarget) -> bool:
        """Inject each fault at its time. Return False if the cluster never became healthy."""
        if not await holds_in_time(lambda: _has_formed(target)):
            reason = f"the workload was not running on a healthy cluster within {TIMEOUT_S} s"
            state = verdict(target.view(), clock.now()).full_text
            self._fail(target, f"no fault was injected, because {reason}. {state}")
            return False
        await self._prepare(target)
        self._began_s = asyncio.get_running_loop().time()
        target.on_begin()
        await self._inject_faults(target)
        return True

    async def _prepare(self, target: ScriptTarget) -> None:
        """Wait for anything that the first fault needs besides a healthy cluster."""

    async def _inject_faults(self, target: ScriptTarget) -> None:
        for at_s, request in self.faults:
            await self._sleep_until(at_s)
            await self._inject(
                target, request, f"--inject {at_s:g} {requested_fault(request).text}"
            )

    async def _inject(self, target: ScriptTarget, request: FaultRequest, label: str) -> None:
        try:
            resolved = self._master.resolve(request, target.view(), clock.now())
            target.show_notice(f"{label}: {await target.apply_fault(resolved)}")
        except (LabError, InvalidFaultError) as error:
            self._fail(target, f"{label} failed: {error}")

    async def _wait_for_end(self, target: ScriptTarget) -> None:
        if self.duration_s is not None:
            await self._sleep_until(self.duration_s)
        else:
            period_us = PROFILES[target.demo.options.profile].membership.probe_period_us
            quiet_s = QUIET_PROBE_PERIODS * period_us / SECOND
            if not await holds_in_time(lambda: has_settled(target.view(), clock.now()), quiet_s):
                target.show_notice(f"The cluster has not settled within {TIMEOUT_S} s.")

    async def _audit(self, target: ScriptTarget) -> None:
        target.show_notice(f"Reading back each key's latest write, for up to {TIMEOUT_S} s.")
        try:
            async with asyncio.timeout(TIMEOUT_S):
                await target.demo.workload.pause()
                audit = await target.demo.check_lost_writes()
        except TimeoutError:
            self._note_unread_writes(target, f"the audit did not finish within {TIMEOUT_S} s")
            return
        self.audit_text = str(audit)
        if not audit.unreadable_keys:
            return
        problem = "the audit could not read back every acknowledged write"
        if unresolved_incidents(target.view(), clock.now()):
            self.doubts.append(
                f"{problem}. The cluster had not recovered, so the writes might only be out of reach."
            )
        elif audit.missing:
            self.errors.append(problem)
        else:
            self._note_unread_writes(target, problem)

    def _note_unread_writes(self, target: ScriptTarget, problem: str) -> None:
        """Record that reads failed. They also fail in a lost partition, which the nodes report."""
        if assess(target.view(), clock.now()).lost_partitions:
            self.errors.append(f"{problem}, and the nodes report lost partitions")
        else:
            self.doubts.append(f"{problem}, so it is unknown whether writes were lost")

    async def _sleep_until(self, at_s: float) -> None:
        await asyncio.sleep(self._began_s + at_s - asyncio.get_running_loop().time())

    def _fail(self, target: ScriptTarget, message: str) -> None:
        self.errors.append(message)
        target.show_notice(message)


def has_settled(view: ClusterView, now: int) -> bool:
    """Return whether the cluster has done all that it can without another action of the user."""
    if view.is_stopped:
        return True
    if not all(each.ended or each.awaits_operator for each in incident_accounts(view, now)):
        return False
    has_countdown = any(each.left >= 0 for each in upcoming_events(Scene(view, now)))
    return not has_countdown and cluster_state(view, now) not in ("STARTING", "RECOVERING")


def _has_formed(target: ScriptTarget) -> bool:
    view = target.view()
    has_workload = view.load is not None  # It starts when every node serves clients.
    return has_workload and cluster_state(view, clock.now()) == "HEALTHY"


async def holds_in_time(condition: Callable[[], bool], for_s: float = 0.0) -> bool:
    """Wait until a condition has held for `for_s` seconds. Return False after `TIMEOUT_S`."""
    now = asyncio.get_running_loop().time
    began = since = now()
    while now() - began < TIMEOUT_S:
        if not condition():
            since = now()
        elif now() - since >= for_s:
            return True
        await asyncio.sleep(POLL_S)
    return False
