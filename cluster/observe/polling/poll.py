"""The values that an adapter returns from one poll of an external system.

A field that the system doesn't report keeps its default.
"""

from __future__ import annotations

import os
from collections.abc import Mapping
from errno import ECONNREFUSED
from typing import Final

from msgspec import Struct

from cluster.facts.envelope import Basis, Payload
from cluster.observe.polling.diagnoses import DiagnosisTable
from cluster.observe.polling.errors import PollErrorKind
from cluster.values.members import Address, MemberState, NodeId
from cluster.values.observer.evidence import Evidence
from cluster.values.observer.findings import Finding
from cluster.values.observer.observed import (
    GroupView,
    NamedProcess,
    PeerTraffic,
    RecoveryStage,
    RingLayout,
    SkippedCheck,
)
from cluster.values.snapshot import (
    NO_MASTER,
    EngineInfo,
    FollowedMaster,
    HintCount,
    ProcessRow,
    RingTable,
    RunningApplication,
)

NO_ADDRESS = Address("")


DetailRow = tuple[str, str]
"""A label and a value in the details of a node."""


class PolledState(Struct, frozen=True):
    """The state of one member as another node reports it."""

    state: MemberState
    address: Address = NO_ADDRESS
    """The address that the member advertises, for display only."""
    is_former_name: bool = False
    """Whether the member is now listed under another name, so that this name has no row."""


class PolledNode(Struct, frozen=True):
    """One node's response to a poll."""

    name: NodeId
    opinions: dict[NodeId, PolledState]
    """The node's view of every member that it knows. It includes the node itself if the system
    reports that.
    """
    polled_address: Address = NO_ADDRESS
    """The address at which the node was polled."""
    engine: str = ""
    """The name and version of the node's software, such as "serf 0.9.4"."""
    started_at: int = 0
    """Start time of the node's process, in microseconds since the Unix epoch, or 0 if it is not
    reported.
    """
    health: int = 0
    """The node's local health score, if the system has one (Lifeguard). A score of 0 means healthy.
    """
    last_contact: dict[NodeId, int] = {}
    """Time when the node last heard directly from each member, by its own clock, in microseconds
    since the Unix epoch.
    """
    ring: RingTable | None = None
    syncing_partitions: tuple[int, ...] = ()
    """The partitions that the node is still copying from another node."""
    leadership: FollowedMaster = NO_MASTER
    """The master that the node follows and whether it leads any partitions, for systems that have
    masters.
    """
    confirmations: dict[NodeId, int] = {}
    """The number of confirmations for each member that the node suspects."""
    keys: int = 0
    operations_per_s: float = 0.0
    lag_us: int = 0
    resident_bytes: int = 0
    round_trips: dict[NodeId, int] = {}
    """Round-trip time to each other member, in microseconds. `EngineInfo.estimates` lists the
    metric if it is not measured.
    """
    extras: tuple[tuple[str, str], ...] = ()
    """Metrics that are specific to this system, as (label, value) pairs for display."""
    processes: tuple[ProcessRow, ...] = ()
    """The node's busiest processes. The same object is reused until they are read again."""
    applications: tuple[RunningApplication, ...] = ()
    """The node's applications and their processes. The same object is reused until they are read
    again.
    """
    groups: tuple[GroupView, ...] = ()
    """The node's view of each group that runs on it."""
    rings: dict[str, RingLayout] = {}
    """The node's view of each named ring. Equal layouts should be the same object, and the same
    dictionary should be reused until a ring changes. Never modify a dictionary after returning it.
    """
    traffic: dict[NodeId, PeerTraffic] = {}
    """The node's counters for each peer to which it is connected."""
    traffic_at: int = 0
    """Time at which `traffic` was read, in microseconds since the Unix epoch, or 0 if it was read
    in this poll.
    """
    hints: tuple[HintCount, ...] = ()
    """The hints that the node stores for each peer, counted in `EngineInfo.hint_unit`."""
    version: str = ""
    """The version of the node's software, or an empty string if it isn't reported."""


class Poll(Struct, frozen=True):
    """The result of polling all nodes of an external system once."""

    at: int
    """Time of the poll, in microseconds since the Unix epoch."""
    every_us: int
    """Maximum time since the previous poll, in microseconds. It limits the precision of derived
    timestamps.
    """
    rows: dict[NodeId, PolledNode]
    silent: dict[NodeId, str] = {}
    """The members that couldn't be read, each with its error message."""
    engine_info: EngineInfo | None = None
    """The system's name and the metrics that it reports. Screens use this to avoid showing zeros
    for the other metrics.
    """
    findings: tuple[Finding, ...] = ()
    """The problems that the adapter found, most severe first."""
    unsettled: bool = False
    """Whether a problem might be transient, so that a one-shot command should poll again."""
    electing: bool = False
    """Whether the poll is `unsettled` because of an election, which might have just started."""
    measuring: bool = False
    """Whether the poll is `unsettled` because a possible problem is being measured, which takes a
    few seconds.
    """
    tags: dict[NodeId, dict[str, str]] = {}
    """The tags that each member advertises, if the system supports tags."""
    suspicion_us: int = 0
    """Maximum duration of a suspicion, in microseconds, for systems that only log suspicions. A
    member that is still alive after this time has refuted the suspicion.
    """
    failures: dict[NodeId, PollErrorKind] = {}
    """The kind of failure for each member in `silent`."""
    named_processes: tuple[NamedProcess, ...] | None = None
    """The union of the registrations that the responding nodes report. None if they weren't read,
    in which case the previous list remains valid.
    """
    recovery: tuple[RecoveryStage, ...] = ()
    """The recovery stages that the adapter measured, in order. Stages for `named_processes` and
    `PolledNode.hints` are derived automatically.
    """
    skipped_checks: tuple[SkippedCheck, ...] = ()
    """The checks that couldn't be performed. The verdict lists them instead of reporting health."""
    evidence: Evidence | None = None
    """The facts that this poll has verified. Without them, the verdict is "unverified"."""
    pending: tuple[Finding, ...] = ()
    """The problems that are too recent for `findings`, from `FindingDebouncer.pending`. A one-shot
    command reports them if they are still present at its deadline.
    """
    diagnoses: DiagnosisTable | None = None
    """The table from which the severity of `findings` is derived. An adapter written for an earlier
    release has no table, and sets `Finding.clients_served` itself.
    """


def reported_states(observers: Mapping[NodeId, PolledNode], member: NodeId) -> set[MemberState]:
    return {row.opinions[member].state for row in observers.values() if member in row.opinions}


class LoggedFact(Struct, frozen=True):
    """An event that an external system reported between polls, for example in a log line."""

    at: int
    observer: NodeId
    payload: Payload
    basis: Basis


REFUSED: Final = os.strerror(ECONNREFUSED)
"""The operating system's message for a refused connection, which every adapter includes in its
error text.
"""


EVERY_S: Final = 0.25
"""Seconds between polls."""


ELECTION_S: Final = 2.0
"""Additional seconds to wait during an election, because most elections finish without
intervention.
"""
