"""Lists the health checks that couldn't run on the nodes of a Redis cluster."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import Final

from msgspec.structs import replace

from cluster.values.members import NodeId
from cluster.values.observer.findings import Finding
from cluster.values.observer.observed import SkippedCheck
from masterless.adapters.redis.client import RedisServer
from masterless.adapters.redis.replies import PAUSE_PROBE
from masterless.adapters.redis.versions import unknown_version_reason

_FROM_INFO: Final = "writes, keys and replication"
_UNREAD_REASONS: Final = {
    "announced-address": "unreachable from here",
    "login-rejected": "login rejected",
}
"""The reason to display for each subcode of a finding about nodes that can't be polled."""


def skipped_checks(
    servers: Mapping[NodeId, RedisServer], findings: Iterable[Finding]
) -> Iterator[SkippedCheck]:
    """Yield each check that couldn't be performed, with the reason and the affected nodes.

    `servers` contains the responding nodes. Only those that report a view get `CLUSTER INFO`.
    """
    gaps: dict[SkippedCheck, list[NodeId]] = {}
    for name, server in servers.items():
        for subject, reason in _unavailable_checks(server):
            gaps.setdefault(SkippedCheck(subject, reason, is_lasting=True), []).append(name)
    for finding in findings:
        if (finding.code, finding.subcode) == ("began-empty", "all-masters"):
            gaps[SkippedCheck("data loss", "all masters restarted without data")] = []
        if finding.subcode == "not-in-cluster":  # Clients that use its address aren't served.
            subject = "requests to every listed address"
            gaps[SkippedCheck(subject, "a node is outside the cluster")] = []
        if reason := _UNREAD_REASONS.get(finding.subcode):
            gap = SkippedCheck(_FROM_INFO, reason, is_lasting=finding.subcode == "login-rejected")
            gaps.setdefault(gap, []).extend(finding.nodes)
    for gap, names in gaps.items():
        yield replace(gap, nodes=tuple(sorted(names)))


def _unavailable_checks(server: RedisServer) -> Iterator[tuple[str, str]]:
    """Yield the subject and the reason of each check that a node's permissions or version prevent."""
    info = server.info
    if "run_id" not in info:
        yield _FROM_INFO, "INFO is not permitted"
    elif version := unknown_version_reason(info):
        yield "the meaning of the replies", version
    if server.unknown_entry:
        yield "the member list", f"CLUSTER NODES has an unknown entry ({server.unknown_entry})"
    if server.lines and "cluster_state" not in info:
        yield "the cluster state", "CLUSTER INFO is not permitted"
    if info.get(PAUSE_PROBE) == "denied":
        yield "write pauses", "PFCOUNT is not permitted"
