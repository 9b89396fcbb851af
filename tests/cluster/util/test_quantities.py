"""Tests of the formatting of durations, numbers and sizes."""

from __future__ import annotations

import pytest

from cluster.util.quantities import (
    after_latency,
    age,
    duration,
    format_bytes,
    format_stopwatch,
    latency,
    short_number,
)


def test_duration_is_short_and_never_rounds_to_zero() -> None:
    texts = {
        0: "0 ms",
        200: "<1 ms",
        3_000: "3 ms",
        41_400: "0.04 s",
        3_200_000: "3.2 s",
        120_000_000: "2 min",
        200_000_000: "3 min 20 s",
        5 * 3_600_000_000: "5 h",
        30 * 86_400_000_000: "30 days",
    }
    assert {us: duration(us) for us in texts} == texts
    assert duration(200_000_000, use_minutes=False) == "200 s"


def test_a_latency_that_would_round_to_zero_is_described_in_words() -> None:
    assert [after_latency(us) for us in (0, 49, 50)] == ["at once", "at once", "after 0.1 ms"]


def test_latency_is_in_milliseconds_below_one_second() -> None:
    assert [latency(us) for us in (400, 12_000, 500_000, 1_200_000)] == [
        "0.4 ms",
        "12 ms",
        "500 ms",
        "1.2 s",
    ]


@pytest.mark.parametrize("seconds", [0.4, 9.94, 9.96, 99.4, 99.6, 5_969, 5_971, 300_000])
def test_an_age_fits_its_column(seconds: float) -> None:
    assert len(age(round(seconds * 1e6))) <= 5


def test_short_number_shows_a_decimal_for_a_rate_but_not_for_a_count() -> None:
    assert (short_number(9.0), short_number(9)) == ("9.0", "9")


def test_short_number_fits_its_column() -> None:
    figures = (0, 3.64, 9.96, 242, 9_999.4, 9_999.6, 38_000, 999_600)
    assert all(len(short_number(figure)) <= 5 for figure in figures)


def test_sizes_and_elapsed_times_are_formatted() -> None:
    assert [format_bytes(n) for n in (999_900_000, 999_960_000)] == ["999.9 MB", "1.0 GB"]
    assert [format_bytes(n) for n in (0, 412, 4_100, 12_345, 1_234_567)] == [
        "0 B",
        "412 B",
        "4.1 kB",
        "12 kB",
        "1.2 MB",
    ]
    assert [format_stopwatch(s) for s in (42, 187, 3_753)] == ["0:42", "3:07", "1:02:33"]
