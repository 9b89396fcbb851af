"""Opens and closes episodes, and passes each fact to the active ones.

Every decision depends on the facts alone, and not on how they were divided into batches.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Final, Protocol

from msgspec.structs import replace

from cluster.analysis.incidents.log import IncidentLog
from cluster.analysis.incidents.model import Incident
from cluster.config import SECOND
from cluster.facts.envelope import Fact
from cluster.facts.node import (
    DrainEnded,
    DrainProgressed,
    FaultInjected,
    HintStored,
    MemberChanged,
    TermBegan,
    TransferFinished,
    WritesDiscarded,
)
from cluster.facts.observer import CopyObserved
from cluster.observe.details.reported_repairs import reported_repairs
from cluster.observe.fold.episodes.examples import with_indirect_probes, with_latest_writes
from cluster.observe.fold.episodes.followed_key import (
    awaits_observation,
    with_observed_copy,
    with_transfer,
)
from cluster.observe.fold.episodes.late_polls import (
    with_inferred_copies,
    with_polled_copy,
    with_write_result,
)
from cluster.observe.fold.episodes.link_faults import updated_link_episodes
from cluster.observe.fold.episodes.reported_key import (
    with_repairs,
    with_stored_hint,
    with_wiped_disk,
)
from cluster.observe.fold.episodes.reports import (
    REPORTED_KINDS,
    counted_hints,
    reports_from,
    with_early_reports_moved,
    with_reports,
)
from cluster.observe.fold.episodes.scope import Scope
from cluster.observe.fold.episodes.snapshots import are_states_known, take_snapshot
from cluster.observe.state.system import external_system_info_of
from cluster.observe.traces.trace_index import TraceIndex
from cluster.observe.view.episodes.log import EpisodeLog, pack_episode, unpack_episode
from cluster.observe.view.episodes.model import (
    END,
    START,
    Episode,
    EpisodeId,
    Report,
    episode_id_of,
)
from cluster.observe.view.followed_key import FollowedKey, ObservedCopy
from cluster.observe.view.model import ClusterView, NodeView
from cluster.observe.view.rooms import NodeKey
from cluster.values.members import MemberState, NodeId

EPISODE_KINDS: Final = REPORTED_KINDS | {DrainProgressed, HintStored, FaultInjected}
"""The payload types that `EpisodeRecorder.add_fact` needs."""
_LINGER_US: Final = 5 * SECOND
"""Time after its end during which an episode accepts facts, such as a slow node's discarded writes."""
_FORMATION_US: Final = 3 * SECOND
"""Time after its start during which a node's new peers are forming the cluster, and not joining it."""
_JOIN_QUIET_US: Final = SECOND
"""Time without a report after which a join has ended, unless its node is receiving partitions."""
_CONNECT_US: Final = 5 * SECOND
"""Longest time for which a join waits for the first report of its node."""
_FAILOVER: Final = ("lost master", "vote", "chosen", "term began", "follows")


class DraftState(Protocol):
    """The state of the fold after the current fact."""

    at: int
    incident_log: IncidentLog
    followed: FollowedKey

    @property
    def nodes(self) -> Mapping[NodeKey, NodeView]: ...
    def node(self, name: NodeId) -> NodeView: ...
    def view_of_nodes(self) -> ClusterView: ...
    def trace_index(self, since_us: int) -> TraceIndex: ...


