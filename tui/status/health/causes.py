"""Builds the alarms that diagnose a cause which membership alone does not show.

`network_checks`, `room_checks` and `voter_checks` derive these alarms from evidence that the nodes
report. The verdict shows the cause with a short next step, and `status` also prints the full text.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final, Literal, get_args

from cluster.values.findings import AlarmCode, Finding
from cluster.values.members import NodeId, natural_sort_key

Cause = Literal[
    "tcp-blocked", "too-many-files", "udp-blocked", "mtu-too-small",
    "rooms-file-missing", "rooms-file-differs", "room-kind-missing", "room-quarantined",
    "room-worker-fails",
    "founders-differ", "founders-not-started", "voters-down", "voters-lost-data",
    "founder-missing", "founder-without-vote",
]  # fmt: skip
"""Subcodes of these alarms. Scripts depend on them."""
CAUSES: Final[frozenset[str]] = frozenset(get_args(Cause))
SHORT_NAMES_MAX: Final = 3
"""The most nodes that a short text lists by name."""


def build_alarm(
    code: AlarmCode,
    subcode: Cause,
    nodes: Iterable[NodeId],
    *,
    impact: str,
    cause: str,
    next_step: str,
    short_text: str,
    short_step: str,
    link_screen: str = "",
    clients_served: bool = False,
    must_start: Iterable[NodeId] = (),
) -> Finding:
    """Create an alarm that describes a problem's impact, its cause and the next step. `short_text` is a
    brief but complete sentence that names the cause.
    """
    return Finding(
        code,
        impact,
        cause,
        sorted_nodes(nodes),
        must_start=sorted_nodes(must_start),
        next_step=next_step,
        short=short_text,
        link=link_screen,
        clients_served=clients_served,
        short_step=short_step,
        subcode=subcode,
        summary=f"{short_text}; {short_step}",
    )


def sorted_nodes(names: Iterable[NodeId]) -> tuple[NodeId, ...]:
    """Return the distinct names in natural order."""
    return tuple(sorted(set(names), key=natural_sort_key))
