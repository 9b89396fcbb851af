"""The rules for a node that starts from an older copy of its data directory."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from cluster.protocol.effects import DiskWrite, DropRecord, Halt
from cluster.protocol.inputs import Booted
from cluster.protocol.messages import Ack, Ping, PushPull, ReapAnswer, ReapCommit
from cluster.protocol.records.versions import has_value
from cluster.sim.hosts import Host
from tests.system.search.disk import SmallDisk
from tests.system.search.steps import Step

if TYPE_CHECKING:
    from tests.system.search.masterless.history import MasterlessHistory


@dataclass
class _Backup:
    """A copy of a node's disk."""

    name: str
    original: SmallDisk
    copy: SmallDisk
    commits: int
    informed: set[object] = field(default_factory=set)
    """The processes that have received a higher commit count from the original."""
    reaping: set[tuple[SmallDisk, bytes]] = field(default_factory=set)
    """The tombstones of the copy's values that an informed process has begun to remove."""
    witnesses: set[SmallDisk] = field(default_factory=set)
    """The disks that have committed such a removal, and so must remember the count."""


class CopyRules:
    def __init__(self, history: MasterlessHistory) -> None:
        self._history, self._require = history, history.require
        world = self._world = history.world
        self._backups: list[_Backup] = []
        self._commits_at_boot: dict[str, int] = {}
        for message in (Ping, Ack, ReapAnswer, ReapCommit):
            world.on_input[message].append(self._on_commit_count)
        world.on_input[Booted].append(self._on_boot)
        world.on_input[PushPull].append(self._on_push_pull)
        world.on_effect[DropRecord].append(self._on_drop)
        world.on_durable.append(self._on_durable)

    def on_backup(self, name: str, copy: SmallDisk) -> None:
        self._backups.append(_Backup(name, self._world.host(name).disk, copy, copy.commits))

    def _on_boot(self, step: Step, booted: Booted) -> None:
        self._commits_at_boot[step.name] = booted.commits

    def _on_commit_count(self, step: Step, message: Ping | Ack | ReapAnswer | ReapCommit) -> None:
        for backup in self._backups:
            is_original = self._world.host(backup.name).disk is backup.original
            if step.sender == backup.name and is_original and message.commits > backup.commits:
                backup.informed.add(step.host.node)

    def _on_drop(self, step: Step, drop: DropRecord) -> None:
        if type(step.cause) not in (ReapAnswer, ReapCommit):
            return
        for backup in self._backups:
            is_deleted = has_value(backup.copy.committed(drop.partition, drop.key))
            if is_deleted and step.host.node in backup.informed:
                backup.reaping.add((step.host.disk, drop.key))

    def _on_durable(self, host: Host, writes: tuple[DiskWrite, ...]) -> None:
        for backup in self._backups:
            drops = (write for write in writes if type(write) is DropRecord)
            is_informed = host.node in backup.informed
            if is_informed and any((host.disk, drop.key) in backup.reaping for drop in drops):
                backup.witnesses.add(host.disk)

    def _on_push_pull(self, step: Step, view: PushPull) -> None:
        for backup in self._backups:
            is_unchanged = self._commits_at_boot[step.name] == backup.commits
            if step.host.disk is not backup.copy or not is_unchanged or not view.answer:
                continue
            self._require(
                self._world.hosts[step.sender].disk not in backup.witnesses
                or any(type(effect) is Halt for effect in step.effects),
                "older-copy-runs",
                f"{step.name} keeps running on a copy with a deleted value, although {step.sender} "
                "has removed the tombstone, and had seen later commits of the original",
            )
