"""Tests that the details of disk errors and network faults are read from structured fields. The
message text is parsed only for nodes of older releases, which lack those fields.
"""

from __future__ import annotations

from random import Random

from msgspec.structs import replace

from cluster.facts import Fact, FaultInjected, PersistFailed, SnapshotTaken
from cluster.inputs import ProcessMeasured, SnapshotQuery
from cluster.runtime.network.faults import TransportFault, TransportFaults
from cluster.values.members import NOBODY, NodeId
from tests.world import World
from tui.fold.fold import fold
from tui.status.state.legacy_findings import (
    disk_error_cause,
    fault_magnitude_by_peer,
    has_full_disk,
)
from tui.view.model import ClusterView

N1, N2 = NodeId("n1"), NodeId("n2")
OLD_TEXT = "the disk is full: free some space"  # verbatim


def test_full_disk_is_read_from_its_field_if_the_node_sends_one() -> None:
    fact = World(1).call("n1", SnapshotQuery())
    assert isinstance(fact, Fact)
    assert isinstance(fact.payload, SnapshotTaken)
    assert fact.payload.disk_full is False
    cases = (
        ("any", True, True),
        (OLD_TEXT, False, False),
        (OLD_TEXT, None, True),
        ("any", None, False),
    )
    for text, field, expected in cases:
        snapshot = replace(fact.payload, disk_error=text, disk_full=field)
        for payload in (snapshot, PersistFailed(text, field)):
            view = fold(ClusterView(), [replace(fact, payload=payload)])
            assert has_full_disk(view.nodes[N1]) is expected


def test_disk_cause_is_parsed_only_if_the_node_does_not_report_it() -> None:
    text = "mdb_txn_commit: File too large"  # verbatim
    for reported, expected in (("over quota", "over quota"), ("", "File too large")):
        world = World(1)
        event = ProcessMeasured(0, 0, disk_error=text, disk_cause=reported)
        world.node("n1").handle(event, world.now)
        fact = world.call("n1", SnapshotQuery())
        assert isinstance(fact, Fact)
        failures = [
            replace(fact, node=name, seq=fact.seq + 1, payload=PersistFailed(text, False, reported))
            for name in (N1, N2)
        ]
        for facts in ([fact], failures):
            node = fold(ClusterView(), facts).nodes[N1]
            assert disk_error_cause(node.refusal, node.disk_cause) == expected
        assert fold(ClusterView(), failures).events[-1].text.endswith(f"writes: {expected}")


def test_fault_amounts_are_the_same_from_fields_and_from_older_text() -> None:
    faults = TransportFaults(Random(1))
    faults.apply(TransportFault("delay", (N2,), "both", 0, 200))
    faults.apply(TransportFault("loss", (), "both", 0.3, 0))
    old_detail = "30% loss with everyone; 200 ms delay to n2"  # verbatim
    for kind, expected in (("delay", ((N2, 200),)), ("loss", ((NOBODY, 30),))):
        assert (
            fault_magnitude_by_peer(
                FaultInjected(kind, N1, (), "", faults.loss_or_delay_by_peer(kind))
            )
            == expected
        )
        assert fault_magnitude_by_peer(FaultInjected(kind, N1, (), old_detail)) == expected
