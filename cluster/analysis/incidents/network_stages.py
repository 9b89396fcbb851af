"""The rules for the stages of a fault that affects every link, such as packet loss.

The nodes suspect each other at random, so the stages follow the suspicions of all running nodes
together. Convergence follows the rule in `stages`.
"""

from __future__ import annotations

from cluster.analysis.incidents.sides import groups_after_cuts
from cluster.analysis.incidents.unreliable_links import count_culprits
from cluster.analysis.incidents.update import UNNOTICED_US, IncidentUpdate
from cluster.analysis.incidents.wait_text import format_names
from cluster.config import TimeUs
from cluster.values.members import NOBODY


def update_network_stages(update: IncidentUpdate) -> None:
    cluster, now = update.cluster, update.fact.at
    # The accusations across an injected split belong to the incident of that split.
    groups = groups_after_cuts(cluster.cuts, cluster.live_nodes)
    accusers = [n for group in groups for n in group if cluster.node(n).accused_members() & group]
    if accusers:
        update.begin_stage("suspected", now, NOBODY)
    healed_at = _heal_time(update)
    if healed_at is None:
        update.reset_stage("back")  # A change of the amount heals the fault and injects it again.
        update.set_wait_reason("back", "the network to be healed", code="heal")
        return
    update.begin_stage("back", healed_at, NOBODY)
    if accusers:
        waiting = f"{format_names(accusers)} to mark the other nodes as alive"
        update.set_wait_reason("back", waiting, code="gossip", nodes=accusers)
    elif now < update["back"].began + UNNOTICED_US:
        update.set_wait_reason("back", "the last probes to be answered", code="refutation")
    else:
        update.end_stage("suspected", now)
        update.skip_stages("suspected")
        update.end_stage("back", now)


def _heal_time(update: IncidentUpdate) -> TimeUs | None:
    """Return the time at which the fault ended, or None if it continues.

    An inferred fault continues until a single node can explain the unreliable links. That is less
    evidence than it needs to begin, so that light loss doesn't become a series of incidents.
    """
    cluster = update.cluster
    if cluster.injected_network_fault:
        return None
    if update.incident.fault:
        return update.fact.at
    if count_culprits(cluster.unreliable_links()) >= min(2, len(cluster.live_nodes) - 1) > 0:
        return None
    misses = (miss.at for name in cluster.live_nodes for miss in cluster.missed_probes(name))
    return max((update.incident.began, *misses))