class EpisodeRecorder:
    def __init__(self, log: EpisodeLog) -> None:
        self._old = log
        self._active = {episode.id: episode for episode in log.active}
        self._packed = log.packed
        self._links = log.links

    def build_log(self) -> EpisodeLog:
        active, old = tuple(self._active.values()), self._old
        is_same = list(map(id, active)) == list(map(id, old.active)) and self._packed is old.packed
        if is_same and self._links is old.links:
            return old
        return EpisodeLog(active, self._packed, self._links)

    def _scopes(self, state: DraftState) -> Iterator[tuple[Episode, Scope]]:
        for episode in list(self._active.values()):
            yield episode, Scope(episode.id, _incident_of(state.incident_log.incidents, episode.id))

    # --- Incidents -------------------------------------------------------------------------------

    def follow_incidents(self, state: DraftState, before: Sequence[Incident], fact: Fact) -> None:
        """Give each incident an episode, and take a snapshot if `fact` has ended one of its stages."""
        incidents = state.incident_log.incidents
        unchanged = set(map(id, before))
        changed = [each for each in incidents if id(each) not in unchanged]
        if (not changed and len(incidents) == len(before)) or external_system_info_of(state.nodes):
            return
        has_new = False
        for incident in changed:
            scope = Scope(episode_id_of(incident), incident)
            episode = self._active.get(scope.id) or self._reactivate(scope.id)
            if episode is None:
                episode, has_new = _start_episode(state, scope, fact), True
                episode = _with_earlier_failover(episode, self._active.values())
            earlier = _incident_of(before, scope.id)
            episode = with_reports(episode, counted_hints(fact, scope, earlier))
            self._active[scope.id] = _with_progress(episode, state, scope, earlier)
        if has_new or len(incidents) < len(before):
            current = set(map(episode_id_of, incidents))
            self._keep(lambda each: each in current or each.kind in ("join", "drain"))

    def _reactivate(self, episode_id: EpisodeId) -> Episode | None:
        packed = next((each for each in self._packed if each.id == episode_id), None)
        if packed is None:
            return None
        self._packed = tuple(each for each in self._packed if each is not packed)
        return unpack_episode(packed)

    def _keep(self, is_kept: Callable[[EpisodeId], bool]) -> None:
        self._active = {key: episode for key, episode in self._active.items() if is_kept(key)}
        self._packed = tuple(each for each in self._packed if is_kept(each.id))

    def follow_link_faults(self, state: DraftState, now: int) -> None:
        """Give each cut link and each slow node an episode, and look for its example."""
        faults = state.incident_log.cluster.faults
        if (faults or self._links) and not external_system_info_of(state.nodes):
            self._links = updated_link_episodes(self._links, faults, state.trace_index, now)

    # --- Facts -----------------------------------------------------------------------------------

    def add_fact(self, state: DraftState, fact: Fact) -> None:
        payload = fact.payload
        if isinstance(payload, MemberChanged | DrainProgressed) and fact.basis == "reported":
            self._start_join_or_drain(state, fact)
        if not self._active:
            return
        node = state.node(fact.node)
        for episode, scope in self._scopes(state):
            is_closed = _is_superseded(episode, state) or _has_lingered(episode, fact.at)
            if is_closed or _has_other_cause(scope, state, fact):
                continue
            episode = with_reports(episode, reports_from(fact, scope, node.rule.master))
            if isinstance(payload, TransferFinished):
                episode = with_transfer(episode, scope, fact, state.followed, node.ring)
            elif isinstance(payload, HintStored):
                episode = _with_hint(episode, state, scope, fact)
            elif isinstance(payload, FaultInjected) and payload.kind == "wipe":
                episode = with_wiped_disk(episode, scope, payload.subject, fact.at)
            elif isinstance(payload, TermBegan) and "promoted" not in episode.snapshots:
                episode = _with_snapshots(episode, state, scope, ["promoted"])
            elif isinstance(payload, WritesDiscarded) and _ran_at_end(episode, fact.node):
                episode = _with_snapshots(episode, state, scope, ["one view"])
            elif isinstance(payload, DrainEnded) and scope.id[:2] == ("drain", fact.node):
                episode = replace(episode, ended=fact.at)
            self._active[scope.id] = episode

    def add_observed_copy(self, state: DraftState, fact: Fact, before: FollowedKey) -> None:
        copy, followed = fact.payload, state.followed
        assert isinstance(copy, CopyObserved)
        if copy.held is None or copy.key != followed.key:
            return
        ahead_us = state.node(copy.subject).timestamps_ahead_us
        repairs = list(reported_repairs(copy.held, followed, ahead_us))
        changed_at = before.copies.get(copy.subject, ObservedCopy()).changed_at
        for repair in repairs:
            if repair.at > changed_at:
                self._reactivate_incidents_at(state, repair.at)
        for episode, scope in self._scopes(state):
            if not _is_superseded(episode, state):
                inferred = with_observed_copy(episode, scope, fact, before, followed)
                if inferred is not episode and copy.held.latest_arrival is None:
                    inferred = with_inferred_copies(inferred, followed, state.at)
                episode = inferred
            repaired = with_repairs(episode, scope, repairs)
            # A packed episode has also missed the earlier polls of the other nodes.
            nodes = [copy.subject] if repaired is episode else followed.copies
            self._active[scope.id] = _with_polled_copies(repaired, state, scope, nodes)

    def _reactivate_incidents_at(self, state: DraftState, at: int) -> None:
        """Unpack the episodes during which a repair happened that a very late poll has shown."""
        for incident in state.incident_log.incidents:
            if not incident.began <= at <= incident.ended:
                continue
            if (episode := self._reactivate(episode_id_of(incident))) is not None:
                self._active[episode.id] = episode

    def _start_join_or_drain(self, state: DraftState, fact: Fact) -> None:
        new_id = join_or_drain_in(state, fact)
        if new_id is None or any(each[:2] == new_id[:2] for each in self._active):
            return
        self._keep(lambda each: each.kind not in ("join", "drain"))
        episode = Episode(new_id)
        self._active[new_id] = _with_snapshots(episode, state, Scope(new_id, None), [START])

    # --- Time ------------------------------------------------------------------------------------

    def on_interval(self, state: DraftState, now: int) -> None:
        """Copy the examples from the trace, and compress the episodes that have ended."""
        self.follow_link_faults(state, now)
        for episode, scope in self._scopes(state):
            if scope.incident is None:
                episode = _with_end_of_change(episode, state, scope, now)
            elif not episode.ended or episode.hints:
                episode = _with_examples(episode, state, scope, now)
            if _has_lingered(episode, now) and not _awaits_poll(episode, state, scope):
                del self._active[scope.id]
                self._packed = (*self._packed, pack_episode(episode))
            else:
                self._active[scope.id] = episode


