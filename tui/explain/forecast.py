"""Forecasts with their countdowns.

A forecast is based on a time that a node reported, such as the deadline of a suspicion, or on the nodes'
configuration, such as the delay before a dead node leaves the ring.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Iterator
from typing import Final, NamedTuple

from msgspec import Struct
from msgspec.structs import replace

from cluster.analysis.incidents.model import StageName
from cluster.config import MS, PROFILES, SECOND, Config
from cluster.observe.health.findings import assess_health
from cluster.observe.health.statements import sorted_nodes
from cluster.observe.state.assessment import Assessment, Side, assess
from cluster.observe.state.data.coverage import most_common_ring
from cluster.observe.state.data.hint_backlogs import pending_hints
from cluster.observe.state.data.placement import partitions_by_node
from cluster.observe.state.holds import held_timers, holds_timer
from cluster.observe.state.incident_accounts import incident_accounts
from cluster.observe.state.masters import architecture_of
from cluster.observe.state.nodes.agreement import MemberViews, member_agreement
from cluster.observe.state.nodes.forgotten import find_forget_conflict, is_rejected_link
from cluster.observe.state.nodes.liveness import has_exited
from cluster.observe.state.nodes.removal import will_be_removed
from cluster.observe.state.rates import qualify_total
from cluster.observe.state.sides import links_cut_one_way
from cluster.observe.state.system import engine_info, nodes_not_replicating, traits_of
from cluster.observe.view.model import Belief, NodeView
from cluster.observe.wording.external_systems import reconnect_conditions_and_actions
from cluster.protocol.store.ring import Ring, build_ring
from cluster.util.grammar import counted, joined, singular_or_plural, with_verb
from cluster.util.memo import IdentityCache
from cluster.util.quantities import duration
from cluster.values.members import MemberState, NodeId, natural_sort_key
from cluster.values.snapshot import RingTable
from tui.draw.panel import TextVariants
from tui.explain.ring_state import ring_state
from tui.hosting import FromTalk
from tui.scene import Scene

_SAME_DEADLINE_US: Final = 100 * MS
_SEE_DIAGNOSIS: Final = "see the Diagnosis panel"
"""The short form of a remedy, which can contain a command and must not be cut off."""


def can_user_inject_faults(scene: Scene) -> bool:
    """Return whether the viewer is the one who injects faults."""
    return scene.can_inject_faults and scene.takes_keys


def reported_config(scene: Scene) -> Config | None:
    """Return the configuration profile that the nodes report."""
    profile = next((node.profile for node in scene.view.nodes.values() if node.profile), "")
    return _config_of(profile)


def _config_of(profile: str) -> Config | None:
    return next((config for name, config in PROFILES.items() if name == profile), None)


NOW: Final = "now"
_RELEASED: Final = "once the demo ends its hold"
_RELEASED_BY_SPEAKER: Final = "after :release"
RECONNECTED: Final = "once reconnected"
"""Text shown instead of a time for events that wait until a network split is healed."""
MOST_BACK: Final = "once a majority is back"
"""Text shown instead of a time for re-replication, which doesn't start while half of the ring is
down.
"""
SAME_SECRET: Final = "once the secrets match"
"""Text shown instead of a time for events that wait until all nodes use the same secret."""
UNTIL_STOPPED: Final = {True: "until you stop it", False: "until stopped"}
"""Text for how long an injected network fault lasts, keyed by whether the viewer can stop the
fault.
"""
_PREDICTED_MEMBERS_MAX: Final = 32
"""Computing the next ring of a larger cluster would delay a frame."""
_UNSCHEDULED_US: Final = 10**12
"""Offset that sorts events without a time after all others."""


class EventForecast(Struct, frozen=True):
    """An event that will happen unless something changes."""

    when: str
    """When the event happens, such as "now", "in 5.7 s" or "once n4 is back"."""
    what: str
    left: float = -1.0
    """The remaining share of the waiting time, from 1 to 0. Negative if the event has no deadline."""
    user: NodeId | None = None
    """The node that must be restarted first."""
    short: str = ""
    """A shorter form of `what`. Empty if there is none."""
    stage: StageName | None = None
    """The stage that this event starts for `nodes`."""
    nodes: tuple[NodeId, ...] = ()
    is_early: bool = False
    """Whether the event follows from a failure that the peers are still about to detect."""
    is_held: bool = False
    """Whether the event waits for a timer that a demo is holding."""

    @property
    def descriptions(self) -> TextVariants:
        """The descriptions of the event, from longest to shortest."""
        return (self.what, self.short) if self.short else (self.what,)

    @property
    def counts_down_to_removal(self) -> bool:
        return self.stage == "rebuilt" and self.left >= 0

    @property
    def text(self) -> str:
        """The time and the event as one line."""
        return f"{self.when}: {self.what}"


TimedForecast = tuple[int, EventForecast]
"""A forecast, preceded by the time by which it is sorted."""
_FORECASTS: Final[IdentityCache[list[EventForecast]]] = IdentityCache(2)


class _PendingRemoval(NamedTuple):
    """A dead node that is about to leave a ring."""

    name: NodeId
    since: int
    at: int | None
    """None if every node that could remove it holds that timer."""


def upcoming_events(scene: Scene) -> list[EventForecast]:
    """Return the expected events, soonest first. Events without a time come last."""
    key = scene.now, scene.can_inject_faults, scene.takes_keys, scene.mode
    return list(_FORECASTS.get(scene.view, key, lambda: _compute_forecasts(scene)))


def _compute_forecasts(scene: Scene) -> list[EventForecast]:
    view, now, later = scene.view, scene.now, scene.now + _UNSCHEDULED_US
    assessment = assess(view, now)
    membership = assessment.membership
    due = [
        *_network_fault_forecasts(scene),
        *_declared_dead_forecasts(scene, membership),
        *_ring_removal_forecasts(scene, membership),
        *_failover_forecasts(scene),
    ]
    if engine_info(view) is not None:
        repairs = reconnect_conditions_and_actions(view) if membership.sides else ()
        due += [
            (at, EventForecast(condition, action, short=_SEE_DIAGNOSIS))
            for at, (condition, action) in enumerate(repairs, later)
        ]
    else:
        due += _reconnection_forecasts(assessment)
    if "anti-entropy" in held_timers(view):
        event = "anti-entropy compares the replicas"
        due.append((later, EventForecast(_RELEASED, event, stage="trees clean", is_held=True)))
    due += _transfer_forecasts(assessment)
    due += _hint_delivery_forecasts(scene, assessment)
    return [item for _, item in sorted(due, key=lambda pair: (pair[0], pair[1].text))]


def _reconnection_forecasts(assessment: Assessment) -> list[TimedForecast]:
    """Forecast the exchange of writes after a split, if a side accepts any."""
    if not assessment.membership.sides or assessment.architecture != "masterless":
        return []
    if not any(side.writable for side in assessment.sides):
        return []
    if find_forget_conflict(assessment.view, assessment.now):
        return []
    condition = RECONNECTED
    if assess_health(assessment.view, assessment.now).find_alarm("secrets-differ"):
        condition = SAME_SECRET
    sides = "both sides" if len(assessment.sides) == 2 else "all sides"
    return [
        (
            assessment.now + _UNSCHEDULED_US,
            EventForecast(condition, f"{sides} exchange their writes"),
        )
    ]


def _count_partitions_to_copy(assessment: Assessment, node: NodeView) -> int:
    """Count the partitions that a node is waiting for, and that it can expect to receive."""
    if not node.filling or node.awaits_seeds:
        return 0
    futile: set[int] = set()
    side = assessment.side_of(node.name)
    if side and side.ring and side.ring != node.ring and not assessment.is_external:
        # A node without a stored ring waits for every partition until it has computed one.
        owned = partitions_by_node(side.ring).get(node.name, ())
        futile.update(set(node.filling_partitions).difference(owned))
    # While the cluster is only rebalancing, a former owner has the data.
    if assessment.down or any(incident.wiped for incident in assessment.open_incidents):
        futile.update(assessment.unreachable.intersection(node.filling_partitions))
    return node.filling - len(futile)


def _transfer_forecasts(assessment: Assessment) -> list[TimedForecast]:
    """Forecast the running transfers, grouped by what the receivers wait for."""
    stalled = nodes_not_replicating(assessment.view)
    by_obstacle: dict[tuple[str, bool], Counter[NodeId]] = {}
    for node in assessment.live_nodes:
        count = _count_partitions_to_copy(assessment, node)
        if count > 0 and node.name not in stalled:
            obstacle = node.waiting_on, node.name in assessment.refusing
            by_obstacle.setdefault(obstacle, Counter())[node.name] = count
    due: list[TimedForecast] = []
    for (reason, is_refused), counts in by_obstacle.items():
        names = list(counts)
        amount = counted(
            counts.total(), singular_or_plural(names, "more partition", "more replica")
        )
        if assessment.ring is not None and assessment.ring.slots:
            amount = singular_or_plural(names, "its master's data", "their masters' data")
        event = f"{with_verb(names, 'copies', 'copy')} {amount}"
        if is_refused:
            due.append(
                (assessment.now + _UNSCHEDULED_US, EventForecast(_once_writable(names), event))
            )
            continue
        if reason:
            event = f"{with_verb(names, 'is', 'are')} waiting for {reason} before copying {amount}"
        due.append((assessment.now, EventForecast(NOW, event)))
    return due


def _once_writable(names: Iterable[NodeId]) -> str:
    """Return the text shown instead of a time for events that wait for the disks of these nodes."""
    return f"once {joined(sorted(names, key=natural_sort_key))} can store writes"


def _network_fault_forecasts(scene: Scene) -> list[TimedForecast]:
    """Return forecast entries for packet loss and delays. These faults last until an operator stops
    them.
    """
    faults = scene.view.incident_log.cluster.faults
    late = sorted({f.subject for f in faults if f.kind == "delay"}, key=natural_sort_key)
    lossy = sorted({f.subject for f in faults if f.kind == "loss"}, key=natural_sort_key)
    effects: dict[str, str] = {}
    if lossy:
        owners = "" if len(lossy) == len(scene.view.nodes) else f" of {joined(lossy)}"
        effects[":lose"] = f"packets{owners} are dropped"
    if late:
        effects[f":slow {late[0]}"] = f"packets from {joined(late)} are delayed"
    when, due = UNTIL_STOPPED[scene.can_inject_faults], list[TimedForecast]()
    for command, effect in effects.items():
        hint = f" ({command} nothing stops it)" if can_user_inject_faults(scene) else ""
        due.append((0, EventForecast(when, f"{effect} on purpose{hint}", short=effect)))
    if scene.view.incident_log.network_fault and not due:
        due.append((0, EventForecast("until the network is repaired", "probes are lost or late")))
    return due


_BACK: Final = {"copies-missing": "its replicas are brought up to date"}
"""The result of restarting a node, by the code of the finding that it resolves."""


def _failover_forecasts(scene: Scene) -> list[TimedForecast]:
    """Return forecast entries for replacing failed masters. An entry is either a pending election
    or a restart that an operator must perform.
    """
    view, now = scene.view, scene.now
    if traits_of(view.nodes).fixed_owners:
        return []
    start = {name: finding.code for finding in view.adapter_findings for name in finding.must_start}
    table = most_common_ring(view.nodes, now)
    result = "its slots are served again, from" if table and table.slots else "it rejoins with"
    outcome = f"{result} any data on its disk"
    due = [
        (now + _UNSCHEDULED_US, EventForecast(f"once {name} is back", _BACK.get(code, outcome)))
        for name, code in sorted(start.items())
        if not any(
            finding.outlook and name in finding.must_start for finding in view.adapter_findings
        )
    ]
    for incident in incident_accounts(view, now):
        promoted = incident.stage("promoted")
        is_electing = not incident.ended and promoted.began and promoted.open
        if is_electing and incident.subject not in start:
            due.append((now, EventForecast(NOW, f"{incident.subject}'s successor is elected")))
    refused = {n for t in view.adapter_findings if t.code == "queries-refused" for n in t.nodes}
    due += [
        (now, EventForecast("once detected", f"{name}'s successor is elected"))
        for name, node in view.nodes.items()
        if name in refused.difference(start)
        and node.has_closed_port
        and member_agreement(view, now).majority_state(name) is MemberState.ALIVE
    ]
    return due


def _excluded_nodes(membership: MemberViews) -> set[NodeId]:
    """Return the reporting nodes that are marked as dead, and aren't on a side of a known split."""
    if membership.network_groups:
        return set()
    dead = (n for n in membership.observers if membership.majority_state(n) is MemberState.DEAD)
    # Without a present accuser, the reports are outdated, for example just after a heal.
    return {name for name in dead if membership.suspicions.get(name) != ()}


