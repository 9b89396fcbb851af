"""Decides which part of its incident the Overview shows.

Most stages take less than a second, so the Overview combines neighbouring stages into a chapter, and
shows each chapter until its caption can have been read. A chapter that becomes due in that time waits.
A fault, a return and the user's own operation don't wait, and they cancel the waiting chapters.
Only the return of a node that was merely suspected has to last for a moment.

The choice depends only on the view and the time, so a replay shows the same chapters.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final, NamedTuple

from cluster.analysis.incidents.model import StageName
from cluster.config import SECOND
from cluster.observe.state.incident_accounts import IncidentAccount, incident_accounts
from cluster.observe.state.masters import architecture_of
from cluster.observe.state.nodes.stability import is_mere_suspicion, is_symptom
from cluster.observe.traces.last_failure import latest_news_at
from cluster.observe.view.episodes.model import EpisodeId
from tui.explain.stage_pictures.chapter_captions import ChapterKind, chapter_caption
from tui.explain.stage_pictures.key_repairs import repair_after_return
from tui.explain.stage_pictures.model import stage_of
from tui.explain.stages import recent_incident
from tui.scene import Scene

_FIRST_REPORT_US: Final = 250_000
"""Time after the start of a chapter within which the report arrives that its caption describes."""
HOLD_US: Final = 4 * SECOND
_OPERATION_US: Final = 5_500_000
"""Time that the caption of the user's own operation needs."""
_RESULT_US: Final = 1_500_000
"""Time for which a chapter stays after its last stage has ended."""
_RUNNING_US: Final = 15 * SECOND
"""Longest time for which a chapter's unfinished stages keep a newer write from being shown."""
_HINTS_AFTER_US: Final = 6 * SECOND
"""Time after a fault at which the hints are counted, unless the followed key has been written."""
_SAME_FAULT_US: Final = SECOND
"""Largest difference between the time of a fault's mark and the start of its chapter."""
_INCIDENTS_MAX: Final = 8

CHAPTER_STAGES: Final[dict[ChapterKind, tuple[StageName, ...]]] = {
    "detection": ("silent", "suspected", "dead"),
    "failover": ("promoted",),
    "hints": ("hints",),
    "rebuild": ("rebuilt", "one view"),
    "return": ("back", "returned", "trees clean", "one view"),
}


class Chapter(NamedTuple):
    kind: ChapterKind
    due: int
    ended: int
    """The end of the chapter's last stage, or 0 while a stage is running."""
    source: IncidentAccount | EpisodeId
    """An incident, or the episode of a join or a drain."""
    shown_at: int = 0

    @property
    def starts_with_fault(self) -> bool:
        return self.kind in ("detection", "loss", "join", "drain")


def current_chapter(scene: Scene, operation_at: int) -> Chapter | None:
    """Return the latest chapter that has had its turn, or None if something has replaced it.
    `operation_at` is the start of the user's latest operation, or 0.
    """
    incident = recent_incident(scene)
    chapters = list(_chapters(scene, incident))
    interrupted_at = max(operation_at, _latest_other_fault(scene, chapters))
    shown = _in_turn(scene, [each for each in chapters if each.due > interrupted_at], operation_at)
    return shown[-1] if shown else None


def past_chapters(scene: Scene) -> list[Chapter]:
    """Return the chapters of the Overview's incident so far, even if something has replaced them."""
    incident = recent_incident(scene)
    if incident is None:
        return []
    return _in_turn(scene, list(_incident_chapters(scene, incident)), 0)


def chapter_of_stage(incident: IncidentAccount, name: StageName) -> Chapter:
    """Return the chapter that has a stage. Converged belongs to the return, if there was one."""
    kinds = [kind for kind, names in CHAPTER_STAGES.items() if name in names]
    return Chapter(kinds[-1] if incident.stage("back").began else kinds[0], 0, 0, incident)


def shown_chapters(scene: Scene, since: int) -> list[Chapter]:
    """Return the chapters that have had their turn from a time on, oldest first."""
    incident = recent_incident(scene)
    chapters = list(_chapters(scene, incident))
    led_since = latest_news_at(incident) if incident is not None else scene.now
    for other in incident_accounts(scene.view, scene.now)[-_INCIDENTS_MAX:]:
        if other is not incident:
            chapters += (each for each in _incident_chapters(scene, other) if each.due < led_since)
    return _in_turn(scene, [each for each in chapters if each.due >= since], 0)


def _in_turn(scene: Scene, chapters: list[Chapter], operation_at: int) -> list[Chapter]:
    shown: list[Chapter] = []
    for chapter in sorted(chapters, key=lambda chapter: chapter.due):
        shown_at = max(chapter.due, chapter.shown_at)
        if shown_at > scene.now:
            break
        if chapter.starts_with_fault or chapter.kind == "return":
            shown = [each for each in shown if each.shown_at <= shown_at]
        elif shown:
            shown_at = max(shown_at, shown[-1].shown_at + _hold_us(scene, shown[-1]))
        elif operation_at:
            shown_at = max(shown_at, operation_at + cluster_time_us(scene, _OPERATION_US))
        shown.append(chapter._replace(shown_at=shown_at))
    return [each for each in shown if each.shown_at <= scene.now]


