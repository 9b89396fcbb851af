"""Tests of the figures that `status` and `inspect` show for each node."""

from __future__ import annotations

import pytest

from cluster.observe.details.node_figures import (
    NodeFigures,
    figure_columns,
    fitting_columns,
    format_uptime,
)

UNREPORTED = NodeFigures(None, None, None, None, None, None)


def test_unreported_figure_is_absent_and_zero_is_shown() -> None:
    reported = UNREPORTED._replace(restarts=0, free_bytes=0)
    assert figure_columns([reported, UNREPORTED]) == {
        "restarts": ["0", None],
        "free": ["0 B", None],
    }


@pytest.mark.parametrize(
    ("seconds", "text"),
    [(0.9, "0s"), (99, "99s"), (600, "10m"), (7200, "2h"), (40 * 86_400, "40d")],
)
def test_uptime_has_one_unit(seconds: float, text: str) -> None:
    assert format_uptime(int(seconds * 1e6)) == text


def test_versions_get_room_first_if_they_differ() -> None:
    old = UNREPORTED._replace(version="1.0", restarts=0)
    assert list(fitting_columns(figure_columns([old, old, UNREPORTED]), 10)) == ["restarts"]
    upgrading = figure_columns([old, old._replace(version="1.1")])
    assert list(fitting_columns(upgrading, 10)) == ["version"]
