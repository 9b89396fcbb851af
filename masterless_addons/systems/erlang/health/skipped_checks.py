"""Collects the health checks that couldn't be performed on the nodes of a cluster."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Final

from cluster.values.members import NodeId
from cluster.values.observed import SkippedCheck
from masterless_addons.systems.erlang.node_details import UNCHECKED_LIBRARIES, NodeResponses
from masterless_addons.systems.erlang.replies import SubjectAndReason, format_name_list

OTP_RELEASES: Final = tuple(map(str, range(23, 30)))
"""The releases whose internal tables and function names the readers know."""


def find_unsupported_checks(responses: NodeResponses) -> Iterator[SubjectAndReason]:
    """Yield a `(subject, reason)` pair for each library, response or release on a node that no
    check understands.
    """
    if not responses.broker:  # RabbitMQ's own checks cover the libraries that it uses.
        for library in sorted(UNCHECKED_LIBRARIES.intersection(responses.applications)):
            yield library, "masterless doesn't compare its state between nodes"
    if responses.unread:
        yield (
            f"the result of {format_name_list(sorted(responses.unread))}",
            "it could not be decoded",
        )
    if responses.release not in OTP_RELEASES:
        reason = f"masterless knows only OTP {OTP_RELEASES[0]} to {OTP_RELEASES[-1]}"
        yield f"OTP {responses.release or 'of an unknown release'}", reason


def merge_skipped_checks(
    reasons_by_node: Mapping[NodeId, Mapping[str, str]],
) -> tuple[SkippedCheck, ...]:
    """Merge the skipped checks of all nodes.

    Return one entry for each combination of subject and reason. Each entry lists the nodes that it
    applies to.
    """
    nodes: dict[SubjectAndReason, list[NodeId]] = {}
    for name, reasons in sorted(reasons_by_node.items()):
        for entry in reasons.items():
            nodes.setdefault(entry, []).append(name)
    return tuple(SkippedCheck(*entry, tuple(names)) for entry, names in nodes.items())
