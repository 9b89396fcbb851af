"""Lists the health checks that couldn't run on the nodes of a Redis cluster."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import Final

from cluster.values.findings import Finding
from cluster.values.members import NodeId
from cluster.values.observed import SkippedCheck
from tui.engines.redis.replies import PAUSE_PROBE

_FROM_INFO: Final = "writes, keys and replication"
_UNREAD_REASONS: Final = {
    "announced-address": "unreachable from here",
    "login-rejected": "login rejected",
}
"""The reason to display for each subcode of a finding about nodes that can't be polled."""


def skipped_checks(
    infos: Mapping[NodeId, Mapping[str, str]], findings: Iterable[Finding]
) -> Iterator[SkippedCheck]:
    """Yield each check that couldn't be performed, with the reason and the affected nodes.

    `infos` contains the `INFO` fields of each responding node.
    """
    gaps: dict[tuple[str, str], list[NodeId]] = {}
    for name, info in infos.items():
        if "run_id" not in info:
            gaps.setdefault((_FROM_INFO, "INFO is not permitted"), []).append(name)
        if "cluster_state" not in info:
            gaps.setdefault(("the cluster state", "CLUSTER INFO is not permitted"), []).append(name)
        if info.get(PAUSE_PROBE) == "denied":
            gaps.setdefault(("write pauses", "PFCOUNT is not permitted"), []).append(name)
    for finding in findings:
        if reason := _UNREAD_REASONS.get(finding.subcode):
            gaps.setdefault((_FROM_INFO, reason), []).extend(finding.nodes)
    for (subject, reason), names in gaps.items():
        yield SkippedCheck(subject, reason, tuple(sorted(names)))
