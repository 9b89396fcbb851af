"""Lists the health checks that couldn't run on the nodes of a Redis cluster."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import Final

from cluster.values.findings import Finding
from cluster.values.members import NodeId
from cluster.values.observed import SkippedCheck
from masterless_addons.systems.redis.client import RedisServer
from masterless_addons.systems.redis.replies import PAUSE_PROBE
from masterless_addons.systems.redis.versions import unknown_version_reason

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
    gaps: dict[tuple[str, str], list[NodeId]] = {}
    for name, server in servers.items():
        info = server.info
        if "run_id" not in info:
            gaps.setdefault((_FROM_INFO, "INFO is not permitted"), []).append(name)
        elif version := unknown_version_reason(info):
            gaps.setdefault(("the meaning of the replies", version), []).append(name)
        if server.unknown_entry:
            reason = f"CLUSTER NODES has an unknown entry ({server.unknown_entry})"
            gaps.setdefault(("the member list", reason), []).append(name)
        if server.lines and "cluster_state" not in info:
            gaps.setdefault(("the cluster state", "CLUSTER INFO is not permitted"), []).append(name)
        if info.get(PAUSE_PROBE) == "denied":
            gaps.setdefault(("write pauses", "PFCOUNT is not permitted"), []).append(name)
    for finding in findings:
        if finding.code == "began-empty":
            gaps["data loss", "all masters restarted without data"] = []
        if finding.subcode == "not-in-cluster":  # Clients that use its address aren't served.
            gaps["requests to every listed address", "a node is outside the cluster"] = []
        if reason := _UNREAD_REASONS.get(finding.subcode):
            gaps.setdefault((_FROM_INFO, reason), []).extend(finding.nodes)
    for (subject, reason), names in gaps.items():
        yield SkippedCheck(subject, reason, tuple(sorted(names)))
