"""Answers the front page's question, "Can you make it lose data?", from the simulator's disks.

An acknowledged write is lost if no disk has that write or a write that replaced it. The disks of
stopped nodes count, and so do hints, which are ordinary records on a node that isn't a replica.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

from cluster.observe.details.key_writes import version_id_of
from cluster.observe.details.short_values import shortened
from cluster.observe.view.followed_key import includes
from cluster.protocol.inputs import PacketReceived
from cluster.protocol.messages import Compound, ReplicaWrite
from cluster.protocol.store.ring import partition_of
from cluster.sim.hosts import Host
from cluster.sim.interactive.session import InteractiveSim
from cluster.util.grammar import joined
from cluster.values.members import NodeId
from cluster.values.replicas import Context
from tui.explain.followed import followed_copies
from tui.scene import Scene


class LostWrite(NamedTuple):
    key: str
    value: str
    wiped: tuple[NodeId, ...]
    """The nodes whose disks were erased after the write."""


def find_lost_write(simulation: InteractiveSim, scene: Scene) -> LostWrite | None:
    """Return the latest acknowledged write of the followed key that is lost, if there is one."""
    # The version of a master doesn't name the writes that it replaced.
    if simulation.world.config.architecture.kind != "masterless" or scene.frozen:
        return None
    copies, world = followed_copies(scene), simulation.world
    key = copies.key.encode(errors="replace")
    partition = partition_of(key, world.config.ring.partitions)
    histories = [each for host in world.hosts.values() for each in _histories(host, partition, key)]
    versions = {version_id_of(version): version for version in scene.view.followed.versions}
    for write in reversed(copies.writes):
        if write.outcome != "saved" or write.version_id is None:
            continue
        version = versions[write.version_id]
        if any(includes(history, {version.actor: version.counter}) for history in histories):
            continue
        losses = (loss for loss in simulation.faults.losses if loss.at >= write.began)
        if wiped := sorted({loss.node for loss in losses if loss.cause == "wipe"}):
            return LostWrite(copies.key, write.value, tuple(wiped))
    return None


def _histories(host: Host, partition: int, key: bytes) -> Iterator[Context]:
    """Yield the version vectors of a key that a host has stored, or will store when it resumes."""
    if (record := host.disk.record(partition, key)) is not None:
        yield record.versions.context
    for _, waiting in host.held:
        if isinstance(waiting, PacketReceived):
            body = waiting.packet.body
            for message in body.messages if isinstance(body, Compound) else (body,):
                if isinstance(message, ReplicaWrite) and message.key == key:
                    yield message.versions.context


def explain_loss(loss: LostWrite) -> str:
    write = f"{shortened(loss.key)} = {shortened(loss.value)}"
    return (
        f"{write} was acknowledged, but no disk has it any more. Wiping {joined(loss.wiped)} "
        "erased every copy before the cluster could make a new one."
    )
