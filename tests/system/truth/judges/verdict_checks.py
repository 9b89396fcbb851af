"""Compares the verdict that is drawn in 80 columns with the injected faults and with real requests.

The checks read the text as a user would. They take the facts from the simulator, and never from the
dashboard's assessment.
"""

from __future__ import annotations

import re
from collections.abc import Collection
from typing import Final

from cluster.values.members import NodeId
from tests.system.truth.judges.checks import Faults
from tests.system.truth.outputs import banner_of
from tests.system.truth.runs.scenario_run import Observation, ScenarioRun

_SERVED: Final = "Clients can read and write"
_WRITES_SUCCEED: Final = re.compile(
    rf"{_SERVED}|HEALTHY|Writes succeed|sides accept writes|masters accept writes"
)
_ALL_FAIL: Final = re.compile(r"All (?:reads and writes|requests|writes) fail")
_FAILURE: Final = re.compile(
    r"fail|reject|cannot confirm|cannot be read|no reachable replica|[Nn]o master"
)
_EFFECT: Final = re.compile(rf"{_WRITES_SUCCEED.pattern}|{_FAILURE.pattern}|time out|miss|commit")
_REQUESTS_FAIL: Final = re.compile(r"(?:[Rr]equests|writes|reads) (?:through [^.]* )?fail")
_GREEN_TOTAL: Final = re.compile(r"✓ [^│─✓]*(?:writes?|served|read back|recovered|idle)\b")
_SUCCESS_RATE: Final = re.compile(
    r"[\d.]+% (?:served|of [a-z ]+ (?:succeed|fail)|in the last)"
    r"|\d+ of (?:the last )?\d+ (?:recent|writes succ)"
)
_NODE_LIST: Final = r"((?:n\d+,? ?(?:and )?)+)"
_BLAME: Final = re.compile(
    rf"{_NODE_LIST}(?:(?:ha(?:s|ve)|cannot reach) [^.]*and )?(?:rejects?|cannot confirm) "
    rf"|[Rr]equests (?:fail )?(?:through|on) {_NODE_LIST}"
)
_COUNTED_BLAME: Final = re.compile(
    r"(\d+) nodes (?:reject|cannot confirm)|[Rr]equests (?:fail )?(?:through|on) (\d+) nodes"
)
_DATA_BADGES: Final = ("DATA LOSS", "DATA AT RISK")
_CAUSES: Final = {
    "kill": "{0} (?:is dead|was killed|is down|was removed)|{0}, the only master, is dead",
    "stop": "{0}(?:, the only master,)? (?:is|was) stopped",
    "pause": "{0}(?:, the only master,)? (?:is|was) paused",
    "wipe": "{0}(?:, the only master,)? was wiped",
    "cut": "[Ll]ink.*{0}.* is cut|{0} cannot send to",
    "isolate": "cannot reach|{0} is cut off|split",
    "partition": "cannot reach|cut off|split",
    "loss": "[Pp]ackets",
    "full disk": r"{0} cannot store writes \(its disk is full|{0} has a full disk",
    "slow disk": "disk of {0} is slow",
    "delay": "{0} is slow|packets of {0}",
    "clock": "{0}'s clock is off",
}
"""The words that name each kind of fault, as patterns for the fault's node."""


def _names(text: str) -> set[str]:
    return set(re.findall(r"\bn\d+\b", text))


def can_time_out(run: ScenarioRun, side: Collection[NodeId]) -> bool:
    """Return whether the simulator has a fault that can delay or drop the requests within a side."""
    if run.has_unreliable_packets():
        return True
    if any(run.world.network.is_cut(one, other) for one in side for other in side):
        return True
    # The master of `primary` serves one request at a time, so an absent worker delays all of them.
    rings = (run.truths[-1].running[name].ring for name in side)
    return run.scenario.architecture == "primary" and any(
        not set(side).issuperset(ring.members) for ring in rings
    )


