"""The facts that observers, launchers and workloads report. A node reports none of them."""

from __future__ import annotations

from typing import Literal

import msgspec
from msgspec import Struct

from cluster.values.members import Address, NodeId
from cluster.values.observer.certificates import ObservedCertificate
from cluster.values.observer.evidence import Evidence
from cluster.values.observer.findings import Finding
from cluster.values.observer.observed import (
    LinkTraffic,
    NamedProcess,
    NodeRecovery,
    ObservedGroup,
    ObservedRing,
    SkippedCheck,
)
from cluster.values.observer.process_messages import (
    LinkCount,
    MessageCount,
    MessageUpdate,
    ProcessMessage,
)
from cluster.values.observer.request_failures import RequestFailure
from cluster.values.observer.writes import FaultAudit, NodeWrites, WriteSpan
from cluster.values.replicas import ReplicaJson


class ProcessObserved(Struct, frozen=True, array_like=True, tag="proc.state"):
    """The launcher observed the state of a node's process, such as running or paused. This event is
    the only direct evidence that a node was killed.
    """

    subject: NodeId
    state: Literal["starting", "running", "paused", "gone"]
    pid: int
    http_address: Address = msgspec.field(name="window")


class KeyFollowed(Struct, frozen=True, array_like=True, tag="key.follow"):
    """An observer began to watch what the nodes store for one key, instead of any earlier key."""

    key: str
    replaces: str = ""
    """The earlier key, if the demo switched because a fault missed all replicas of that key."""


class CopyObserved(Struct, frozen=True, array_like=True, tag="key.copy"):
    """An observer found a change in what one node stores for the followed key.

    This is the only fact that contains stored values. Nodes never report it.
    """

    key: str
    subject: NodeId
    held: ReplicaJson | None
    """The node's own record, or None if the node didn't respond."""


class DisksAudited(Struct, frozen=True, array_like=True, tag="key.audit"):
    """An observer read a key that the user has written from the nodes' own disks.

    A node that is in neither field couldn't be read. Nodes never report this fact.
    """

    key: str
    stored: tuple[ReplicaJson, ...]
    """The records that exist, with their versions but without their values."""
    empty: tuple[NodeId, ...]
    """The nodes that have no record of the key."""


class HttpConnectionLost(Struct, frozen=True, array_like=True, tag="window.close"):
    """An observer lost its connection to a node's HTTP API. The node itself may still be running."""

    subject: NodeId
    why: str = ""
    """Error message for the lost connection, if available."""
    answered: int = 0
    """Time of the node's last response to a polling observer, or to another node if it never
    responded to the observer. 0 if unknown.
    """
    failure: str = ""
    """The kind of a failed poll, such as "timeout" or "auth". Empty if unknown."""


class HttpConnectionProbed(Struct, frozen=True, array_like=True, tag="window.try"):
    """A node's HTTP API started or stopped accepting new connections, or now fails in a different
    way.

    The observer tests this by opening a new connection, as a client would. The node's events may
    still arrive over an older connection.
    """

    subject: NodeId
    why: str = ""
    """Description of the failure, such as "refuses connections", or an empty string on success."""


class ClockCompared(Struct, frozen=True, array_like=True, tag="clock.off"):
    """An observer found that a node's clock differs from its own, or matches it again.

    From then on, the observer converts that node's timestamps to its own clock.
    """

    subject: NodeId
    ahead_us: int
    """Offset of the node's timestamps, in microseconds. Negative if they are behind, and 0 if the
    offset is negligible.
    """
    correction_us: int = 0
    """Change of the offset between the two system clocks since the node and the observer started."""
    step_us: int = 0
    """The node's `SnapshotTaken.clock_step_us`, or 0 if that or `ahead_us` is negligible."""

    @property
    def system_ahead_us(self) -> int:
        """Offset between the system clocks of the node and the observer, in microseconds."""
        return self.ahead_us + self.correction_us


class WorkloadCounted(Struct, frozen=True, array_like=True, tag="load.count"):
    """The workload's cumulative totals, and its rates over the last interval."""

    acknowledged: int
    maybe: int
    failed: int
    unreadable: int
    """Number of acknowledged writes that the last audit couldn't read, or -1 before the first
    audit.
    """
    audited: int
    """Number of writes that the last audit read."""
    interval_us: int
    attempts: int
    successes: int
    answered: float = -1.0
    """Fraction of all operations that were served (see `cluster.analysis.history`), or -1 if there
    were none.
    """
    outage_us: int = 0
    """Longest period in which requests were waiting and none was served, in microseconds. It
    includes an ongoing outage.
    """
    audits: int = 0
    """Number of completed audits. It distinguishes consecutive audits that have the same result."""
    unwritten_us: int = 0
    """Longest period in which writes were waiting and none succeeded, in microseconds. It includes
    an ongoing outage. Reads may have succeeded during this period.
    """
    unanswered: int = 0
    """Number of the `unreadable` writes whose read failed, so that they might still exist."""
    current_outage_us: int = 0
    """Time for which requests have been waiting while none was served, in microseconds."""
    write_outages: tuple[tuple[int, int], ...] = ()
    """The outages of writes that ended in this interval or still last. Each has its start and its
    end, in microseconds before this report.
    """
    hot_key: str = ""
    """The key that most requests read, or an empty string."""

    @property
    def lost(self) -> int:
        """Number of acknowledged writes that a successful read of the last audit didn't return."""
        return max(0, self.unreadable) - self.unanswered


