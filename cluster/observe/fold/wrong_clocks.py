"""Corrects the timestamps that a node with an injected clock offset gives its writes.

The observer pairs versions with writes, incidents and each other by `written_at`. The fold therefore
corrects each record once, before any other code sees it, and remembers the node's own timestamp in a
`WrongStamp`. A version doesn't contain the offset, so that is inferred from the periods of the faults.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import Final

from msgspec.structs import replace

from cluster.config import MS, SECOND
from cluster.facts.node import FaultHealed, FaultInjected
from cluster.observe.view.followed_key import ClockPeriod, WrongClocks, WrongStamp
from cluster.values.members import NOBODY
from cluster.values.replicas import ReplicaJson, SiblingJson

PERIODS_MAX: Final = 32
STAMPS_MAX: Final = 256
_REPORT_US: Final = SECOND
"""Time by which a node's offset can begin before the launcher reports it."""
_DRIFT_US: Final = 50 * MS
"""Time by which the clocks of two processes on one machine can differ."""
_UNSEEN_WRITES_MAX: Final = 32
"""Number of consecutive writes of a key that a poll can skip."""


def apply_clock_fault(
    clocks: WrongClocks, at: int, fault: FaultInjected | FaultHealed
) -> WrongClocks:
    """Return the state after a node's offset has begun, changed or ended. It survives a restart."""
    periods = [
        replace(each, ended=at) if each.node == fault.subject and not each.ended else each
        for each in clocks.periods
    ]
    if isinstance(fault, FaultInjected):
        periods.append(ClockPeriod(fault.subject, dict(fault.amounts).get(NOBODY, 0) * MS, at))
    return replace(clocks, periods=tuple(periods[-PERIODS_MAX:]))


def note_wrong_stamps(
    clocks: WrongClocks,
    record: ReplicaJson,
    at: int,
    *,
    known: Collection[SiblingJson],
    has_floor: bool,
    is_split: bool,
) -> WrongClocks:
    """Add the wrong timestamps of a record that was read at the time `at`.

    `known` has the versions that were seen earlier. `has_floor` is true if a master never
    stamps a write earlier than the key's previous one.
    """
    stamps = list(clocks.stamps)
    for version in record.siblings:
        stamp = version.written_at
        earlier = {*(each.written_at for each in known), *(each.stamp for each in stamps)}
        if stamp in earlier:
            if is_split and _has_stamp_of_other_master(version, stamps, known):
                stamps.append(WrongStamp(stamp, at, is_estimate=True, writer=version.replica))
            continue
        if has_floor and any(0 < stamp - each <= _UNSEEN_WRITES_MAX for each in earlier):
            stamps.append(WrongStamp(stamp, at, is_estimate=True))
        elif (written_at := _time_of_write(clocks, version, at)) != stamp:
            stamps.append(WrongStamp(stamp, written_at))
    return replace(clocks, stamps=tuple(stamps[-STAMPS_MAX:]))


def _has_stamp_of_other_master(
    version: SiblingJson, stamps: Collection[WrongStamp], known: Collection[SiblingJson]
) -> bool:
    """Return whether only other masters are known to have derived a version's timestamp. In a split
    brain, two masters that replace the same version from the future give their writes the same time.
    """
    estimates = [each for each in stamps if each.is_estimate and each.stamp == version.written_at]
    times = {each.written_at for each in estimates}
    writers = {each.replica for each in known if each.written_at in times}
    writers.update(each.writer for each in estimates if each.writer)
    return bool(writers) and version.replica not in writers


def _time_of_write(clocks: WrongClocks, version: SiblingJson, now: int) -> int:
    """Return the latest time that explains a timestamp, because a version is usually seen at once."""
    stamp = version.written_at
    own = [each for each in clocks.periods if each.node == version.replica]
    times: list[int] = []
    if not any(each.began <= stamp <= (each.ended or now) for each in own):
        times.append(stamp)
    for period in own:
        time = stamp - period.offset_us
        if period.began - _REPORT_US <= time <= (period.ended or now + _DRIFT_US):
            times.append(time)
    return max((time for time in times if time <= now + _DRIFT_US), default=stamp)