def cause(run: ScenarioRun, seen: Observation) -> Faults:
    """Check that a single fault is named as what it is, before its effect on clients."""
    faults = run.active_faults()
    if len({(fault.kind, fault.kind == "loss" or fault.subject) for fault in faults}) != 1:
        return
    if run.has_had_other_faults() or any(badge in seen.verdict for badge in _DATA_BADGES):
        return
    fault = faults[0]
    named = re.search(_CAUSES[fault.kind].format(fault.subject), seen.verdict)
    if named is None:
        yield f"the verdict doesn't name the {fault.kind} of {fault.subject}: {seen.verdict}"
    elif fault.kind == "slow disk":
        if "HEALTHY" in seen.verdict or "missing" in seen.verdict:
            yield f"a slow disk only delays commits, but the verdict is: {seen.verdict}"
    elif fault.kind == "clock":
        if "HEALTHY" not in seen.verdict:
            yield f"a wrong clock fails no request, but the verdict is: {seen.verdict}"
    elif not _EFFECT.search(seen.verdict, named.end()):
        yield f"no effect on clients follows the cause: {seen.verdict}"


def mistaken_cause(run: ScenarioRun, seen: Observation) -> Faults:
    called_dead = re.findall(rf"{_NODE_LIST}(?:is|are) (?:dead|down|still down)\b", seen.verdict)
    for fault in run.active_faults():
        if fault.kind == "pause" and run.world.host(fault.subject).node is None:
            continue
        if fault.kind in ("stop", "pause", "wipe") and fault.subject in _names(
            " ".join(called_dead)
        ):
            yield f"the {fault.kind} of {fault.subject} reads like a kill: {seen.verdict}"


def totals(_run: ScenarioRun, seen: Observation) -> Faults:
    """Check that no screen has two success rates, or a green total while requests fail."""
    for screen in "\n".join(seen.overview.lines()), seen.recovery_tab:
        if len(rates := _SUCCESS_RATE.findall(screen)) > 1:
            yield f"one screen has several success rates: {rates}"
        if _REQUESTS_FAIL.search(seen.verdict) and (total := _GREEN_TOTAL.search(screen)):
            yield f"{total[0]} contradicts the verdict: {seen.verdict}"


def effect(run: ScenarioRun, seen: Observation) -> Faults:
    text = seen.verdict
    for side, requests in run.requests.items():
        if requests.written != run.partitions and _WRITES_SUCCEED.search(text):
            yield f"writes through {requests.node} fail, but the verdict says: {text}"
        if requests.read != run.partitions and (_SERVED in text or "HEALTHY" in text):
            yield f"reads through {requests.node} fail, but the verdict says: {text}"
        if requests.written and _ALL_FAIL.search(text):
            yield f"a write through {requests.node} succeeds, but the verdict says: {text}"
        # A warning of timeouts isn't enough for a certain failure. A loss of data matters more.
        is_certain = not requests.written and not run.has_unreliable_packets()
        if is_certain and not _FAILURE.search(text) and not any(b in text for b in _DATA_BADGES):
            yield f"the verdict omits that every write through {requests.node} fails: {text}"
        blamed = _names(" ".join(map("".join, _BLAME.findall(text))))
        working = {requests.node} if can_time_out(run, side) else side
        if requests.written and blamed & working:
            yield f"{sorted(blamed & working)} accept writes, but the verdict says: {text}"
        if not requests.written and "Only" in text and blamed and requests.node not in blamed:
            yield f"{requests.node} rejects writes too, but the verdict says: {text}"
    if "time out" in text and not any(can_time_out(run, side) for side in run.requests):
        yield f"nothing delays a request, but the verdict says: {text}"


def rejecting_sides(run: ScenarioRun, seen: Observation) -> Faults:
    """Check that the banner names or counts the nodes of every side on which all requests fail."""
    sides = [side for side, sent in run.requests.items() if not sent.written and not sent.read]
    if not sides or len(sides) == len(run.requests) or run.has_unreliable_packets():
        return
    if any(badge in seen.verdict for badge in _DATA_BADGES):
        return  # A loss of data matters more.
    rejecting = frozenset().union(*sides)
    text = banner_of(seen.overview).text
    named = _names(" ".join(map("".join, _BLAME.findall(text))))
    counts = [int("".join(groups)) for groups in _COUNTED_BLAME.findall(text)]
    is_implied = re.search("on every side|except through", text)
    if not (rejecting <= named or len(rejecting) in counts or is_implied):
        yield f"every request through {sorted(rejecting)} fails, but the banner says: {text}"
