"""Finds the moment in the history that shows a recovery stage best.

A stage that waits is shown just before its end, and a stage that does work is shown with its result.
Reports arrive late and out of order, so the end of a stage is searched by position, not by time.
"""

from __future__ import annotations

from bisect import bisect_left
from typing import Final

from msgspec.structs import replace

from cluster.analysis.incidents.model import IncidentStage, StageName
from cluster.config import SECOND
from cluster.observe.details.key_copies import KeyCopies, key_copies
from cluster.observe.recording.playback import TimelinePosition
from cluster.observe.recording.timeline import FactTimeline
from cluster.observe.state.incident_accounts import IncidentAccount, incident_accounts
from cluster.observe.view.episodes.model import OBSERVATION_US, episode_id_of
from cluster.observe.view.followed_key import includes
from cluster.observe.view.model import ClusterView

_WAITS: Final = ("silent", "suspected")
_WITH_VALUES: Final = ("hints", "rebuilt", "back", "returned", "trees clean", "one view")
"""The stages whose cards can change with a poll that follows their moment."""
_REPORT_DELAY_US: Final = 2 * SECOND
_REPORT_DELAY_MAX_US: Final = 12 * SECOND
"""The usual limit of a report's delay, and the limit on an overloaded machine."""
_RESTART_US: Final = SECOND
"""Time before the end of Keep hints at which the failed node is still away."""


def walked_stages(incident: IncidentAccount) -> list[IncidentStage]:
    """Return the stages in the order of their moments. A split stores hints even after a rebuild."""
    stages = [stage for stage in incident.stages if stage.began and not stage.skipped]
    hints, rebuilt = incident.stage("hints"), incident.stage("rebuilt")
    if incident.sides and hints in stages and rebuilt in stages and rebuilt.ended != hints.ended:
        stages.remove(hints)
        stages.insert(stages.index(rebuilt) + 1, hints)
    return stages


def find_account(view: ClusterView, now: int, incident: IncidentAccount) -> IncidentAccount | None:
    """Return another view's account of an incident, or None if that view doesn't have it."""
    wanted = episode_id_of(incident)
    return next((a for a in incident_accounts(view, now) if episode_id_of(a) == wanted), None)


def account_at(view: ClusterView, now: int, incident: IncidentAccount) -> IncidentAccount:
    """Return an incident as it was at an earlier time, even if it was recognized only later."""
    if (known := find_account(view, now, incident)) is not None:
        return known

    def so_far(stage: IncidentStage) -> IncidentStage:
        if 0 < stage.ended < now:
            return stage
        return IncidentStage(stage.name, stage.began if stage.began < now else 0)

    return replace(incident, stages=tuple(map(so_far, incident.stages)), ended=0)


def stage_moment(
    timeline: FactTimeline,
    view: ClusterView,
    now: int,
    incident: IncidentAccount,
    stage: IncidentStage,
) -> TimelinePosition:
    """Return the position that shows a stage of `view`. A running stage is shown at the time `now`."""
    at = stage.ended
    if not at:
        return TimelinePosition(timeline.seq_at_time(now), now)
    if is_shown_in_progress(incident, stage.name):
        return _before_return(timeline, incident, _time_in_progress(view, incident, stage))
    seq = _position_of_end(timeline, incident, stage)
    is_before_end = stage.name in _WAITS or stage.overtaken
    if is_before_end:
        seq -= 1
    return TimelinePosition(max(seq, timeline.first_drawable_seq()), at, ends_at_time=is_before_end)


def stage_cards(
    past: ClusterView, at: int, view: ClusterView, incident: IncidentAccount, stage: IncidentStage
) -> KeyCopies | None:
    """Return the copies that a stop shows, or None if it shows those of the view `past`. The cards are
    polled, so only the stage's snapshot in the later `view` has what the nodes stored at that moment.
    """
    episode = view.episodes.find(episode_id_of(incident))
    if episode is None or stage.name not in _WITH_VALUES or not stage.ended:
        return None
    if (snapshot := episode.snapshots.get(stage.name)) is None:
        return None
    if snapshot.followed.key != past.followed.key:
        return None
    # The snapshot of Keep hints can precede its stop, and another repair can come in between.
    copies = dict(past.followed.copies)
    for name, copy in snapshot.followed.copies.items():
        if name not in copies or includes(copy.history, copies[name].history):
            copies[name] = copy
    later = past.followed if past.followed.written_at > snapshot.at else snapshot.followed
    return key_copies(replace(past, followed=replace(later, copies=copies)), later.key, at)


def is_shown_in_progress(incident: IncidentAccount, name: StageName) -> bool:
    """Return whether a stage ends only with the repair, which its moment must not show yet."""
    is_refuted = incident.false_alarm or incident.is_network_wide
    return name == "hints" or (name == "suspected" and is_refuted)


def _time_in_progress(view: ClusterView, incident: IncidentAccount, stage: IncidentStage) -> int:
    """Return a time after the detection and the latest hint, but before that hint is gone."""
    last = min(stage.ended, incident.stage("back").began or stage.ended) - 1
    episode = view.episodes.find(episode_id_of(incident))
    written_at = 0
    if episode is not None:
        written_at = max((each.began for each in episode.writes), default=0)
        if episode.hints and episode.hints[-1].lost_at:
            last = min(last, episode.hints[-1].lost_at - 1)
    if written_at:  # Another node that missed the write can return before this incident's node.
        repairs = (mark.at for mark in view.marks if mark.kind == "heal" and mark.at > written_at)
        last = min(last, next(repairs, last + 1) - 1)
    if written_at and not incident.sides:  # The ring can also drop that other node first.
        removals = (each.stage("rebuilt").began for each in incident_accounts(view, view.at))
        last = min([last, *(began - 1 for began in removals if began > written_at)])
    at = max(last - _RESTART_US, incident.stage("dead").ended or last, written_at + OBSERVATION_US)
    if incident.sides:
        at = max(at, incident.stage("rebuilt").ended)
    return max(stage.began, min(at, last))


def _before_return(timeline: FactTimeline, incident: IncidentAccount, at: int) -> TimelinePosition:
    """Return the position of a time, or else the last one before any news of the return. The nodes
    date the return, but the command that causes it is reported earlier.
    """

    def has_returned(seq: int) -> bool:
        view = timeline.view(seq)
        account = find_account(view, view.at, incident)
        return account is not None and bool(account.stage("back").began)

    first, last = timeline.seq_at_time(at - _REPORT_DELAY_US), timeline.seq_at_time(at)
    if not has_returned(last):
        return TimelinePosition(last, at)
    seq = first + bisect_left(range(first + 1, last), True, key=has_returned)
    return TimelinePosition(seq, min(at, timeline.view(seq).at))


def _position_of_end(
    timeline: FactTimeline, incident: IncidentAccount, stage: IncidentStage
) -> int:
    def has_ended(seq: int) -> bool:
        view = timeline.view(seq)
        account = find_account(view, view.at, incident)
        return view.at >= stage.ended if account is None else bool(account.stage(stage.name).ended)

    first = timeline.seq_at_time(stage.ended - 1)
    delays_us = range(_REPORT_DELAY_US, _REPORT_DELAY_MAX_US + 1, _REPORT_DELAY_US)
    limits = [timeline.seq_at_time(stage.ended + delay_us) for delay_us in delays_us]
    last = next(filter(has_ended, limits), limits[0])
    return first + bisect_left(range(first, last), True, key=has_ended)