def _beliefs_about_accused(
    scene: Scene, membership: MemberViews
) -> Iterator[tuple[NodeId, dict[NodeId, Belief]]]:
    """Yield each member that a peer doesn't consider alive, with the belief of each live node.

    If the member is actually running, only reports that it is suspect or dead are included, and only
    until the member refutes them.
    """
    nodes, excluded = scene.view.nodes, _excluded_nodes(membership)
    for member, opinions in membership.subjects.items():
        if not opinions.accusers:
            continue
        observers = membership.suspicions.get(member, membership.observers)
        if member in membership.observers and member not in membership.suspicions:
            observers = tuple(name for name in observers if name not in excluded)
        yield member, {n: belief for n in observers if (belief := nodes[n].beliefs.get(member))}


def _netsplit_side_of(membership: MemberViews, nodes: tuple[NodeId, ...]) -> tuple[NodeId, ...]:
    """Return the nodes to which a suspicion will spread.

    In a network split, this is the whole side that contains `nodes`, the nodes that already
    suspect the member. Otherwise, the result is `nodes`.
    """
    return next((side for side in membership.network_groups if {*nodes} <= {*side}), nodes)


def _declared_dead_forecasts(scene: Scene, membership: MemberViews) -> list[TimedForecast]:
    """Forecast when each suspected node will be declared dead. If the node is still running, also
    name the nodes that will declare it dead.
    """
    now = scene.now
    due: list[TimedForecast] = []
    accused: dict[tuple[NodeId, ...], dict[NodeId, Belief]] = {}
    for name, by_observer in _beliefs_about_accused(scene, membership):
        beliefs = by_observer.values()
        suspected = [b for b in beliefs if b.state is MemberState.SUSPECT and b.deadline]
        if not suspected or any(b.state is MemberState.DEAD for b in beliefs):
            continue
        first = min(suspected, key=lambda belief: belief.deadline)
        if by := membership.suspicions.get(name):
            accused.setdefault(_netsplit_side_of(membership, by), {})[name] = first
            continue
        event = f"{name} is declared dead, unless it responds"
        timed = _countdown_forecast(now, first.since, first.deadline, event)
        due.append((first.deadline, replace(timed, stage="dead", nodes=(name,))))
    if scene.view.incident_log.network_fault:
        return due  # The suspicions of running nodes come and go at random.
    for by, suspicions in accused.items():
        first = min(suspicions.values(), key=lambda b: b.deadline)
        latest = first.deadline + _SAME_DEADLINE_US
        names = tuple(name for name, belief in suspicions.items() if belief.deadline <= latest)
        short = f"{with_verb(by, 'declares', 'declare')} {joined(names)} dead"
        event = f"{short}, unless {singular_or_plural(names, 'it responds', 'they respond')}"
        timed = _countdown_forecast(now, first.since, first.deadline, event)
        due.append((first.deadline, replace(timed, short=short, stage="dead", nodes=names)))
    return due


