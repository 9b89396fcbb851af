"""Compares the pictures of corrupt records and wrong clocks with the simulator's disks."""

from __future__ import annotations

import pytest

from cluster.config import MS
from cluster.observe.details import key_copies
from cluster.observe.health.findings import cluster_state
from cluster.sim.interactive.commands import ObserveKey
from cluster.sim.interactive.manual_requests import ManualRequest
from cluster.values.key_requests import KeyRequest
from cluster.values.members import NodeId
from tests.system.truth.judges.picture_checks import PictureCheck
from tests.system.truth.runs.delivery import StreamedCluster
from tests.system.truth.runs.scenarios import COMMANDS, HOLDER, Scenario
from tests.system.truth.runs.schedules import Schedule
from tui.explain.caption import clocks, corruption
from tui.explain.fault_labels import host_fault_labels
from tui.explain.followed import followed_copies
from tui.panels.cards import values

pytestmark = [pytest.mark.slow, pytest.mark.long]

CORRUPT = f"corrupt {HOLDER} cart"
CLOCK_KINDS = {"fault", "wrong timestamp", "card: wrong timestamp"}
REPAIR_KINDS = {"corrupt", "card: corrupt", "record repaired", "card: record repaired"}


def check_of(*steps, architecture="masterless", key="") -> PictureCheck:
    scenario = Scenario(steps, architecture=architecture, operations_per_s=0)
    return PictureCheck(Schedule(scenario, key))


def send(cluster: StreamedCluster, kind, node: str, value: str = "") -> None:
    """Read or write the key `cat`, whose replicas are n3, n4 and n5."""
    cluster.send(ObserveKey("cat"))
    cluster.send(ManualRequest(cluster.now, KeyRequest(kind, "cat", value, NodeId(node))))
    cluster.run(2)


@pytest.mark.parametrize("architecture", ["masterless", "failover", "majority"])
@pytest.mark.parametrize(
    ("steps", "kinds"),
    [
        pytest.param(COMMANDS["corrupt"], REPAIR_KINDS, id="corrupt"),
        pytest.param(("corrupt n4 cart", 9), REPAIR_KINDS, id="corrupt-follower"),
        pytest.param(COMMANDS["clock"], CLOCK_KINDS, id="clock"),
    ],
)
def test_pictures_are_true(steps, kinds, architecture) -> None:
    check = check_of(*steps, architecture=architecture)
    assert not check.faults()
    assert kinds <= check.judged.keys()


def test_loss_of_every_record_is_true() -> None:
    check = check_of(CORRUPT, CORRUPT, CORRUPT, 3)
    assert not check.faults()
    assert {"corrupt", "lacks"} <= check.judged.keys()
    assert cluster_state(check.run.view, check.run.now) == "DATA LOSS"


def test_record_of_another_key_is_shown_until_it_is_repaired() -> None:
    check = check_of(CORRUPT, 2, key="hello")
    assert not check.faults()
    run, (record,) = check.run, check.run.view.damaged_records
    assert check.judged["corrupt"]
    assert host_fault_labels(run.view, record.node)
    assert cluster_state(run.view, run.now) == "NOTICE"
    run.send(ManualRequest(99, KeyRequest("get", "cart", node=record.node)))
    run.run(3)
    (record,), (rewrite,) = run.view.damaged_records, check.wiretap.rewrites
    assert record.repair.sender in (rewrite.source, "")
    assert not host_fault_labels(run.view, record.node)
    assert cluster_state(run.view, run.now) == "HEALTHY"
    assert any(line.text.startswith("repaired its record of cart") for line in run.view.events)


@pytest.mark.parametrize(
    ("steps", "plant", "fault"),
    [
        ("corrupt", lambda patch: patch.setitem(values._PLACEHOLDERS, "corrupt", ""), "hides a corrupt record"),
        ("corrupt", lambda patch: patch.setattr(corruption, "sorted_nodes", lambda _: ["n2"]), "false caption"),
        ("corrupt", lambda patch: patch.setattr(corruption, "NodeId", lambda _: "n2"), "false caption"),
        ("clock", lambda patch: patch.setattr(key_copies, "offset_text", lambda _: "+2h"), "false label"),
        ("clock", lambda patch: patch.setattr(clocks, "offset_text", lambda _: "+2h"), "but means"),
    ],
)  # fmt: skip
def test_planted_error_is_found(monkeypatch, steps, plant, fault) -> None:
    plant(monkeypatch)
    commands = {"corrupt": ("corrupt n4 cart", 8), "clock": COMMANDS["clock"][:2]}
    assert any(fault in each for each in check_of(*commands[steps]).faults())


@pytest.mark.parametrize("architecture", ["masterless", "failover", "majority"])
@pytest.mark.parametrize("offset", ["+1h", "-1h", "+2s", "-300ms"])
def test_writes_stay_saved_and_audited_under_a_wrong_clock(offset, architecture) -> None:
    cluster = StreamedCluster(profile="interactive", architecture=architecture)
    node = "n3" if architecture == "masterless" else "n1"
    for index, steps in enumerate(
        [
            (f"clock {node} {offset}",),
            (f"kill {node}", f"start {node}", 8),
            (f"clock {node} nothing",),
            (f"clock {node} {offset}",),
        ]
    ):
        cluster.run(*steps)
        began = cluster.now
        send(cluster, "put", node, f"value{index}")
        copies = followed_copies(cluster.scene)
        assert all(copy.is_saved for copy in copies.nodes.values() if copy.is_replica)
        assert began <= cluster.view.followed.versions[-1].written_at < began + 900 * MS
        fates = [write.fate for write in cluster.view.clients.own_writes]
        assert fates == [*["replaced"] * index, "stored"]
    assert "cat" in cluster.session.simulation.copies._written.keys


@pytest.mark.parametrize(("architecture", "node"), [("masterless", "n3"), ("failover", "n1")])
def test_overwriting_a_corrupt_record_is_no_loss(architecture, node) -> None:
    cluster = StreamedCluster(profile="interactive", architecture=architecture)
    send(cluster, "put", node, "meow")
    cluster.run(f"corrupt {node} cat", 3)
    send(cluster, "put", node, "purr")
    cluster.run(3)
    assert [write.fate for write in cluster.view.clients.own_writes] == ["replaced", "stored"]
    assert cluster_state(cluster.view, cluster.now) == "HEALTHY"
