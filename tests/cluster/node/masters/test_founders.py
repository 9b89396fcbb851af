"""Nodes with different lists of initial voters (founders) never form one cluster, and a cluster is
bootstrapped only once.
"""

from __future__ import annotations

import pytest

from cluster.config import ArchitectureName
from cluster.protocol.membership.founders import FoundingVoters
from tests.cluster.node.masters.three_voters import FIVE, THREE, ThreeVoters

OTHER_OPTIONS = [(FIVE, "majority"), (("n3",), "majority"), ((), "masterless")]


@pytest.mark.parametrize(("founders", "kind"), OTHER_OPTIONS)
def test_newcomer_with_other_founders_halts_and_joins_once_corrected(
    founders: tuple[str, ...], kind: ArchitectureName
) -> None:
    cluster = ThreeVoters("n1", "n2")
    cluster.configure("n3", founders, kind)
    cluster.start("n3")
    cluster.wait(1)
    assert cluster.halt_kind("n3") == "founders-differ"
    assert "n3" not in cluster.node("n1").members.records
    assert cluster.voting("n1").conflicts == ("n3",)
    cluster.configure("n3", THREE)
    cluster.start("n3")
    assert cluster.until(lambda: cluster.voting("n3").role == "voter", 5)
    assert cluster.voting("n1").conflicts == ()


@pytest.mark.parametrize(("founders", "kind"), OTHER_OPTIONS)
def test_restart_with_other_founders_fails_without_any_peer(
    founders: tuple[str, ...], kind: ArchitectureName
) -> None:
    cluster = ThreeVoters(*THREE)
    for name in THREE:
        cluster.world.kill(name)
    cluster.configure("n3", founders, kind)
    cluster.start("n3")
    assert cluster.halt_kind("n3") == "founders-differ"


def test_order_of_founders_does_not_matter() -> None:
    cluster = ThreeVoters()
    cluster.configure("n2", THREE[::-1])
    for name in THREE:
        cluster.start(name)
    assert cluster.serves("k", "")
    cluster.world.kill("n2")
    cluster.configure("n2", THREE)
    cluster.start("n2")
    cluster.wait(1)
    assert cluster.put("n2", "k", "v") == "ok"


def test_new_cluster_does_not_serve_while_founders_differ() -> None:
    cluster = ThreeVoters()
    cluster.configure("n3", FIVE)
    for name in THREE:
        cluster.start(name)
    assert cluster.stays_without_master()
    assert cluster.voting("n1").conflicts == ("n3",)
    cluster.world.kill("n3")
    cluster.configure("n3", THREE)
    cluster.start("n3")
    assert cluster.serves("k", "")


def test_member_that_joined_unchecked_neither_follows_nor_votes(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """A node of an earlier release admits a member even if their lists of initial voters differ."""
    monkeypatch.setattr(FoundingVoters, "differs_from_peer", lambda *_: False)
    cluster = ThreeVoters("n1", "n2")
    cluster.configure("n3", FIVE)
    cluster.start("n3")
    cluster.wait(2)
    assert "n3" in cluster.node("n1").members.records
    assert not cluster.rule("n3").master
    assert cluster.voting("n3").conflicts == ("n1",)
    cluster.world.kill("n1")
    assert cluster.stays_without_master()


@pytest.mark.parametrize("running", [("n1", "n3"), ("n2", "n3")])
def test_only_the_first_founders_can_found_the_cluster(running: tuple[str, ...]) -> None:
    cluster = ThreeVoters(*running)
    assert cluster.stays_without_master()
    assert cluster.voting("n3").required == ("n1", "n2")


@pytest.mark.slow
@pytest.mark.parametrize(("wiped", "holder"), [("n1", "n2"), ("n2", "n1")])
def test_late_founder_and_wiped_disk_wait_for_the_holder(wiped: str, holder: str) -> None:
    cluster = ThreeVoters("n1", "n2")
    assert cluster.put("n1", "k", "v") == "ok"
    cluster.world.kill(holder)
    cluster.replace_disk(wiped)
    cluster.start(wiped)
    cluster.start("n3")
    assert cluster.stays_without_master()
    cluster.start(holder)
    assert cluster.serves("k", "v")


@pytest.mark.slow
@pytest.mark.parametrize("wiped", [("n1", "n2"), ("n2", "n3")])
def test_two_wiped_disks_need_the_operator(wiped: tuple[str, ...]) -> None:
    cluster = ThreeVoters(*THREE)
    assert cluster.put("n1", "k", "v") == "ok"
    cluster.wait(0.5)
    for name in wiped:
        cluster.replace_disk(name)
    for name in wiped:
        cluster.start(name)
    cluster.wait(1)
    assert cluster.stays_without_master()
    assert [cluster.voting(name).role for name in wiped] == ["empty", "empty"]
    for name in wiped:
        cluster.world.kill(name)
        cluster.start(name, restored=True)
    assert cluster.serves("k", "v")


@pytest.mark.slow
def test_survivor_keeps_its_data_when_wiped_nodes_found_another_cluster() -> None:
    cluster = ThreeVoters(*THREE)
    assert cluster.put("n1", "k", "v") == "ok"
    cluster.wait(0.5)
    cluster.world.kill("n3")
    for name in ("n1", "n2"):
        cluster.replace_disk(name)
    for name in ("n1", "n2"):
        cluster.start(name)
    assert cluster.serves("k", "")
    cluster.start("n3")
    assert cluster.until(lambda: cluster.halt_kind("n3") == "other-history", 10)
    for name in ("n1", "n2"):
        cluster.replace_disk(name)
    cluster.start("n3")
    for name in ("n1", "n2"):
        cluster.start(name, restored=True)
    assert cluster.serves("k", "v")


def test_majority_node_is_not_told_about_the_voters_of_a_cluster_that_has_none() -> None:
    cluster = ThreeVoters()
    cluster.configure("n1", (), "masterless")
    cluster.configure("n2", (), "masterless")
    cluster.start("n1")
    cluster.start("n2")
    cluster.wait(3)
    cluster.start("n3")
    cluster.wait(1)
    halt = cluster.world.host("n3").halted
    assert halt is not None
    assert halt.kind == "founders-differ"
    assert "vote" not in halt.reason
    assert "without --founders" in halt.reason