def _ring_removal_forecasts(scene: Scene, membership: MemberViews) -> list[TimedForecast]:
    """Forecast when dead nodes will be removed from the ring. In a network split, each side removes
    all nodes of the other side together.
    """
    config, kind = reported_config(scene), architecture_of(scene.view)
    if config is None or kind != "masterless":
        return []  # The architectures with a master don't rebuild replicas.
    leaving: dict[tuple[NodeId, ...], list[_PendingRemoval]] = {}
    """The departing nodes, by the group whose ring they leave."""
    half_gone = False
    for name, beliefs in _beliefs_about_accused(scene, membership):
        dead = {n: b.since for n, b in beliefs.items() if b.state is MemberState.DEAD}
        if not dead or (name in membership.suspicions and not membership.network_groups):
            continue  # A node that is running and reachable will refute its death.
        if not will_be_removed(scene.view, name):
            continue
        if not any(_has_on_ring(scene.view.nodes[observer], name) for observer in dead):
            continue
        remover = next((n for n in dead if _sees_majority(scene, membership, n)), None)
        if remover is None:
            half_gone = True
            continue
        side = next((s for s in membership.network_groups if remover in s), tuple(dead))
        dead_since = {n: dead[n] for n in side if n in dead}
        group = side if membership.network_groups else (name,)
        at = _first_removal_time(scene, dead_since, config)
        leaving.setdefault(group, []).append(_PendingRemoval(name, min(dead_since.values()), at))
    due = [_removal_forecast(scene, group, each) for group, each in leaving.items()]
    if half_gone and not membership.network_groups:
        assessment = assess(scene.view, scene.now)
        ring, event = assessment.ring, "dead nodes can leave the ring"
        if ring is not None and len(ring.members) > ring.replicas and not assessment.unreachable:
            event = "the missing replicas are rebuilt"
        due.append((scene.now + _UNSCHEDULED_US, EventForecast(MOST_BACK, event)))
    return due


