"""Charts that fill their width while the history is still shorter than their full span."""

from __future__ import annotations

from typing import Final, NamedTuple

from cluster.observe.view.series import Series

SPAN_US: Final = 60_000_000
_SLOT_STEP_US: Final = 500_000


class TimeBuckets(NamedTuple):
    """The equal intervals into which a chart divides its history."""

    number: int
    width_us: int

    @property
    def span_us(self) -> int:
        return self.number * self.width_us


def history_buckets(
    start_us: int, now: int, columns: int, sample_interval_us: int = 0
) -> TimeBuckets:
    """Divide a chart's history into equal time slots.

    The history runs from the first sample until now. There are at most `columns` slots, and each is
    at least `sample_interval_us` long.
    """
    sampled_us = max(1, round(sample_interval_us / _SLOT_STEP_US)) * _SLOT_STEP_US
    needed_us = min(SPAN_US, now - start_us) // max(1, columns - 1)
    width_us = max(sampled_us, -(-needed_us // _SLOT_STEP_US) * _SLOT_STEP_US)
    elapsed = now // width_us - start_us // width_us + 1
    return TimeBuckets(max(1, min(elapsed, SPAN_US // width_us, columns)), width_us)


def stretch_to_width(series: Series, columns: int) -> Series:
    """Stretch a series to one value per column by repeating its values."""
    return [series[column * len(series) // columns] for column in range(columns)] if series else []
