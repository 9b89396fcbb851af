"""Finds the running rooms whose calls fail because of a broken link or of another node's disk.

A room's node reports the replicas that it has marked as dead. It doesn't know its callers' links or
its peers' disks, so this module adds what those nodes report.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from cluster.observe.health.rule import Rule
from cluster.observe.health.statements import SHORT_NAMES_MAX, info_finding, sorted_nodes
from cluster.observe.health.symptoms import Symptom
from cluster.observe.state.assessment import Assessment, Side
from cluster.observe.state.nodes.diagnoses import FAILED_DISK
from cluster.observe.state.reachability import cut_peers
from cluster.observe.state.system import is_inspected
from cluster.protocol.store.ring import partition_of
from cluster.util.grammar import counted, joined
from cluster.values.members import NodeId
from cluster.values.observer.findings import Finding
from cluster.values.rooms import room_key
from cluster.values.voters import StrictQuorum


def check_room_paths(assessment: Assessment) -> Iterator[Finding]:
    view = assessment.view
    if assessment.is_external or not view.rooms.by_name:
        return
    hosts: list[NodeId] = []
    unread = assessment.nodes_with("unread")  # Their rooms are unknown.
    blocked = 0
    for side in assessment.sides:
        cuts = cut_peers(view, side.nodes)
        hosts += [name for name in cuts if view.rooms.instance_counts.get(name) or name in unread]
        blocked += _count_rooms_without_majority(assessment, side, cuts)
    if hosts:
        names = sorted_nodes(hosts)
        text = f"Calls to the rooms on {joined(names, SHORT_NAMES_MAX)} fail across a broken link"
        yield info_finding(
            "rooms-cut-off", text, "Some room calls fail", subcode="link", nodes=names
        )
    if blocked:
        rooms = counted(blocked, "room without `merge`", "rooms without `merge`")
        text = f"{rooms} cannot store changes on a majority of replicas"
        yield info_finding("rooms-cut-off", text, "Some room calls fail", subcode="replicas")
    elif unread and is_inspected(view) and (assessment.down or not assessment.is_calm):
        # Beside a failure, a room's majority can need such a node, whose disk might be full.
        text = f"Whether room calls work depends on {joined(unread, SHORT_NAMES_MAX)} (not read)"
        yield info_finding("rooms-cut-off", text, subcode="unread", nodes=unread)


def _count_rooms_without_majority(
    assessment: Assessment, side: Side, cuts: dict[NodeId, set[NodeId]]
) -> int:
    """Count the rooms without `merge` that run on a side, but can't store a checkpoint."""
    view, ring, failed = assessment.view, side.ring, assessment.nodes_with(*FAILED_DISK)
    if ring is None or not (failed or cuts):
        return 0
    codes = (view.nodes[name].room_code for name in side.nodes)
    kinds = {kind for code in codes if code is not None for kind in code.exclusive_kinds}
    count = 0
    for room in view.rooms.by_name.values() if kinds else ():
        for instance in room.instances:
            is_running = instance.state == "serving" and instance.node in side.nodes
            if room.behaviour not in kinds or not is_running:
                continue
            partition = partition_of(room_key(room.name), ring.partitions)
            owners = tuple(ring.members[index] for index in ring.owners[partition])
            usable = set(side.holders[partition]).difference(failed, cuts.get(instance.node, ()))
            if instance.node in failed or not StrictQuorum((owners,)).is_met_by(usable):
                count += 1
    return count


RULES: Final = (
    Rule(
        "rooms-cut-off",
        check_room_paths,
        "info",
        "Some running rooms can't serve every call. The broken link or the failed disk has its own alarm.",
        subcodes={
            "link": "A call goes directly to its room's node, so it fails if that link is broken.",
            "replicas": "Most replicas of a room without `merge` are absent, unreachable, "
            "incomplete or on a failed disk.",
            "unread": "During a failure, some rooms can depend on a member that wasn't read.",
        },
        explains=Symptom.ROOMS_WELL,
        tone="warn",
        shown="always",
        dashboard="background",
        screen="rooms",
    ),
)
