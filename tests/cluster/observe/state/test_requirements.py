"""One test for each rule of `cluster.observe.state.requirements`."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from cluster.observe.rings.ring_ranges import build_layout
from cluster.observe.state.requirements import (
    FaultTolerance,
    fault_tolerance,
    health_evidence,
    unmet_requirements,
)
from cluster.observe.view.model import ClusterView
from cluster.observe.view.rooms import RoomInstance, RoomsView, RoomView
from cluster.values.members import NodeId
from cluster.values.observer.evidence import Evidence, Requirement
from cluster.values.observer.observed import RingLayout
from cluster.values.rooms import Token
from cluster.values.snapshot import DrainRow, FollowedMaster, VotingState
from tests.cluster.observe.scenarios import changed, quiet

N1, N2, N3, N4 = NAMES = tuple(map(NodeId, ("n1", "n2", "n3", "n4")))
RING = build_layout(RingLayout((), (), (), 0, 3), {0: [N1, N2], 3: [N2, N3, N4]})


def requirements(view: ClusterView, kind: str) -> list[tuple[tuple[NodeId, ...], int]]:
    """Return the usable nodes and the needed number for each requirement of one kind."""
    found = health_evidence(view, view.at).requirements
    return [(each.nodes, each.needed) for each in found if each.kind == kind]


def survives(view: ClusterView, *stopped: NodeId) -> bool:
    return not unmet_requirements(health_evidence(view, view.at), stopped)


def with_master(architecture: str, founders: tuple[NodeId, ...] = ()) -> ClusterView:
    voting = VotingState(founders, "voter", True) if founders else None
    view = changed(quiet(4), architecture=architecture, voting=voting)
    return changed(view, N1, rule=FollowedMaster(N1, 1, True))


@pytest.mark.parametrize(("voters", "needed"), [(1, 1), (2, 2), (3, 2), (4, 3)])
def test_majority_is_more_than_half_of_the_founders(voters, needed):
    view = with_master("majority", NAMES[:voters])
    assert requirements(view, "quorum") == [(NAMES[:voters], needed)]


def test_all_members_vote_if_no_node_reports_the_founders():
    assert requirements(with_master("majority"), "quorum") == [(NAMES, 3)]


@pytest.mark.parametrize("role", ["empty", "restored", "damaged"])
def test_voter_without_an_intact_disk_does_not_count(role):
    view = changed(with_master("majority", NAMES), N4, voting=VotingState(NAMES, role, True))
    assert requirements(view, "quorum") == [((N1, N2, N3), 3)]


@pytest.mark.parametrize("architecture", ["single", "primary"])
def test_fixed_master_cannot_be_replaced(architecture):
    assert not survives(with_master(architecture), N1)
    assert survives(with_master(architecture), N2)


def test_failover_needs_any_one_node_and_names_its_leader():
    view = with_master("failover")
    assert survives(view, N1, N2, N3)
    assert health_evidence(view, view.at).requirements[0].leader == N1


def test_full_disk_counts_for_reads_only_and_a_stopped_node_for_nothing():
    view = changed(changed(quiet(4), N3, disk_error_at=quiet(4).at), N4, process="gone")
    assert requirements(view, "quorum") == [((N1, N2), 2), ((N1, N2, N3), 2)]


def test_node_outside_the_ring_counts_for_no_quorum():
    view = changed(quiet(4), ring=quiet(3).nodes[N1].ring)
    assert requirements(view, "quorum") == [((N1, N2, N3), 2)] * 2


def test_stopped_node_is_a_member_but_a_departed_node_is_not():
    view = changed(changed(quiet(4), N3, process="gone"), N4, departed=True)
    assert health_evidence(view, view.at).members == (N1, N2, N3)


def test_view_without_a_ring_has_no_evidence():
    view = changed(quiet(3), ring=None)
    assert health_evidence(view, view.at) == Evidence(())


@pytest.mark.parametrize(("write_quorum", "tolerated"), [(1, False), (2, True)])
def test_proof_of_absence_needs_owners_that_overlap_every_write(write_quorum, tolerated):
    assert survives(changed(quiet(3), write_quorum=write_quorum), N1) == tolerated


def test_owner_does_not_count_for_a_partition_that_it_is_receiving():
    view = changed(quiet(3), N3, filling_partitions=(5,))
    assert survives(view, N3)
    unmet = unmet_requirements(health_evidence(view, view.at), [N1])
    assert [each.ranges for each in unmet] == [1, 1]


def test_unfinished_drain_or_transfer_needs_its_node():
    view = changed(quiet(4), N1, drain=DrainRow(False, False, 1, 0, ""))
    view = changed(view, N2, drain=DrainRow(False, True, 0, 0, ""))
    view = changed(view, N3, filling=1)
    assert requirements(view, "operation") == [((N1,), 1), ((N3,), 1)]


@pytest.mark.parametrize(
    ("keep", "hosts"), [("memory", (N1,)), ("heir", (N1,)), ("checkpoint", NAMES)]
)
def test_only_a_room_with_checkpoints_survives_its_node(keep, hosts):
    instance = RoomInstance(N1, 1, Token(), "serving", 0)
    room = RoomView("lobby", 0, instances=(instance,), keep=keep)
    view = replace(quiet(4), rooms=RoomsView({"lobby": room}, instance_counts={N1: 1}))
    assert requirements(view, "data") == [*requirements(quiet(4), "data"), (hosts, 1)]


@pytest.mark.parametrize(
    ("nodes", "ring", "unmet", "single_points"),
    [
        ((N1, N2, N3), None, 0, ()),
        ((N1, N2), None, 0, (N1, N2)),
        ((N1,), None, 1, ()),
        (NAMES, RING, 0, (N1, N2)),
        ((N2, N3), RING, 1, (N2, N3)),
    ],
)
def test_nodes_without_a_spare_are_single_points_of_failure(nodes, ring, unmet, single_points):
    result = fault_tolerance(Evidence(NAMES, (Requirement("data", "keys", nodes, 2, ring),)))
    assert (len(result.unmet), result.single_points, result.operations) == (
        unmet,
        single_points,
        (),
    )


@pytest.mark.parametrize("nodes", [(), (N1,)])
def test_operation_is_listed_apart_from_the_fault_tolerance(nodes):
    evidence = Evidence(NAMES, (Requirement("operation", "a drain", nodes),))
    assert fault_tolerance(evidence) == FaultTolerance((), (), (), ("a drain",))


def test_voter_with_corrupt_records_does_not_count_until_they_are_repaired():
    voting = VotingState(NAMES, "voter", True, corrupt_records=1)
    view = changed(with_master("majority", NAMES), N4, voting=voting)
    assert requirements(view, "quorum") == [((N1, N2, N3), 3)]
    assert requirements(view, "operation") == [((N4,), 1)]
