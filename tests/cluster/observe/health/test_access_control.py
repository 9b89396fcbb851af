"""Tests of the alarms about differing protections and invalid credential files."""

from __future__ import annotations

import pytest

from cluster.observe.fold.fold import fold
from cluster.observe.health.findings import assess_health
from cluster.observe.view.model import ClusterView
from cluster.protocol.inputs import ProcessMeasured, SnapshotQuery
from cluster.values.protection import PROTECTIONS, ProtectionState, TokenFileProblem
from tests.support.world import World

pytestmark = pytest.mark.slow

OPEN, SECURED = ProtectionState(), ProtectionState(tuple(PROTECTIONS))
EARLIER_RELEASE = None


def view_of(*states: ProtectionState | None) -> ClusterView:
    world = World(3)
    world.run(10)
    for host, state in zip(world.hosts.values(), states, strict=True):
        world.give(host, ProcessMeasured(0, 0, protection=state))
    return fold(ClusterView(), [world.call(node.name, SnapshotQuery()) for node in world.live()])


def alarms(view: ClusterView) -> list[tuple[str, tuple[str, ...]]]:
    return [(alarm.subcode, alarm.nodes) for alarm in assess_health(view, view.at).alarms]


@pytest.mark.parametrize("missing", PROTECTIONS)
def test_members_without_a_protection_of_another_member_are_an_alarm(missing: str) -> None:
    weaker = ProtectionState(tuple(each for each in PROTECTIONS if each != missing))
    view = view_of(weaker, SECURED, weaker)
    assert alarms(view) == [("protection-differs", ("n1", "n3"))]
    assert PROTECTIONS[missing].on in assess_health(view, view.at).alarms[0].next_step


@pytest.mark.parametrize(
    "states",
    [
        (OPEN, OPEN, OPEN),
        (SECURED, SECURED, SECURED),
        (SECURED, EARLIER_RELEASE, EARLIER_RELEASE),
        (OPEN, OPEN, EARLIER_RELEASE),
    ],
)
def test_equal_or_unreported_protections_are_healthy(states: tuple[ProtectionState, ...]) -> None:
    assert alarms(view_of(*states)) == []


def test_invalid_line_is_reported_with_its_number() -> None:
    faulty = ProtectionState(SECURED.enforced, TokenFileProblem("invalid-line", 17))
    view = view_of(SECURED, faulty, faulty)
    assert alarms(view) == [("token-file", ("n2", "n3"))]
    assert "line 17" in assess_health(view, view.at).alarms[0].impact
