"""Chooses the story that plays in slow motion, and keeps the stories that the user might open later.

The trace covers only a few seconds, which is less than a person needs to read one story. The
dashboard therefore passes `SavedTraces` from frame to frame through `refresh_saved_traces`. A caller
without that state, such as an export, starts from `NO_TRACES` and gets a story that depends only
on the view and the time.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import islice
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from cluster.facts.envelope import Fact
from cluster.facts.node import HintStored, OperationFinished, OperationStarted
from cluster.observe.state.holds import held_timers
from cluster.observe.state.incident_accounts import IncidentAccount, incident_accounts
from cluster.observe.state.nodes.agreement import is_live
from cluster.observe.traces.affected_requests import (
    failed_requests,
    impaired_requests,
    is_cluster_failure,
)
from cluster.observe.traces.causal_trace import (
    FRESH_US,
    LULL_US,
    SETTLED_US,
    CausalTrace,
    TraceFilter,
    build_trace,
    operation_kind,
    operation_result,
    reported_member_states,
    trace_roots,
)
from cluster.observe.traces.last_failure import leading_incident
from cluster.observe.traces.sequence import has_client_request, sequence_diagram_of
from cluster.observe.traces.trace_index import TraceIndex, suspected_member
from cluster.observe.view.episodes.model import EpisodeId, episode_id_of
from cluster.observe.view.model import ClusterView
from cluster.util.memo import IdentityCache
from cluster.values.key_names import is_about_key
from cluster.values.members import MemberState

ROW_US: Final = 600_000
"""Microseconds for which each row is highlighted during playback."""
PLAY_US: Final = 7_200_000
"""Minimum time in microseconds for which a story is shown, including the pause after its last row.
"""
REFRESH_US: Final = 200_000
"""Microseconds between searches of the trace, unless new facts are expected."""
CANDIDATES_MAX: Final = 24
"""Number of recent operations among which the most instructive one is chosen."""
USER_TRACES_MAX: Final = 4
RECENT_US: Final = 2_500_000
"""Length in microseconds of the newest part of the trace, which is searched first because unpacking
the whole trace delays a frame.
"""
DEMO_WRITE_US: Final = 25_000_000
"""Microseconds for which a write of the demo's key is shown if no other write follows it."""
_GROWING_US: Final = 1_000_000
"""Microseconds after the start of a finished write during which its trace can still grow."""
_AFTER_CHANGE_US: Final = SETTLED_US + 900_000
"""Microseconds after a fault or a membership change by which the affected operations have been
reported.
"""


class SavedTraces(Struct, frozen=True):
    """The saved traces and the playback state that the dashboard carries from one frame to the
    next.
    """

    at: int = 0
    """When the trace was last searched. Zero if it never was."""
    key: str = ""
    """The followed key at that time."""
    user_operations: tuple[CausalTrace, ...] = ()
    """The latest operation of each kind on the keys that the user has followed, oldest first."""
    detection: CausalTrace | None = None
    """The detection of the leading incident."""
    playing: CausalTrace | None = None
    playing_since: int = 0
    speed: float = 1.0
    """Cluster seconds per real second. A fast simulation plays its stories no faster than a real cluster."""
    facts: int = 0
    """The number of facts in the view that was last searched."""
    incident: EpisodeId | None = None
    """The leading incident at that time."""
    failed: CausalTrace | None = None
    """The latest traced request that failed or was invalid."""


NO_TRACES: Final = SavedTraces()
_FROM_SCRATCH: Final = IdentityCache[SavedTraces](8)
_BEST: Final = IdentityCache[CausalTrace](8)