def _has_on_ring(observer: NodeView, member: NodeId) -> bool:
    """Return whether a member is on a node's ring. It might be if the node has reported no ring."""
    return observer.ring is None or member in observer.ring.members


def _first_removal_time(scene: Scene, dead_since: dict[NodeId, int], usual: Config) -> int | None:
    """Return the time at which the first observer's removal timer fires, or None if all are held.
    `dead_since` has the time at which each observer marked the member as dead.
    """
    times: list[int] = []
    for name, since in dead_since.items():
        observer = scene.view.nodes[name]
        if not holds_timer(scene.view, observer, "removal"):
            config = _config_of(observer.profile) or usual
            times.append(since + config.membership.evict_after_us)
    return min(times, default=None)


def _sees_majority(scene: Scene, membership: MemberViews, observer: NodeId) -> bool:
    """Return whether a node sees a majority of the cluster, which it needs to remove other nodes
    from its ring. The rule matches that in `cluster.protocol.membership.membership`.
    """
    node = scene.view.nodes[observer]
    members = node.ring.members if node.ring is not None else ()
    side = next((side for side in membership.network_groups if observer in side), None)
    alive = {n for n, belief in node.beliefs.items() if belief.state is MemberState.ALIVE}
    here = [n for n in members if (n in alive or n == observer) and (side is None or n in side)]
    return not members or 2 * len(here) > len(members)


