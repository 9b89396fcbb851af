"""Finds the incident that the tabs describe, and the failure that the `r` shortcut replays."""

from __future__ import annotations

from functools import partial
from typing import Final

from cluster.config import SECOND, TimeUs
from cluster.observe.state.holds import held_timers
from cluster.observe.state.incident_accounts import (
    IncidentAccount,
    incident_accounts,
    unresolved_incidents,
)
from cluster.observe.state.nodes.stability import is_accusation
from cluster.observe.view.episodes.model import episode_id_of
from cluster.observe.view.model import ClusterView
from cluster.values.faults import FAILING_NODE

FAILURE_MARKS: Final = ("fault", "suspect", "dead")
"""The kinds of timeline marks that show a failure."""
_HARMLESS: Final = ("join", "leave", "drain")
RESULT_US: Final = 10 * SECOND
"""Time for which the result of an incident stays before an older, unresolved incident returns."""


def last_failure_time(view: ClusterView, now: int) -> TimeUs | None:
    """Return the start of the latest incident or active injected fault, or None if there is none."""
    accounts = incident_accounts(view, now)
    starts = [i.began for i in accounts if i.fault or i.confirmed or not i.false_alarm]
    starts += [
        fault.at for fault in view.incident_log.cluster.faults if fault.kind not in _HARMLESS
    ]
    return max(starts, default=None)


def leading_incident(view: ClusterView, now: int, speed: float = 1.0) -> IncidentAccount | None:
    """Return the account of the incident that the tabs describe, or None if nothing has failed.

    The unresolved incident with the latest fault or return leads, but a mere suspicion displaces no
    failure. A resolved incident competes for another `RESULT_US`, so that its result can be read.
    An incident that needed no hints displaces none whose hints still wait, and a peer that an unstable
    node has accused never leads.
    `speed` is the number of cluster seconds per real second.
    """
    result_us = int(RESULT_US * max(1.0, speed))
    rank = partial(_rank, stalled_before=now - 2 * result_us)
    accounts = [each for each in incident_accounts(view, now) if not is_accusation(view, now, each)]
    if held_timers(view):  # The result of an experiment outlasts the suspicions of a busy machine.
        accounts = [each for each in accounts if each.fault or each.stage("dead").began]
    candidates = [each for each in unresolved_incidents(view, now) if each in accounts]
    resolved = [each for each in accounts if each not in candidates]
    if resolved:
        last_end = max(each.ended for each in resolved)
        latest = max((i for i in reversed(resolved) if last_end < i.ended + result_us), key=rank)
        if not candidates or now < latest.ended + result_us:
            candidates.insert(0, latest)
    if any(each.stage("hints").open for each in candidates):
        candidates = [each for each in candidates if not each.stage("hints").skipped]
    leaders = [each for each in candidates if not _has_erased_hint(view, each, candidates)]
    return max(reversed(leaders), key=rank, default=None)


def _has_erased_hint(
    view: ClusterView, wipe: IncidentAccount, others: list[IncidentAccount]
) -> bool:
    """Return whether an incident erased the followed key's hint for a node that is still down. The
    wipe then belongs to the story of that node.
    """
    for other in others if wipe.wiped else ():
        if other.ended or other.began >= wipe.began:
            continue
        episode = view.episodes.find(episode_id_of(other))
        hint = episode.lost_hint(view.followed.key) if episode is not None else None
        if hint is not None and hint.holder == wipe.subject:
            return True
    return False


def latest_news_at(incident: IncidentAccount) -> TimeUs:
    """Return the time of the node's return or the heal, or else the time of the failure."""
    return incident.stage("back").began or incident.began


def _rank(incident: IncidentAccount, stalled_before: TimeUs) -> tuple[bool, TimeUs]:
    if incident.sides or incident.is_network_wide:
        is_injected = bool(incident.fault)
    else:
        is_injected = incident.fault in FAILING_NODE  # A faulty link only raises suspicions.
    news_at = latest_news_at(incident)
    if not incident.ended and news_at < stalled_before:
        news_at = incident.began  # The return probably waits for the end of a later fault.
    return is_injected or bool(incident.stage("dead").began), news_at
