"""The first step for a server of any external system that accepts connections but doesn't respond.

The kernel completes a connection even if the process can't accept it. A server that has run out of
file descriptors or memory therefore looks like a paused one, and a restart under the same limit
doesn't repair it.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace

from cluster.util.grammar import joined
from cluster.values.members import NodeId
from cluster.values.observer.findings import Finding

_LIMITS: Final = "limits (open files, memory)"
CHECK_HUNG_SERVER: Final = f"check its log and its {_LIMITS}"
"""The step in an error message about one server."""


def with_hang_step(finding: Finding, hung: Sequence[NodeId]) -> Finding:
    """Return a copy of the finding whose advice starts with the log and the limits of these nodes.

    If an outage lasts until an operator acts, the shortest form remains the action that ends it.
    """
    step = f"check the log and the {_LIMITS} of {joined(hung)}"
    short = f"check the log and limits of {joined(hung, 2)}"
    remedy = finding.first_step or finding.short_step or next(iter(finding.steps), "")
    return replace(
        finding.with_steps([step, *finding.steps]),
        first_step=f"{short}; {remedy}" if remedy else "",
        short_step=(finding.short_step or remedy) if finding.must_start else short,
    )