def _hint_delivery_forecasts(scene: Scene, assessment: Assessment) -> list[TimedForecast]:
    """Forecast when the stored hints will be delivered to their target nodes."""
    membership = assessment.membership
    waiting, across, refused, deliverable = (Counter[NodeId]() for _ in range(4))
    cuts = [{*link} for link in links_cut_one_way(scene.view)]  # A delivery needs both directions.
    accusers = {} if scene.view.incident_log.network_fault else membership.suspicions
    excluded = _excluded_nodes(membership)
    for target, pending in pending_hints(assessment.live_nodes, scene.now).items():
        side = assessment.side_of(target)
        for holder, count in pending.by_holder.items():
            if is_rejected_link(scene.view, (holder, target)):
                continue
            is_cut = accusers.get(target) or {holder, target} in cuts or holder in excluded
            if side is None or target not in membership.observers:
                waiting[target] += count
            elif is_cut or (assessment.is_split and holder not in side.nodes):
                across[target] += count
            elif target in assessment.refusing:
                refused[target] += count
            else:
                deliverable[target] += count
    due = [_hint_handoff_forecast(scene, target, count) for target, count in waiting.items()]
    for at, when, counts in (
        (scene.now, NOW, deliverable),
        (scene.now + _UNSCHEDULED_US, RECONNECTED, across),
        (scene.now + _UNSCHEDULED_US, _once_writable(refused), refused),
    ):
        if counts:
            subject = with_verb(sorted(counts, key=natural_sort_key), "receives", "receive")
            hints = qualify_total(scene.view, counted(sum(counts.values()), "hint"))
            due.append((at, EventForecast(when, f"{subject} {hints}")))
    return due


def _countdown_forecast(now: int, start_us: int, deadline_us: int, event: str) -> EventForecast:
    if deadline_us <= now:
        return EventForecast("any moment now", event, 0.0)
    return EventForecast(
        f"in {duration(deadline_us - now)}",
        event,
        min(1.0, (deadline_us - now) / max(1, deadline_us - start_us)),
    )


def _hint_handoff_forecast(scene: Scene, target: NodeId, hint_count: int) -> TimedForecast:
    """Forecast when the hints stored for an unreachable node will be delivered, and to which nodes."""
    now = scene.now
    hints = qualify_total(scene.view, counted(hint_count, "hint"))
    assessment = assess(scene.view, now)
    state = assessment.membership.majority_state(target)
    if state in (MemberState.REMOVED, MemberState.LEFT) and not assessment.is_split:
        verb = "goes" if hint_count == 1 else "go"
        return now, EventForecast(NOW, f"{hints} for {target} {verb} to the new replicas")
    user = target if has_exited(scene.view, target, now) else None
    return now + _UNSCHEDULED_US, EventForecast(
        f"once {target} is back",
        f"it receives {hints}",
        user=user,
        is_early=state is MemberState.ALIVE or _has_just_stopped(assessment, target),
    )


