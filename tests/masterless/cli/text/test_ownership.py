"""Compares the text picture of ownership with the rings of simulated nodes."""

from __future__ import annotations

import re

import pytest
from msgspec.structs import replace

from cluster.config import DEMO
from cluster.observe.health.advice import advice_steps
from masterless.cli.plain_log import AdviceLog
from masterless.cli.text.present import member_lines, opening_lines
from masterless.cli.text.tour import TourText
from tests.system.truth.runs.late_observer import LateObserver, Schedule
from tests.tui.tabs.overview.simulated import InspectedCluster

pytestmark = pytest.mark.slow


@pytest.mark.parametrize(
    ("nodes", "partitions", "steps"),
    [
        (4, 8, [("kill", "n3"), 2]),
        (5, 64, [("kill", "n3"), 2]),
        (5, 64, [("split", "n1", "n4"), 14]),
        (12, 256, [("kill", "n3"), 2]),
    ],
)
def test_each_cell_matches_the_ring_of_its_node(nodes: int, partitions: int, steps: list) -> None:
    config = replace(DEMO, ring=replace(DEMO.ring, partitions=partitions))
    observer = LateObserver(Schedule(steps, nodes=nodes, config=config))
    view = observer.status()
    members = member_lines(view, observer.now)
    for width in (82, 60, 24):  # A long name leaves as little room as a narrow line.
        lines = opening_lines(view, observer.now, "ascii", width)
        assert lines[: len(members)] == members
        heading, *rows = lines[len(members) :]
        legend = re.search(r"how many of (\d+)", " ".join(rows))
        span = int(legend[1]) if legend else 1
        for name, host in observer.world.hosts.items():
            (row,) = (each for each in rows if each.startswith(f"{name} "))
            assert len(row) <= width
            assert ("dead" in row) == (host.node is None)
            cells = re.findall(r"\S" if span < 10 else r"\S+", row[heading.index("0") :])
            values = {".": 0, "#" if host.node else "x": 1}
            ring = (host.node or observer.world.hosts["n1"].node).placement.ring
            owned = [name in owners for owners in ring.owners]
            expected = [sum(owned[at : at + span]) for at in range(0, partitions, span)]
            assert [int(values.get(cell, cell)) for cell in cells] == expected
        if observer.split_sides:
            assert " ".join(row.split()[0] for row in rows[:7]) == "side n1 n4 side n2 n3 n5"


def test_long_names_are_shortened_before_partitions_share_a_column() -> None:
    names = tuple(f"ip-10-0-{number}-17.ec2.internal" for number in range(3))
    scene = InspectedCluster(names, nodes=3, partitions=64).scene
    lines = opening_lines(scene.view, scene.now, "ascii", 82)
    assert sum("#" * 64 in line for line in lines) == 3


def test_tour_draws_64_partitions() -> None:
    observer, lines = LateObserver(Schedule([], nodes=3)), list[str]()
    tour = TourText(lines.append, "ascii")
    tour.update(observer.status(), observer.now)
    tour.print_cluster()
    assert sum("#" * 64 in line for line in lines) == 3


def test_advice_is_printed_once_for_each_failure() -> None:
    observer, lines = LateObserver(Schedule([], nodes=3)), list[str]()
    log = AdviceLog(lines.append)
    for step in (("kill", "n3"), 1, ("start", "n3"), ("kill", "n3")):
        observer.play([step, 3])
        log.print_changes(observer.status(), observer.now)
    assert lines.count(advice_steps(observer.status(), observer.now)[0].actions[0]) == 2