def _incident_of(incidents: Sequence[Incident], episode_id: EpisodeId) -> Incident | None:
    for incident in reversed(incidents):
        if incident.began == episode_id.began and episode_id_of(incident) == episode_id:
            return incident
    return None


def _is_superseded(episode: Episode, state: DraftState) -> bool:
    """Return whether an episode has ended and an incident has begun since, which explains new facts."""
    incidents = state.incident_log.incidents
    return bool(episode.ended and incidents and incidents[-1].began >= episode.ended)


def _has_lingered(episode: Episode, now: int) -> bool:
    return bool(episode.ended) and now - episode.ended > _LINGER_US


def _awaits_poll(episode: Episode, state: DraftState, scope: Scope) -> bool:
    """Return whether an episode must stay active for a late poll. The next incident ends the wait."""
    if not scope.has_moved_all_data or _is_superseded(episode, state):
        return False
    return awaits_observation(episode, scope, state.followed)


def _has_other_cause(scope: Scope, state: DraftState, fact: Fact) -> bool:
    """Return whether a fact is an opinion of a stopped node, which a split doesn't explain."""
    if scope.id.kind != "split" or not isinstance(fact.payload, MemberChanged):
        return False
    return state.node(fact.payload.record.name).process == "gone"


def _ran_at_end(episode: Episode, name: NodeId) -> bool:
    snapshot = episode.snapshots.get("one view")
    return bool(episode.ended) and snapshot is not None and snapshot.was_running(name)


def _start_episode(state: DraftState, scope: Scope, opening_fact: Fact) -> Episode:
    """Return a new episode. An incident can be recognized late, so it starts with the traced facts."""
    episode = _with_snapshots(Episode(scope.id), state, scope, [START])
    began = scope.id.began
    for fact in state.trace_index(began).facts_between(began, state.at):
        if fact is opening_fact or _has_other_cause(scope, state, fact):
            continue
        if type(fact.payload) in REPORTED_KINDS:
            episode = with_reports(episode, reports_from(fact, scope, NodeId("")))
    return with_indirect_probes(episode, state.trace_index, state.at)


def _with_earlier_failover(episode: Episode, others: Iterable[Episode]) -> Episode:
    """Add the failover that happened while a split still looked like the failures of single nodes."""
    if episode.id.kind != "split" or episode.reports_of("chosen"):
        return episode
    for other in others:
        reports = [r for r in other.reports if r.kind in _FAILOVER and r.at >= episode.id.began]
        if reports and not any(each.is_after_return for each in reports):
            return with_reports(episode, reports)
    return episode


def _with_progress(
    episode: Episode, state: DraftState, scope: Scope, before: Incident | None
) -> Episode:
    """Return an episode after its incident has changed."""
    incident = scope.incident
    assert incident is not None
    if episode.ended != incident.ended:
        episode = replace(episode, ended=incident.ended)
    if before is not None and before.stage("back").began != scope.returned_at:
        episode = with_early_reports_moved(episode, scope)
    hints = incident.stage("hints")
    has_more_hints = before is None or hints.count > before.stage("hints").count
    if hints.open and has_more_hints and not scope.returned_at:
        episode = with_reports(episode, _stored_hints(state, scope))
    known = {stage.name for stage in before.stages if stage.ended} if before else set[str]()
    ended: list[str] = [each.name for each in incident.stages if each.ended]
    ended = [name for name in ended if name not in known and name != "hints"]
    if hints.open and "hints" not in episode.snapshots:
        ended.append("hints")  # The stage ends with the repair, so its cards are from before that.
    return _with_snapshots(episode, state, scope, ended)


def _stored_hints(state: DraftState, scope: Scope) -> Iterator[Report]:
    cluster = state.incident_log.cluster
    for name in sorted(cluster.live_nodes):
        hints = cluster.node(name).hints
        if count := sum(hints[target] for target in hints if scope.concerns(name, target)):
            yield Report("hints stored", name, state.at, count=count)