def refresh_saved_traces(
    saved: SavedTraces, view: ClusterView, now: int, tracked_key: str, speed: float | None = None
) -> SavedTraces:
    """Return the saved traces, updated to `now`. `tracked_key` is the key that the user follows, or an
    empty string.
    """
    if speed is not None and speed != saved.speed:
        saved = replace(saved, speed=speed)
    recent = tracked_key == saved.key and 0 <= now - saved.at < REFRESH_US * min(1.0, saved.speed)
    # Facts can arrive while the clock is stopped, as in a paused simulation.
    awaited = view.facts != saved.facts and (bool(tracked_key) or _lags_behind(saved, view))
    if saved.at and recent and not awaited:
        return saved
    if not saved.at:
        memo_key = (now // REFRESH_US, tracked_key, saved.speed)
        return _FROM_SCRATCH.get_for_all((view.trace, view.marks), memo_key, lambda: _find_traces_to_save(saved, view, now, tracked_key))  # fmt: skip
    return _find_traces_to_save(saved, view, now, tracked_key)


def _lags_behind(saved: SavedTraces, view: ClusterView) -> bool:
    """Return whether the view has a write of the followed key, or its result, that isn't playing."""
    if saved.playing is None:
        return True
    if not view.followed.writes:
        return False
    write = view.followed.writes[-1]
    if saved.playing.began != write.began:
        return saved.at - write.began < _GROWING_US
    return write.result is not None and operation_result(saved.playing) is None


def count_played_rows(saved: SavedTraces, now: int) -> int:
    """Return how many diagram rows the playback has reached. The number keeps growing after the
    last row.
    """
    return int(max(0, now - saved.playing_since) / (ROW_US * saved.speed)) + 1


def precedes_fault_or_repair(trace: CausalTrace, view: ClusterView, now: int) -> bool:
    """Return whether a fault, a repair or a node's return has happened since a trace began."""
    returns = (
        incident.stage("back").began
        for incident in incident_accounts(view, now)
        if incident.confirmed
    )
    return bool(_fault_label(trace, view, now)) or any(trace.began < at <= now for at in returns)


def _fault_label(trace: CausalTrace, view: ClusterView, now: int) -> str:
    for incident in reversed(incident_accounts(view, now)):
        if trace.began < incident.began <= now and incident.confirmed:
            return "before the split" if incident.sides else "before the fault"
    for mark in reversed(view.marks):
        if not trace.began < mark.at <= now:
            continue
        if mark.kind == "heal":
            return "before the repair"
        if mark.kind == "fault":  # This includes harmless commands, such as adding a node.
            return "before the change"
    return ""


def earlier_period_label(trace: CausalTrace, view: ClusterView, now: int) -> str:
    """Return a label such as "before the split" if the cluster's state has changed since a trace
    began. Return an empty string otherwise.
    """
    if label := _fault_label(trace, view, now):
        return label
    if trace.subject != "operation":
        return ""  # The remaining changes are the consequences of a failure detection.
    changes = [(at, label) for at, label in _automatic_changes(view) if trace.began < at <= now]
    return max(changes)[1] if changes else ""


def _automatic_changes(view: ClusterView) -> Iterator[tuple[int, str]]:
    """Yield the time of each change that the cluster made itself and that affects how it handles a
    request, with the label for the period before that change.
    """
    for mark in view.marks:
        if mark.kind == "dead":
            yield mark.at, "before the detection"
        elif mark.kind == "back":
            yield mark.at, "before the return"
    for term in view.masters.terms:
        if term.term:
            yield term.began, "before the election"
    # Nodes switch to a ring at different times, so only the first switch marks the change.
    switches: dict[str, int] = {}
    for node in view.nodes.values():
        if node.ring is not None and node.previous_ring is not None:
            earliest = switches.get(node.ring.digest, node.ring_changed_at)
            switches[node.ring.digest] = min(earliest, node.ring_changed_at)
    for switched_at in switches.values():
        yield switched_at, "before the ring change"


def is_suspicion_refuted(trace: CausalTrace, view: ClusterView, now: int) -> bool:
    """Return whether a trace shows a false alarm: a node was suspected, but no live node suspects
    it any more.
    """
    if reported_member_states(trace) != {MemberState.SUSPECT}:
        return False
    beliefs = (node.beliefs.get(trace.about) for node in view.nodes.values() if is_live(node, now))
    states = {belief.state for belief in beliefs if belief is not None}
    return states == {MemberState.ALIVE}


def is_caused_by_netsplit(trace: CausalTrace, view: ClusterView, now: int) -> bool:
    """Return whether a trace shows one side of a network split detecting a node of another side."""
    if trace.subject != "accusation":
        return False
    detector = trace.steps[0].fact.node
    for incident in incident_accounts(view, now):
        sides = [side for side in incident.sides if detector in side or trace.about in side]
        if len(sides) > 1 and incident.began <= trace.began <= (incident.ended or trace.began):
            return True
    return False


def _find_traces_to_save(saved: SavedTraces, view: ClusterView, now: int, key: str) -> SavedTraces:
    yours = saved.user_operations
    if key:
        searched = min(saved.at, now) - RECENT_US if key == saved.key else 0
        yours = _user_operation_traces(yours, TraceIndex(view.trace, searched), now, key)
    incident = leading_incident(view, now, saved.speed)
    incident_id = episode_id_of(incident) if incident is not None else None
    detection = _detection_trace(saved, incident, view, now) if incident is not None else None
    playing, since = _next_trace_and_start_us(
        replace(saved, detection=detection), yours, view, now, key
    )
    return SavedTraces(
        now,
        key,
        yours,
        detection,
        playing,
        since,
        saved.speed,
        view.facts,
        incident_id,
        failed=_latest_failed_request(saved, view, now),
    )


def _latest_failed_request(saved: SavedTraces, view: ClusterView, now: int) -> CausalTrace | None:
    known = saved.failed if saved.at <= now else None
    if not any(node.recent.errors or node.recent.failed for node in view.nodes.values()):
        return known  # Unpacking the trace would delay the frames of a healthy cluster.
    index = TraceIndex(view.trace, known.began if known else 0)
    for root in islice(index.failed_request_starts(), CANDIDATES_MAX):
        if known is not None and root.at < known.began:
            break
        trace = build_trace(index, root, now)
        if root.at <= now and has_client_request(trace) and operation_result(trace):
            return _more_complete_trace(known, trace)
    return known


def _more_complete_trace(old: CausalTrace | None, new: CausalTrace) -> CausalTrace:
    """Choose between a saved trace and a newly built one.

    The new trace is normally returned. The old trace is kept if both start with the same event and
    the new one is identical or shorter.
    """
    if old is None or old.root != new.root:
        return new
    return old if len(new.steps) < len(old.steps) or new == old else new


def _user_operation_traces(
    saved_traces: tuple[CausalTrace, ...], index: TraceIndex, now: int, key: str
) -> tuple[CausalTrace, ...]:
    latest = {(operation_kind(trace), trace.key): trace for trace in saved_traces}
    topic = TraceFilter("operation", key)
    for root in reversed(trace_roots(index, now, USER_TRACES_MAX, topic)):
        trace = build_trace(index, root, now)
        slot = operation_kind(trace), trace.key
        old = latest.get(slot)
        if has_client_request(trace) and (old is None or old.began <= trace.began):
            latest[slot] = _more_complete_trace(old, trace)
    return tuple(sorted(latest.values(), key=lambda trace: trace.began)[-USER_TRACES_MAX:])


def _detection_trace(
    saved: SavedTraces, incident: IncidentAccount, view: ClusterView, now: int
) -> CausalTrace | None:
    """Return the trace that starts with the first report against a subject of the incident, or None
    if that report wasn't traced.
    """
    known = None
    if saved.incident == episode_id_of(incident) and saved.at <= now:
        known = saved.detection
        accusations = (mark.at for mark in view.marks if mark.kind in ("suspect", "dead"))
        if saved.at - max(accusations, default=0) > RECENT_US:
            return known
    if not incident.stage("suspected").began:
        return None
    index = TraceIndex(view.trace, incident.began)
    latest_start = min(now, incident.stage("suspected").began + LULL_US)
    reports = [
        fact
        for fact in index.suspicion_facts()
        if incident.began <= fact.at <= latest_start
        and (accused := suspected_member(fact.payload)) in incident.subjects
        and incident.separates(fact.node, accused)
    ]
    if not reports:
        return known
    trace = build_trace(index, min(reports, key=lambda fact: fact.at), now)
    if known is not None and trace.began > known.began:
        return known  # The trace has dropped the start of the detection.
    return _more_complete_trace(known, trace)


def _next_trace_and_start_us(
    saved: SavedTraces,
    user_operations: tuple[CausalTrace, ...],
    view: ClusterView,
    now: int,
    key: str,
) -> tuple[CausalTrace | None, int]:
    """Return the trace to replay and the start time of its playback.

    A trace from before the latest fault or membership change is replaced, because it would
    contradict the other panels.
    """
    changed_at = next((m.at for m in reversed(view.marks) if m.at + _AFTER_CHANGE_US <= now), 0)
    playing, since = saved.playing, saved.playing_since
    running = (
        playing is not None
        and since <= now < since + _playback_duration_us(playing, view) * saved.speed
    )
    own = [s for s in user_operations if is_about_key(s, key) and changed_at <= s.began <= now]
    if own:
        known = {trace.root for trace in saved.user_operations}
        current = next((s for s in own if playing is not None and s.root == playing.root), None)
        if current is not None and running and own[-1].root in known:
            return current, since
        if own[-1].root not in known or current is None:
            return own[-1], now if saved.at else now - (now - own[-1].began) % PLAY_US
        return own[(own.index(current) + 1) % len(own)], now
    if not key and (write := _demo_write_trace(saved, view, now)) is not None:
        if playing is not None and write.root == playing.root:
            return write, since
        return write, now if saved.at else write.began
    outdated = playing is None or (
        playing.began < changed_at and since < changed_at + _AFTER_CHANGE_US
    )
    if running and not outdated:
        return playing, since
    since = now if saved.at else max(now // PLAY_US * PLAY_US, changed_at + _AFTER_CHANGE_US)
    has_failure = any(not incident.ended for incident in incident_accounts(view, now))
    traced_from = max(changed_at, _last_stream_opened_at(view))
    earliest = max(traced_from, since - (FRESH_US if has_failure else RECENT_US))
    trace = _example_request(view, now, range(earliest, since - SETTLED_US + 1), playing)
    return trace or _fallback_trace(
        TraceIndex(view.trace), saved.detection, since, traced_from, now
    ), since


def _last_stream_opened_at(view: ClusterView) -> int:
    """Return the time before which a late observer lacks some node's part in each request, or 0."""
    if not view.history_begins_at:
        return 0
    return max((node.snapshot_at for node in view.nodes.values()), default=0)


def _example_request(
    view: ClusterView, now: int, period: range, previous: CausalTrace | None
) -> CausalTrace | None:
    """Return a request that began in a period, preferably one that a failure affects. Failed requests
    alternate with others, so that a few failures don't look like an outage.
    """
    index = TraceIndex(view.trace, period.start)
    starts = [fact for fact in index.operation_starts() if fact.at in period and not fact.causes]
    failed = list(failed_requests(index, starts))
    follows_failure = previous is not None and is_cluster_failure(operation_result(previous))
    others = [start for start in starts if start not in failed]
    for group in ([] if follows_failure else failed, *impaired_requests(view, now, others), others):
        trace = best_example_trace(index, group, now)
        if trace is not None and has_client_request(trace) and operation_result(trace):
            return trace
    return best_example_trace(index, starts, now)


def _demo_write_trace(saved: SavedTraces, view: ClusterView, now: int) -> CausalTrace | None:
    """Return the latest write of the key that the demo follows, or None if there is no recent one."""
    key, began = view.followed.key, view.followed.written_at
    is_old = now - began >= DEMO_WRITE_US and not held_timers(view)
    if not began or now < began or is_old:
        return None
    known = saved.playing
    if known is not None and (known.began != began or not is_about_key(known, key)):
        known = None
    if known is not None and operation_result(known) and saved.at - began > _GROWING_US:
        return known
    index = TraceIndex(view.trace, began)
    for root in trace_roots(index, began, 1, TraceFilter("operation", key)):
        return _more_complete_trace(known, build_trace(index, root, now))
    return known


def _playback_duration_us(trace: CausalTrace, view: ClusterView) -> int:
    """Return how long a trace is shown, in microseconds.

    Background exchanges have no minimum time, so that a client operation soon replaces them.
    """
    shortest = 0 if trace.subject == "exchange" else PLAY_US
    return max(shortest, (len(sequence_diagram_of(trace, view).rows) + 2) * ROW_US)


def _fallback_trace(
    index: TraceIndex,
    detection: CausalTrace | None,
    playback_us: int,
    last_change_us: int,
    now: int,
) -> CausalTrace | None:
    """Return a fallback trace to replay: an older operation, a failure detection or a probe, in
    that order of preference.
    """
    until = playback_us - SETTLED_US
    since = max(last_change_us, until - FRESH_US)
    operations = (fact for fact in index.operation_starts() if since <= fact.at <= until)
    if (trace := best_example_trace(index, operations, now)) is not None:
        return trace
    if detection is not None and SETTLED_US <= now - detection.began < FRESH_US:
        return detection
    probes = (
        f
        for kind in ("ping", "herald")
        for f in index.exchange_starting_messages(kind)
        if f.at <= until
    )
    stories = (build_trace(index, root, now) for root in islice(probes, CANDIDATES_MAX))
    trace = max(stories, key=lambda trace: len(trace.arrows), default=None)
    if trace is None and playback_us < now:  # Nothing had been traced when this period began.
        return _fallback_trace(index, detection, now, last_change_us, now)
    return trace


def best_example_trace(
    index: TraceIndex, candidates: Iterable[Fact], now: int
) -> CausalTrace | None:
    """Choose the best operation to show as an example, and return its trace. Only the first few
    operations in `candidates` are considered.
    """
    roots = list(islice((fact for fact in candidates if not fact.causes), CANDIDATES_MAX))
    if not roots:
        return None
    return _BEST.get_for_all(roots, None, lambda: _highest_scoring_trace(index, roots, now))


def _highest_scoring_trace(index: TraceIndex, roots: list[Fact], now: int) -> CausalTrace:
    """Return the trace with the highest score. In a tie, the first one is chosen. To save time,
    traces that can't win are never built.
    """
    bounds = [
        (_max_example_quality_score(index, root), -position) for position, root in enumerate(roots)
    ]
    built: dict[tuple[tuple[bool, ...], int], CausalTrace] = {}
    for bound, order in sorted(bounds, reverse=True):
        if built and (bound, order) < max(built):
            break
        trace = build_trace(index, roots[-order], now)
        built[_example_quality_score(trace), order] = trace
    return built[max(built)]


def _max_example_quality_score(index: TraceIndex, root: Fact) -> tuple[bool, ...]:
    """Return an upper bound on the score of an operation's trace."""
    start = root.payload
    if not isinstance(start, OperationStarted):
        return (True,) * 5
    hinted = any(isinstance(fact.payload, HintStored) for fact in index.facts_for_key(start.key))
    return True, not start.key.startswith("room/"), start.kind != "get", hinted, True


def _example_quality_score(trace: CausalTrace) -> tuple[bool, ...]:
    """Score how instructive an operation's trace is. Complete client writes rank highest,
    especially those that stored a hint.
    """
    payloads = [step.fact.payload for step in trace.steps]
    starts = sum(isinstance(payload, OperationStarted) for payload in payloads)
    ends = sum(isinstance(payload, OperationFinished) for payload in payloads)
    forwarded = any(arrow.kind in ("forward", "relay") and not arrow.lost for arrow in trace.arrows)
    return (
        has_client_request(trace) and ends == starts > forwarded,
        not trace.key.startswith("room/"),
        operation_kind(trace) != "get",
        any(isinstance(payload, HintStored) for payload in payloads),
        forwarded,
    )
