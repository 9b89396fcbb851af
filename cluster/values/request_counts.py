"""Counts a node's responses by error code, and summarizes its last ten seconds.

A count keeps only a code and a shortened key, because an error's message can quote the request.
"""

from __future__ import annotations

from collections import Counter, deque
from collections.abc import Iterable
from typing import Final, NamedTuple

from msgspec.structs import replace

from cluster.values.request_errors import RULES_BY_CODE, RequestService, error_class
from cluster.values.snapshot import (
    RECENT_US,
    ErrorCount,
    OperationRates,
    RecentOperations,
    ValidRequests,
)

CODES_MAX: Final = 32
"""Number of codes in one interval from which unknown codes share a single count."""
CODE_CHARACTERS_MAX: Final = 32
REPORTED_CODES_MAX: Final = 4
"""Maximum number of codes that a report lists for failures, and again for invalid requests."""
SAMPLES_MIN: Final = 5
"""Minimum number of intervals for a median, so that a single delay doesn't decide it."""

_Reason = tuple[str, str, bool]


class RequestCounter:
    """The responses to the clients of a node in one metrics interval."""

    def __init__(self) -> None:
        self.served: dict[RequestService, int] = {"keys": 0, "rooms": 0, "topics": 0}
        """Number of normal responses."""
        self.errors: dict[_Reason, ErrorCount] = {}
        self.write_failed_at = 0
        self.unsaved_writes = 0
        """The part of `OperationRates.puts` that ended with an error of any class."""

    def count_error(
        self,
        service: RequestService,
        code: str,
        key: str,
        now: int,
        *,
        is_new_room: bool = False,
        is_write: bool = False,
    ) -> None:
        """Count a response that has an error code. The code can come from any release of a peer."""
        self.unsaved_writes += is_write
        kind = error_class(code, is_new_room=is_new_room)
        if kind == "normal":
            self.served[service] += 1
            return
        if is_write and kind == "failure":
            self.write_failed_at = now
        if code not in RULES_BY_CODE:
            code = code[:CODE_CHARACTERS_MAX] if len(self.errors) < CODES_MAX else "other"
        _add_count(self.errors, ErrorCount(service, code, kind == "invalid", 1, now, key))

    def valid_requests(self, service: RequestService) -> ValidRequests:
        failed = 0
        for error in self.errors.values():
            if error.service == service and not error.is_invalid:
                failed += error.count
        return ValidRequests(self.served[service] + failed, failed, failed)

    def errors_by_class(self) -> tuple[tuple[str, str, int], ...]:
        """Return the counts for `OperationRates.errors`."""
        counts: Counter[tuple[str, str]] = Counter()
        for error in self.errors.values():
            counts[error.service, "invalid" if error.is_invalid else "failure"] += error.count
        return tuple((service, kind, count) for (service, kind), count in counts.items())


def _add_count(totals: dict[_Reason, ErrorCount], error: ErrorCount) -> None:
    if earlier := totals.get(error.reason):
        latest = error if error.last_at >= earlier.last_at else earlier
        error = replace(latest, count=earlier.count + error.count)
    totals[error.reason] = error


def sum_by_reason(errors: Iterable[ErrorCount]) -> list[ErrorCount]:
    """Add up the counts of several intervals or nodes, and return the most frequent reason first."""
    totals: dict[_Reason, ErrorCount] = {}
    for error in errors:
        _add_count(totals, error)
    return sorted(totals.values(), key=lambda error: (-error.count, error.code))


class _Interval(NamedTuple):
    ended_at: int
    tried: int
    failed: int


class _Window:
    """The totals of one kind of request in the last ten seconds."""

    def __init__(self) -> None:
        self._intervals: deque[_Interval] = deque()

    def add(self, now: int, tried: int, failed: int) -> None:
        if tried:
            self._intervals.append(_Interval(now, tried, failed))

    def totals(self, now: int) -> tuple[int, int, int]:
        """Return the numbers of requests, of failures, and of failures in the last five seconds."""
        while self._intervals and self._intervals[0].ended_at <= now - RECENT_US:
            self._intervals.popleft()
        tried = failed = failed_lately = 0
        for interval in self._intervals:
            tried += interval.tried
            if interval.failed:
                failed += interval.failed
                if interval.ended_at > now - RECENT_US // 2:
                    failed_lately += interval.failed
        return tried, failed, failed_lately


class RecentIntervals:
    """The requests and delays of a node's latest metrics intervals."""

    def __init__(self, period_us: int) -> None:
        self._operations, self._keys, self._rooms = _Window(), _Window(), _Window()
        self._errors: deque[tuple[int, ErrorCount]] = deque()
        # Delays expire by their number, because a stalling process has few intervals in ten seconds.
        count = max(SAMPLES_MIN, RECENT_US // period_us)
        self._lags_us: deque[int] = deque(maxlen=count)
        self._commits_us: deque[int] = deque(maxlen=count)
        self._round_trips_us: deque[int] = deque(maxlen=count)
        self._latest_commit_us = 0
        self._write_failed_at = 0
        self._write_saved_at = 0

    def add_requests(self, now: int, rates: OperationRates, counter: RequestCounter) -> None:
        keys, rooms = rates.key_requests, counter.valid_requests("rooms")
        self._operations.add(now, rates.puts + rates.gets, rates.failed)
        self._keys.add(now, keys.tried, keys.failed)
        self._rooms.add(now, rooms.tried, rooms.failed)
        self._errors.extend((now, error) for error in counter.errors.values())
        self._write_failed_at = counter.write_failed_at or self._write_failed_at
        if rates.puts > counter.unsaved_writes:
            self._write_saved_at = now

    def add_delays(self, lag_us: int, commit_us: int, round_trips_us: Iterable[int]) -> None:
        """Record the delays of an interval. `commit_us` is 0 if the disk was idle."""
        self._lags_us.append(lag_us)
        self._commits_us.append(commit_us)
        self._latest_commit_us = max(0, commit_us - lag_us)
        self._round_trips_us.extend(round_trips_us)

    def summarize(self, now: int) -> RecentOperations:
        """Discard the expired counts, and return the totals of the others."""
        tried, failed, failed_lately = self._operations.totals(now)
        has_round_trips = len(self._round_trips_us) >= SAMPLES_MIN
        return RecentOperations(
            tried,
            failed,
            failed_lately,
            valid=ValidRequests(*self._keys.totals(now)),
            room_calls=ValidRequests(*self._rooms.totals(now)),
            errors=self._leading_errors(now),
            median_lag_us=_median(self._lags_us),
            longest_lag_us=max(self._lags_us, default=0),
            median_commit_us=_median(filter(None, self._commits_us)),
            latest_commit_us=self._latest_commit_us,
            shortest_round_trip_us=min(self._round_trips_us) if has_round_trips else None,
            write_failed_at=self._write_failed_at,
            write_saved_at=self._write_saved_at,
        )

    def _leading_errors(self, now: int) -> tuple[ErrorCount, ...]:
        while self._errors and self._errors[0][0] <= now - RECENT_US:
            self._errors.popleft()
        if not self._errors:
            return ()
        errors = sum_by_reason(error for _, error in self._errors)
        failures = [error for error in errors if not error.is_invalid]
        invalid = [error for error in errors if error.is_invalid]
        return (*failures[:REPORTED_CODES_MAX], *invalid[:REPORTED_CODES_MAX])


def _median(samples: Iterable[int]) -> int | None:
    ordered = sorted(samples)
    return ordered[(len(ordered) - 1) // 2] if len(ordered) >= SAMPLES_MIN else None
