"""The simulation that is embedded in each concept page of the manual behaves as the page
describes.
"""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from cluster.config import SECOND, RingConfig
from cluster.facts import node as facts
from cluster.facts.envelope import Fact
from cluster.observe.view.screen_names import TABS_BY_NAME
from cluster.protocol.store.ring import build_ring, rendezvous_score_percent
from cluster.sim.interactive.commands import AdvanceTime, Replay
from cluster.sim.interactive.links import parse_link
from cluster.sim.interactive.session import WatchSession
from cluster.values.members import ALIVE, DEAD, SUSPECT, NodeId
from masterless.site.manual import SCENARIO

pytestmark = pytest.mark.slow

CONCEPTS = Path(__file__).parents[2] / "docs" / "concepts"


def run(page: str, kind: type, *, until_s: int = 0, containing: str = "") -> list[tuple[str, Any]]:
    """Run the simulation that a manual page embeds, and return the node and the payload of each
    event of type `kind` since the first action. The run ends five seconds after the last action or,
    if `until_s` is given, that many seconds after the first action. If the page has several
    simulations, `containing` is a part of the link that selects one.
    """
    links = SCENARIO.findall((CONCEPTS / f"{page}.md").read_text("utf-8"))
    (text,) = (each for each in links if containing in each)
    link, session = parse_link(text, TABS_BY_NAME), WatchSession()
    first, last = link.actions[0][0], link.actions[-1][0]
    play = AdvanceTime(first + until_s * SECOND if until_s else last + 5 * SECOND, SECOND)
    session.handle_command(Replay(link.setup, link.actions, link.shown_from))
    reported: list[Fact] = []
    while True:
        response = session.handle_command(play)
        reported += response.facts
        if not response.behind:
            break
    return [(f.node, f.payload) for f in reported if f.at >= first and isinstance(f.payload, kind)]


def test_paused_node_is_declared_dead_and_returns_with_a_higher_incarnation() -> None:
    changes = run("membership", facts.MemberChanged)
    records = [each.record for node, each in changes if node == "n1" and each.record.name == "n4"]
    assert [record.state for record in records] == [SUSPECT, DEAD, ALIVE]
    assert records[-1].incarnation > records[0].incarnation


def test_sixth_node_takes_over_partitions() -> None:
    change = [each for node, each in run("partitioning", facts.RingChanged) if node == "n1"][-1]
    assert "n6" in change.ring.members
    assert change.lost > 0


def test_table_of_scores_is_that_of_the_ring() -> None:
    page = (CONCEPTS / "partitioning.md").read_text("utf-8").replace("**", "")
    nodes = tuple(NodeId(f"n{number}") for number in range(1, 7))
    before, after = (build_ring(nodes[:count], 8, 3, RingConfig().load_slack) for count in (5, 6))
    for partition in (0, 2, 6):
        *scores, new_score = (rendezvous_score_percent(partition, node) for node in nodes)
        old, new = (", ".join(ring.owners[partition]) for ring in (before, after))
        assert " | ".join(map(str, (partition, *scores, old, new_score, new))) in page


def test_hints_are_delivered() -> None:
    assert run("replication", facts.HintsDelivered)


@pytest.mark.long
def test_key_gets_two_siblings() -> None:
    assert ("cart", 2) in {
        (each.key, each.count) for _, each in run("conflicts", facts.SiblingsKept)
    }


def test_rooms_restart_on_other_nodes() -> None:
    nodes = {node for node, _ in run("rooms", facts.RoomStarted)}
    assert nodes
    assert "n4" not in nodes


@pytest.mark.parametrize("architecture", ["majority", "failover"])
def test_larger_side_chooses_its_own_master(architecture: str) -> None:
    choices = run("architectures", facts.MasterChosen, until_s=9, containing=architecture)
    masters = {each.master for _, each in choices}
    assert masters & {"n3", "n4", "n5"}
    assert "n2" not in masters
