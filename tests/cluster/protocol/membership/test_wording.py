"""Tests of the error messages for a node that must shut down and for a rejected membership command."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from cluster.config import DEMO, ArchitectureConfig
from cluster.protocol.effects import Halt
from cluster.protocol.inputs import ForgetCommand
from cluster.protocol.messages import Gossip, Refusal
from cluster.values.members import MemberRecord, MemberState, NodeId
from tests.cluster.protocol.membership.lone_node import EPOCH, Lone, member_record, packet
from tests.support.world import World

LATER = member_record("n1", epoch=EPOCH + 5)
EARLIER = member_record("n1", epoch=EPOCH - 5)


@pytest.mark.parametrize(
    ("own_record", "phrases"),
    [
        (
            LATER,
            [
                f"a newer process is running as n1 at {LATER.gossip}",
                "this computer's clock was set back",
                "stop the other process, give it a different name, and restart this node",
            ],
        ),
        (
            replace(EARLIER, state=MemberState.LEFT, accuser=NodeId("n2"), disk=EPOCH + 1),
            ["n1 was forgotten", "Keep this directory", "only copies", "empty data directory"],
        ),
        (
            replace(EARLIER, disk=EPOCH + 1),
            ["n1 has a newer data directory", "may have the only copies"],
        ),
    ],
    ids=["name-taken", "forgotten", "newer-disk"],
)
def test_wording_of_halts(own_record: MemberRecord, phrases: list[str]) -> None:
    effects = Lone("n2").hear(packet("n2", Gossip(), own_record))
    (halt,) = (effect for effect in effects if isinstance(effect, Halt))
    for phrase in phrases:
        assert phrase in halt.reason


@pytest.mark.parametrize(
    ("name", "text"),
    [
        ("n2", "n2 is alive; stop it first, or use `leave` instead"),
        ("n1", "n1 is the node that received this request; use `leave` instead"),
        ("n9", "n9 is not a member known to n1"),
    ],
)
def test_wording_of_a_rejected_forget(name: str, text: str) -> None:
    world = World(2)
    world.until(world.agreed, 10, "a ring")
    response = world.call("n1", ForgetCommand((NodeId(name),)))
    assert isinstance(response, Refusal)
    assert response.detail == text


def test_wording_of_forget_in_a_cluster_with_a_master() -> None:
    architecture = ArchitectureConfig("majority", ("n1", "n2", "n3"))
    world = World(3, config=replace(DEMO, architecture=architecture))
    response = world.call("n1", ForgetCommand((NodeId("n3"),)))
    assert isinstance(response, Refusal)
    assert (
        response.detail
        == "n3 is a founder, which a majority cluster can't forget. Restart n3 instead, with an "
        "empty data directory only if its disk is lost"
    )