def held_until(scene: Scene, chapter: Chapter) -> int:
    """Return the time until which a chapter must stay, even if there is a newer write to show. Once
    that time has passed, the end of a stage doesn't extend it.
    """
    ended = chapter.ended or scene.now
    if chapter.kind != "hints":
        ended = min(ended, chapter.due + _RUNNING_US)
    return max(_captioned_at(scene, chapter) + _hold_us(scene, chapter), ended + _RESULT_US)


def _captioned_at(scene: Scene, chapter: Chapter) -> int:
    """Return the time of a chapter's whole caption. After a return, that caption names the repair."""
    if chapter.kind == "return" and isinstance(chapter.source, IncidentAccount):
        stage = stage_of(scene.view, chapter.source, "returned")
        if (repair := repair_after_return(stage)) is not None:
            return max(chapter.shown_at, repair.at)
    return chapter.shown_at


def _hold_us(scene: Scene, chapter: Chapter) -> int:
    reading_us = chapter_caption(scene.view, chapter.kind, chapter.source).reading_us
    return cluster_time_us(scene, max(HOLD_US, reading_us + _FIRST_REPORT_US))


def cluster_time_us(scene: Scene, span_us: int) -> int:
    """Return the cluster time that gives a reader at least `span_us`, even in a fast simulation."""
    speed = scene.simulated.speed if scene.simulated is not None else 1.0
    return int(span_us * max(1.0, speed))


def _latest_other_fault(scene: Scene, chapters: list[Chapter]) -> int:
    """Return the time of the latest fault that has no chapter, such as a cut link, or 0."""
    starts = [each.due for each in chapters if each.starts_with_fault]
    for mark in reversed(scene.view.marks):
        if mark.kind == "fault" and mark.at <= scene.now:
            return 0 if any(abs(mark.at - at) <= _SAME_FAULT_US for at in starts) else mark.at
    return 0


def _chapters(scene: Scene, incident: IncidentAccount | None) -> Iterator[Chapter]:
    view = scene.view
    if incident is not None:
        yield from _incident_chapters(scene, incident)
    for episode_id in view.episodes.ids:
        if episode_id.kind == "join" or episode_id.kind == "drain":
            episode = view.episodes.find(episode_id)
            ended = episode.ended if episode is not None else 0
            yield Chapter(episode_id.kind, episode_id.began, ended, episode_id)


def _incident_chapters(scene: Scene, incident: IncidentAccount) -> Iterator[Chapter]:
    dead, hints = incident.stage("dead"), incident.stage("hints")
    rebuilt, back = incident.stage("rebuilt"), incident.stage("back")
    detected_at = dead.ended or back.began or incident.ended
    if incident.sides:  # A small side needs much longer for its last verdict.
        detected_at = dead.began or detected_at
    if incident.is_network_wide:
        detected_at = incident.stage("suspected").began
    # An observer learns of a failure from its first suspicion, and a false alarm has a new caption.
    captioned_at = incident.began if incident.fault else incident.stage("suspected").began
    if incident.false_alarm:
        captioned_at = back.began
    yield Chapter("detection", incident.began, detected_at, incident, captioned_at)
    architecture = architecture_of(scene.view)
    election = incident.stage("promoted")
    if architecture != "masterless" and incident.stage("suspected").began:
        due = election.ended or dead.began
        if election.began and due and not election.overtaken:
            yield Chapter("failover", due, election.ended, incident)
    is_written = scene.view.followed.written_at > incident.began
    # The demo's next write would replace the counts before they could be read.
    expects_write = bool(scene.view.followed.writes) and not scene.followed_key
    if hints.began and detected_at and not (is_written or expects_write):
        due = max(hints.began, incident.began + _HINTS_AFTER_US, detected_at + _RESULT_US)
        if due < (hints.ended or due + 1):
            yield Chapter("hints", due, hints.ended, incident)
    if (lost := stage_of(scene.view, incident, "hints").lost_hint) is not None:
        yield Chapter("loss", lost.lost_at, lost.lost_at, incident)
    if rebuilt.began and architecture == "masterless":
        yield Chapter("rebuild", rebuilt.began, rebuilt.ended, incident)
    is_denied = incident.false_alarm and incident.stage("suspected").began
    if back.began and (not is_denied or incident.stage("returned").began):
        shown_at = _return_shown_at(scene, incident)
        yield Chapter("return", back.began, incident.ended, incident, shown_at)


def _return_shown_at(scene: Scene, incident: IncidentAccount) -> int:
    """Return the time from which a return is shown. A mere suspect might go silent again at once."""
    back_at = incident.stage("back").began
    if is_symptom(scene.view, incident):
        return back_at + HOLD_US
    if is_mere_suspicion(incident):
        return min(back_at + _RESULT_US, incident.ended or back_at + _RESULT_US)
    return back_at
