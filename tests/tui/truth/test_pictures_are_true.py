"""Tests that the pictures of the recovery stages agree with the simulator's network and disks."""

from __future__ import annotations

import pytest

from tests.tui.truth.picture_checks import check_pictures
from tests.tui.truth.scenarios import Scenario, draw_scenario

pytestmark = pytest.mark.slow


@pytest.mark.parametrize(
    ("steps", "architecture", "compared"),
    [
        (
            ("kill n4", 3, 1, "start n4", 3),
            "masterless",
            {
                "unanswered_ping",
                "probe_request",
                "own_news",
                "hinted_value",
                "changed_value",
                "card",
            },
        ),
        (("kill n4", 3, 3, 3, 1), "masterless", {"copied_value", "partitions", "opinion"}),
        (("split n4,n5", 3, 3, "heal", 3), "masterless", {"hinted_value", "comparison"}),
        (("add", 3, "leave n1", 3), "masterless", {"own_news", "partitions"}),
        (("kill n1", 3, 1, "start n1", 2), "majority", {"votes", "master_data"}),
    ],
)
def test_pictures_of_one_fault_are_true(steps, architecture, compared) -> None:
    scenario = Scenario(steps, architecture=architecture, operations_per_s=20)
    faults, checked = check_pictures(scenario)
    assert not faults
    assert compared <= checked.keys()


@pytest.mark.parametrize("seed", range(60))
def test_pictures_of_overlapping_faults_are_true(seed: int) -> None:
    scenario = draw_scenario(seed)
    faults, _ = check_pictures(scenario)
    assert not faults, scenario.title