def _with_snapshots(episode: Episode, state: DraftState, scope: Scope, names: list[str]) -> Episode:
    if not names:
        return episode
    view = state.view_of_nodes()
    if not are_states_known(view):
        return episode
    snapshot = take_snapshot(view, scope)
    return replace(episode, snapshots=episode.snapshots | dict.fromkeys(names, snapshot))


def _with_hint(episode: Episode, state: DraftState, scope: Scope, fact: Fact) -> Episode:
    """Move the snapshot of Keep hints to the followed key's latest hint. That hint can follow the
    return, so the snapshot takes only the copies that no repair has changed.
    """
    hinted = with_stored_hint(episode, scope, fact, state.followed.key)
    if hinted is episode:
        return episode
    earlier = episode.snapshots.get("hints") or episode.snapshots.get(START)
    episode = _with_snapshots(hinted, state, scope, ["hints"])
    if scope.returned_at and earlier is not None and "hints" in episode.snapshots:
        snapshot = replace(episode.snapshots["hints"], followed=earlier.followed)
        episode = replace(episode, snapshots=episode.snapshots | {"hints": snapshot})
    return _with_polled_copies(episode, state, scope, state.followed.copies)


def _with_polled_copies(
    episode: Episode, state: DraftState, scope: Scope, nodes: Iterable[NodeId]
) -> Episode:
    for name in nodes:
        ahead_us = state.node(name).timestamps_ahead_us
        episode = with_polled_copy(episode, scope, state.followed, name, ahead_us)
    return episode


def _with_examples(episode: Episode, state: DraftState, scope: Scope, now: int) -> Episode:
    episode = with_indirect_probes(episode, state.trace_index, now)
    episode = with_latest_writes(episode, scope, state.followed, state.trace_index, now)
    if _has_newer_hint(episode, state.followed, scope):
        return _with_snapshots(episode, state, scope, ["hints"])
    return with_write_result(episode, state.followed)


def _has_newer_hint(episode: Episode, followed: FollowedKey, scope: Scope) -> bool:
    """Return whether the followed key has a hint, and has changed since the hints' snapshot. Only an
    untraced write and a write without a hint need this, because `_with_hint` handles the other ones.
    """
    old = episode.snapshots.get("hints")
    if old is None or scope.incident is None or scope.returned_at:
        return False
    if any(each.key == followed.key for each in episode.hints):
        return followed.written_at > old.at and scope.id.kind == "split"
    if (old.followed.copies, old.followed.writes[-1:]) == (followed.copies, followed.writes[-1:]):
        return False
    if scope.id.kind == "split":
        return followed.written_at > scope.id.began
    held = (copy.held for copy in followed.copies.values() if copy.held is not None)
    return not scope.incident.removed and any(scope.id.subject in each.hints_for for each in held)


def join_or_drain_in(state: DraftState, fact: Fact) -> EpisodeId | None:
    """Return the ID of the join or the drain that a fact announces, or None."""
    payload = fact.payload
    if isinstance(payload, DrainProgressed):
        # A drained node reports progress again after each later change of the ring.
        node = state.node(fact.node)
        rings = node.previous_ring, node.ring
        was_drained = all(ring is not None and node.name not in ring.members for ring in rings)
        if payload.row.done or (was_drained and not payload.row.leaving):
            return None
        return EpisodeId("drain", fact.node, fact.at)
    assert isinstance(payload, MemberChanged)
    name, observer = payload.record.name, state.node(fact.node)
    if name == fact.node or payload.via == "boot" or state.incident_log.open_for(name):
        return None
    if payload.record.state is MemberState.LEFT:
        is_leaving = payload.old is MemberState.ALIVE and not payload.record.is_forcibly_removed
        return EpisodeId("drain", name, fact.at) if is_leaving else None
    if payload.record.state is not MemberState.ALIVE or payload.old not in (None, MemberState.LEFT):
        return None
    started_at = state.node(name).started_at
    is_new = not started_at or fact.at - started_at < _FORMATION_US or payload.old is not None
    if is_new and fact.at - observer.started_at >= _FORMATION_US:
        return EpisodeId("join", name, fact.at)
    return None


def _with_end_of_change(episode: Episode, state: DraftState, scope: Scope, now: int) -> Episode:
    """End a join or a drain if its work is done, and take its last snapshot."""
    if END in episode.snapshots:
        return episode
    node = state.node(scope.id.subject)
    reported_at = max((each.last_at for each in episode.reports), default=scope.id.began)
    is_draining = node.drain is not None and not node.drain.done
    is_awaited = not node.snapshot_at and now - scope.id.began < _CONNECT_US
    is_working = (node.filling or is_draining or is_awaited) and node.process != "gone"
    if (is_working and not episode.ended) or now - reported_at < _JOIN_QUIET_US:
        return episode
    return _with_snapshots(replace(episode, ended=reported_at), state, scope, [END])