def _has_just_stopped(assessment: Assessment, name: NodeId) -> bool:
    """Return whether a node announced its stop within the last second, so its hints are only starting."""
    stops = (each for each in assessment.open_incidents if each.is_announced)
    return any(each.subject == name and assessment.now - each.began < SECOND for each in stops)


def predicted_ring(scene: Scene, ring: RingTable, leaving: Collection[NodeId]) -> Ring | None:
    """Return the ring after some members have left, or None if it can't be predicted."""
    config = reported_config(scene)
    if config is None or len(ring.members) > _PREDICTED_MEMBERS_MAX:
        return None
    staying = tuple(name for name in ring.members if name not in leaving)
    return build_ring(staying, ring.partitions, ring.replicas, config.ring.load_slack)


def _new_owners(
    scene: Scene, ring: RingTable, leaving: list[NodeId], partitions: list[int]
) -> tuple[NodeId, ...]:
    """Return the nodes that will get one of the partitions when some members leave, or nothing if
    they are unknown. Further replicas move only to balance the load, so they don't count.
    """
    after = predicted_ring(scene, ring, leaving)
    if after is None:
        return ()
    owned = partitions_by_node(ring)
    receivers = sorted_nodes(
        name
        for partition in partitions
        for name in after.owners[partition]
        if partition not in owned.get(name, ())
    )
    return receivers if len(receivers) <= len(partitions) else ()


def _removal_texts(scene: Scene, side: Side | None, names: list[NodeId]) -> tuple[str, str]:
    """Describe, at length and briefly, what happens when `side` removes nodes from its ring."""
    assessment = assess(scene.view, scene.now)
    event = f"{with_verb(names, 'leaves', 'leave')} the ring"
    if side is None or side.ring is None:
        return event, event
    replicas: list[int] = []
    for name in names:
        replicas += partitions_by_node(side.ring).get(name, ())
    if sourceless := {partition for partition in replicas if not side.holders[partition]}:
        problem = f"{counted(len(sourceless), 'partition')} can't be rebuilt"
        return f"{event}, but {problem}, because no replica is reachable", f"{event}; {problem}"

    staying = [name for name in side.nodes if name in side.ring.members and name not in names]
    if assessment.is_split:
        event = f"{event} of {joined(side.nodes)}"
    if not replicas or len(staying) < side.ring.replicas:
        return event, event
    amount = counted(len(replicas), "replica")
    absent = [name for name in side.ring.members if name not in staying]
    receivers = _new_owners(scene, side.ring, absent, replicas)
    if assessment.is_split:
        # The panels count each node's replicas in the ring of its own side, which can be another one.
        owned = ring_state(scene).owned
        if len(replicas) != sum(len(owned.get(name, ())) for name in names):
            amount = "replicas"
        take = with_verb(receivers, "takes", "take") if receivers else "the majority side takes"
        return (
            f"{take} over the {amount} of {joined(names)}",
            f"the majority side takes over {amount}",
        )
    rebuilt = f"its {amount} {singular_or_plural(replicas, 'is', 'are')} rebuilt"
    if len(assessment.open_incidents) > 1:  # Each removal changes the shares of the other nodes.
        rebuilt = "its replicas are rebuilt"
    targets = joined(receivers) if 0 < len(receivers) <= 5 else "other nodes"
    return f"{event}, and {rebuilt} on {targets}", f"{event}, and {rebuilt}"


def _removal_forecast(
    scene: Scene, node_group: tuple[NodeId, ...], removals: list[_PendingRemoval]
) -> TimedForecast:
    """Return the forecast for removing a group of dead nodes from the ring. The forecast gives the
    time and says where their replicas will be rebuilt.
    """
    names = [item.name for item in removals]
    at = min((item.at for item in removals if item.at is not None), default=None)
    assessment = assess(scene.view, scene.now)
    side = next(iter(assessment.sides), None)
    if assessment.is_split:
        side = assessment.side_of(node_group[0])
    event, short = _removal_texts(scene, side, names)
    if at is None:
        when = _RELEASED_BY_SPEAKER if isinstance(scene.mode, FromTalk) else _RELEASED
        at, due = scene.now + _UNSCHEDULED_US, EventForecast(when, event, is_held=True)
    else:
        due = _countdown_forecast(scene.now, min(item.since for item in removals), at, event)
    return at, replace(due, short=short, stage="rebuilt", nodes=tuple(names))
