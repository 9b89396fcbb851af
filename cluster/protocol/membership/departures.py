"""Decides whether a member may leave or drain. The node and the `plan` command both use this rule."""

from __future__ import annotations

from collections.abc import Collection, Sequence

from cluster.config import ArchitectureName
from cluster.values.members import natural_sort_key


def reason_to_stay(
    architecture: ArchitectureName,
    founders: Sequence[str],
    write_quorum: int,
    *,
    departing: Collection[str],
    running: Collection[str],
) -> str:
    """Return the reason why members must not leave or drain, or an empty string if they may.

    `running` has the members that are running, and that are not drained. Without the departing
    members, they must still be able to acknowledge a write.
    """
    remaining = set(running).difference(departing)
    match architecture:
        case "single" | "primary":
            master = founders[0]
            if master in departing:
                return f"{master} is the fixed master, without which no write can succeed"
            if master not in remaining:
                return f"the fixed master {master} is not running, so no write can succeed"
            return ""
        case "majority":
            return _quorum_shortfall(remaining.intersection(founders), write_quorum, "founder")
        case "masterless" | "failover":
            return _quorum_shortfall(remaining, write_quorum, "member")


def _quorum_shortfall(remaining: Collection[str], write_quorum: int, noun: str) -> str:
    if len(remaining) >= write_quorum:
        return ""
    needed = f"a write needs {write_quorum} running {noun}{'s' if write_quorum > 1 else ''}"
    if not remaining:
        return f"{needed}, but no {noun} would remain"
    return f"{needed}, but only {', '.join(sorted(remaining, key=natural_sort_key))} would remain"
