"""Says how long a recovery can wait for anti-entropy, which under `lan` would seem stuck.

The times follow the schedule in `cluster.protocol.store.antientropy`: the longer interval of a pair is one and
a half periods, and the first comparison after a return is due after a quarter of the interval.
"""

from __future__ import annotations

from typing import Final

from cluster.analysis.incidents.model import Incident, IncidentStage
from cluster.config import PROFILES, SECOND
from cluster.observe.view.model import ClusterView

_NOTICEABLE_US: Final = 5 * SECOND


def comparison_wait_suffix(
    view: ClusterView, now: int, incident: Incident, stage: IncidentStage
) -> str:
    """Return a remark in parentheses, or nothing unless the stage has a long wait for a comparison."""
    if stage.wait_code != "tree-comparison":
        return ""
    return comparison_time_suffix(view, now - incident.stage("back").ended)


def comparison_time_suffix(view: ClusterView, waited_us: int) -> str:
    """Return the remark for a node that returned `waited_us` ago, or nothing if rounds are frequent."""
    profiles = {node.profile for node in view.nodes.values()}
    periods = [
        each.repair.exchange_period_us for each in PROFILES.values() if each.profile in profiles
    ]
    interval = max(periods, default=0) * 3 // 2
    first = interval // 4
    if first < _NOTICEABLE_US:
        return ""
    if waited_us < first + _NOTICEABLE_US:
        return f" (usually up to {first // SECOND} s)"
    # The first comparison preceded the end of Hinted handoff, or skipped keys that were being written.
    return f" (up to {interval // (60 * SECOND)} min per round)"
