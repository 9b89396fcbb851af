"""`status --wait`, on which the procedures rely, must not succeed before a node has been admitted."""

from __future__ import annotations

import pytest

from cluster.protocol.membership.moves import MovedMembers
from tests.system.procedures.deployment import Setup
from tests.system.procedures.simulated import SimulatedDeployment


@pytest.mark.slow
@pytest.mark.parametrize(
    ("architecture", "departure"),
    [
        ("masterless", "forget"),
        ("masterless", "leave"),
        ("masterless", "kill"),
        ("failover", "kill"),
    ],
)
def test_wait_fails_until_a_former_member_is_admitted(architecture: str, departure: str):
    nodes = SimulatedDeployment(Setup(architecture, partitions=8), seed=2)
    nodes.start(*nodes.names)
    nodes.wait()
    if departure == "leave":
        nodes.leave("n3")
    nodes.kill("n3")
    if departure == "forget":
        nodes.forget("n3")
        nodes.wipe("n3")
        nodes.wait()
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(MovedMembers, "on_ack", lambda *_: None)
        nodes.start("n3")
        assert nodes.status("n3", "--wait", "10") == 1
    nodes.wait("n3")
