"""Tests the formatting of percentages."""

import pytest

from cluster.util.percentages import format_percent


@pytest.mark.parametrize(
    ("fraction", "digits", "text"),
    [
        (0, 0, "0%"),
        (0.004, 0, "<1%"),
        (0.0004, 1, "<0.1%"),
        (0.5, 1, "50.0%"),
        (0.996, 0, "99%"),
        (0.996, 1, "99.6%"),
        (0.9999, 1, "99.9%"),
        (1 - 1e-15, 0, "100%"),
        (1, 0, "100%"),
    ],
)
def test_only_none_and_all_become_0_and_100(fraction: float, digits: int, text: str) -> None:
    assert format_percent(fraction, digits) == text