class WritesCounted(Struct, frozen=True, array_like=True, tag="writes.count"):
    """A workload's totals for each node that it writes through. An omitted node is unchanged."""

    nodes: tuple[NodeWrites, ...]
    source: str = ""
    """The name of the workload's file, or an empty string for a built-in workload."""
    reads_back: bool = True
    """Whether the workload can read its writes back."""
    awaits_audit: bool = False
    """Whether a fault or a change of members has happened since the last complete audit."""


class WritesAudited(Struct, frozen=True, array_like=True, tag="writes.audit"):
    """A workload read its acknowledged writes back. The result replaces that of earlier audits."""

    checked: int
    lost: int = 0
    """Number of writes that no node has."""
    missing: int = 0
    """Number of writes that only some nodes have."""
    unreadable: int = 0
    """Number of writes whose reads failed."""
    spans: tuple[WriteSpan, ...] = ()
    """When and through which nodes those writes were acknowledged."""
    after: str = ""
    """The faults that preceded the audit, such as "partition n1, heal"."""
    sampled: bool = False
    """Whether this is an audit of the quiz workload, which may read only a sample."""
    latest: FaultAudit | None = None
    """What this audit found that the earlier audits didn't."""
    missing_on: tuple[NodeId, ...] = ()
    """The nodes that don't find some of the missing writes."""
    unreadable_on: tuple[NodeId, ...] = ()


class RoomCounted(Struct, frozen=True, array_like=True, tag="room.count"):
    """A client queried a quiz room for the number of answers that it stores."""

    room: str
    keep: str
    """The room's durability mode (`cluster.values.rooms.Durability`)."""
    acknowledged: int
    """Number of answers that the room had acknowledged to this client."""
    held: int


class WatchSampled(Struct, frozen=True, array_like=True, tag="watch.sample"):
    """A summary of a large cluster.

    The observer can't follow every node of such a cluster, so it follows only the nodes in
    `watched`. The launcher computes the counts over all nodes.
    """

    nodes: int
    """Number of running node processes."""
    watched: tuple[NodeId, ...]
    views: int
    """Number of distinct membership views among the nodes."""
    agreeing: int
    """Number of nodes that have the most common view."""


class ServiceObserved(Struct, frozen=True, array_like=True, tag="service.seen"):
    """An update about a monitored external cluster, such as Redis. Either its list of health
    problems or its polling interval has changed.
    """

    findings: tuple[Finding, ...] = msgspec.field(name="troubles")
    """All current findings, most severe first."""
    every_us: int
    """Recent interval between polls, in microseconds."""
    tags: dict[NodeId, dict[str, str]] = {}
    """The tags of each member whose tags have changed."""
    confirming: bool = False
    """Whether the adapter is confirming a possible problem that isn't in `findings` yet."""


class GroupsObserved(Struct, frozen=True, array_like=True, tag="service.groups"):
    """The membership of a group in an external system changed."""

    groups: tuple[ObservedGroup, ...]
    """All current groups. Those on which the nodes disagree come first."""


class RingsObserved(Struct, frozen=True, array_like=True, tag="service.rings"):
    """An event reporting a change to an external system's named rings.

    Either a ring itself has changed, or the set of nodes that report the ring has changed.
    """

    rings: tuple[ObservedRing, ...]
    """The current rings. If there are too many, those with problems are kept."""
    total: int
    """Number of named rings in the cluster."""


class TrafficObserved(Struct, frozen=True, array_like=True, tag="service.traffic"):
    """The traffic between the nodes of an external system changed."""

    links: tuple[LinkTraffic, ...]


class NamesObserved(Struct, frozen=True, array_like=True, tag="service.names"):
    """Named processes of an external system were registered or unregistered."""

    added: tuple[NamedProcess, ...]
    removed: tuple[NamedProcess, ...]
    total: int
    """Number of named processes in the cluster, including those that are only counted."""


class RecoveryObserved(Struct, frozen=True, array_like=True, tag="service.recovery"):
    """An external system made progress in its recovery from the failure of a node."""

    recovery: NodeRecovery


class ChecksSkipped(Struct, frozen=True, array_like=True, tag="service.skipped"):
    """An event reporting a change in which health checks an adapter can't perform."""

    checks: tuple[SkippedCheck, ...]


class EvidenceObserved(Struct, frozen=True, array_like=True, tag="service.evidence"):
    """An event reporting a change in what an adapter has verified about its cluster."""

    evidence: Evidence | None


class CertificatesObserved(Struct, frozen=True, array_like=True, tag="tls.seen"):
    """An event reporting a change in the TLS certificates that masterless nodes present."""

    certificates: tuple[ObservedCertificate, ...]


class FailuresObserved(Struct, frozen=True, array_like=True, tag="window.causes"):
    """An event reporting a change in the causes of an observer's failed requests to masterless nodes."""

    failures: dict[NodeId, RequestFailure]


class MessagesObserved(Struct, frozen=True, array_like=True, tag="app.messages"):
    """An application's processes sent messages between nodes. Apply `messages` before `updates`."""

    messages: tuple[ProcessMessage, ...]
    updates: tuple[MessageUpdate, ...] = ()


class MessagesCounted(Struct, frozen=True, array_like=True, tag="app.count"):
    """The traffic between an application's nodes in the last `interval_us`."""

    interval_us: int
    counts: tuple[MessageCount, ...]
    links: tuple[LinkCount, ...]
    unlisted: int = 0
    """Number of messages in `counts` that were skipped, and are in no `MessagesObserved`."""
