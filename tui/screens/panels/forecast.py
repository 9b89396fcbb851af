"""Forecasts with their countdowns.

A forecast is based on a time that a node reported, such as the deadline of a suspicion, or on the nodes'
configuration, such as the delay before a dead node leaves the ring.
"""

from __future__ import annotations

from collections import Counter
from typing import Final, NamedTuple

from msgspec import Struct
from msgspec.structs import replace

from cluster.analysis.incidents.model import StageName
from cluster.config import PROFILES, Config
from cluster.values.members import MemberState, NodeId, natural_sort_key
from tui.draw.panel import TextVariants
from tui.scene import Scene
from tui.screens.panels.event_list import can_user_inject_faults
from tui.status.health.findings import assess_health
from tui.status.state.agreement import MemberViews, is_live, member_agreement
from tui.status.state.coverage import (
    failed_nodes,
    most_common_ring,
    refuses_writes,
    ring_of_split_side,
)
from tui.status.state.masters import architecture_of
from tui.status.state.placement import (
    owned_partitions,
    partitions_by_node,
    partitions_only_on_failed_nodes,
)
from tui.status.state.sides import links_cut_one_way
from tui.status.state.system import engine_info, nodes_not_replicating, traits_of
from tui.status.text.external_systems import repair_conditions_and_actions
from tui.view.format import counted, duration, joined, singular_or_plural, with_verb
from tui.view.memo import IdentityCache
from tui.view.model import Belief, NodeView

_SEE_DIAGNOSIS: Final = "see the Diagnosis panel"
"""The short form of a remedy, which can contain a command and must not be cut off."""


def reported_config(scene: Scene) -> Config | None:
    """Return the configuration profile that the nodes report."""
    profile = next((node.profile for node in scene.view.nodes.values() if node.profile), "")
    return next((config for name, config in PROFILES.items() if name == profile), None)


RECONNECTED: Final = "once reconnected"
"""Text shown instead of a time for events that wait until a network split is healed."""
MOST_BACK: Final = "once a majority is back"
"""Text shown instead of a time for re-replication, which doesn't start while half of the ring is
down.
"""
SAME_SECRET: Final = "once the secrets match"
"""Text shown instead of a time for events that wait until all nodes use the same secret."""
WRITABLE: Final = "once their disks accept writes"
"""Text shown instead of a time for events that wait for free disk space or a higher limit."""
UNTIL_STOPPED: Final = {True: "until you stop it", False: "until stopped"}
"""Text for how long an injected network fault lasts, keyed by whether the viewer can stop the
fault.
"""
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

    @property
    def descriptions(self) -> TextVariants:
        """The descriptions of the event, from longest to shortest."""
        return (self.what, self.short) if self.short else (self.what,)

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
    at: int
    copies: int
    """Number of the node's replicas that other nodes take over."""


def upcoming_events(scene: Scene) -> list[EventForecast]:
    """Return the expected events, soonest first. Events without a time come last."""
    key = scene.now, scene.can_inject_faults, scene.takes_keys
    return list(_FORECASTS.get(scene.view, key, lambda: _compute_forecasts(scene)))


def _compute_forecasts(scene: Scene) -> list[EventForecast]:
    view, now, later = scene.view, scene.now, scene.now + _UNSCHEDULED_US
    membership = member_agreement(view, now)
    due = [
        *_network_fault_forecasts(scene),
        *_declared_dead_forecasts(scene, membership),
        *_ring_removal_forecasts(scene, membership),
        *_failover_forecasts(scene),
    ]
    if engine_info(view) is not None:
        repairs = repair_conditions_and_actions(view, is_split=bool(membership.sides))
        due += [
            (at, EventForecast(*item, short=_SEE_DIAGNOSIS))
            for at, item in enumerate(repairs, later)
        ]
    elif membership.sides and architecture_of(view) == "masterless":
        both = "both" if len(membership.sides) == 2 else "all"
        condition = (
            SAME_SECRET if assess_health(view, now).find_alarm("secrets-differ") else RECONNECTED
        )
        due.append((later, EventForecast(condition, f"{both} sides exchange their writes")))
    filling: dict[tuple[str, bool], list[NodeView]] = {}
    """The nodes that are receiving partitions, by what they wait for and whether their disks reject
    writes.
    """
    for node in view.nodes.values():
        if is_live(node, now) and node.filling and node.name not in nodes_not_replicating(view):
            obstacle = node.waiting_on, refuses_writes(node, now)
            filling.setdefault(obstacle, []).append(node)
    for (reason, refused), nodes in filling.items():
        unit = "more partition" if len(nodes) == 1 else "more replica"
        count = counted(sum(node.filling for node in nodes), unit)
        names = [node.name for node in nodes]
        event = f"{with_verb(names, 'copies', 'copy')} {count}"
        if reason and not refused:
            event = f"{with_verb(names, 'is', 'are')} waiting for {reason} before copying {count}"
        due.append(
            (later, EventForecast(WRITABLE, event))
            if refused
            else (now, EventForecast("now", event))
        )
    due += _hint_delivery_forecasts(scene, membership)
    return [item for _, item in sorted(due, key=lambda pair: (pair[0], pair[1].text))]


def _network_fault_forecasts(scene: Scene) -> list[TimedForecast]:
    """Return forecast entries for injected packet loss and delays. These faults last until an
    operator stops them.
    """
    faults = scene.view.casebook.lives.faults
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
    outcome = f"{result} the data on its disk"
    due = [
        (now + _UNSCHEDULED_US, EventForecast(f"once {name} is back", _BACK.get(code, outcome)))
        for name, code in sorted(start.items())
        if not any(
            finding.outlook and name in finding.must_start for finding in view.adapter_findings
        )
    ]
    for incident in view.incidents:
        promoted = incident.stage("promoted")
        is_electing = not incident.ended and promoted.began and promoted.open
        if is_electing and incident.subject not in start:
            due.append((now, EventForecast("now", f"a replica of {incident.subject} is elected")))
    refused = {n for t in view.adapter_findings if t.code == "queries-refused" for n in t.nodes}
    due += [
        (now, EventForecast("once detected", f"a replica of {name} is elected"))
        for name, node in view.nodes.items()
        if name in refused.difference(start)
        and node.process == "gone"
        and member_agreement(view, now).majority_state(name) is MemberState.ALIVE
    ]
    return due


def _state_by_observer(
    scene: Scene, membership: MemberViews, member: NodeId
) -> dict[NodeId, Belief]:
    """Return the membership state that each live node reports for the node `member`.

    If that node is actually running, only reports that it is suspect or dead are returned, and only
    until the node refutes them.
    """
    observers = membership.suspicions.get(member, membership.observers)
    return {n: belief for n in observers if (belief := scene.view.nodes[n].beliefs.get(member))}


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
    for name in membership.subjects:
        beliefs = _state_by_observer(scene, membership, name).values()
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
    for by, suspicions in accused.items():
        first, names = min(suspicions.values(), key=lambda b: b.deadline), tuple(suspicions)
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
    if config is None or config.profile == "lesson" or kind != "masterless":
        return []  # The architectures with a master don't rebuild replicas.
    leaving: dict[tuple[NodeId, ...], list[_PendingRemoval]] = {}
    """The departing nodes, by the group whose ring they leave."""
    half_gone = False
    for name in membership.subjects:
        beliefs = _state_by_observer(scene, membership, name)
        dead = {n: b.since for n, b in beliefs.items() if b.state is MemberState.DEAD}
        if not dead or (name in membership.suspicions and not membership.network_groups):
            continue  # A node that is running and reachable will refute its death.
        remover = next((n for n in dead if _sees_majority(scene, membership, n)), None)
        if remover is None:
            half_gone = True
            continue
        side = next((s for s in membership.network_groups if remover in s), tuple(dead))
        since = min(dead[n] for n in side if n in dead)
        copies = _count_replicas_to_rebuild(scene, name, side)
        group = side if membership.network_groups else (name,)
        at = since + config.membership.evict_after_us
        leaving.setdefault(group, []).append(_PendingRemoval(name, since, at, copies))
    due = [_removal_forecast(scene, group, each) for group, each in leaving.items()]
    if half_gone and not membership.network_groups:
        ring = most_common_ring(scene.view.nodes, scene.now)
        has_spare = ring is not None and len(ring.members) > ring.replicas
        event = "the missing replicas are rebuilt" if has_spare else "dead nodes can leave the ring"
        due.append((scene.now + _UNSCHEDULED_US, EventForecast(MOST_BACK, event)))
    return due


def _sees_majority(scene: Scene, membership: MemberViews, observer: NodeId) -> bool:
    """Return whether a node sees a majority of the cluster, which it needs to remove other nodes
    from its ring. The rule matches that in `cluster.membership.membership`.
    """
    node = scene.view.nodes[observer]
    members = node.ring.members if node.ring is not None else ()
    side = next((side for side in membership.network_groups if observer in side), None)
    alive = {n for n, belief in node.beliefs.items() if belief.state is MemberState.ALIVE}
    here = [n for n in members if (n in alive or n == observer) and (side is None or n in side)]
    return not members or 2 * len(here) > len(members)


def _hint_delivery_forecasts(scene: Scene, membership: MemberViews) -> list[TimedForecast]:
    """Forecast when the stored hints will be delivered to their target nodes."""
    waiting, across = Counter[NodeId](), Counter[NodeId]()
    sides = membership.network_groups
    cuts = [{*link} for link in links_cut_one_way(scene.view)]  # A delivery needs both directions.
    for node in scene.view.nodes.values():
        if not is_live(node, scene.now):
            continue
        reached = next((s for s in sides if node.name in s), membership.observers)
        for depth in node.hints:
            is_split_off = sides and depth.target not in reached
            counts = across if is_split_off or {node.name, depth.target} in cuts else waiting
            counts[depth.target] += depth.count
    deliverable: dict[NodeId, int] = {}
    refused: dict[NodeId, int] = {}
    for name in list(waiting):
        if membership.suspicions.get(name):
            across[name] += waiting.pop(name)
        elif _can_receive_hints(scene, membership, name):
            full = refuses_writes(scene.view.nodes[name], scene.now)
            (refused if full else deliverable)[name] = waiting.pop(name)
    due = [_hint_handoff_forecast(scene, target, count) for target, count in waiting.items()]
    for at, when, counts in (
        (scene.now, "now", deliverable),
        (scene.now + _UNSCHEDULED_US, RECONNECTED, across),
        (scene.now + _UNSCHEDULED_US, WRITABLE, refused),
    ):
        if counts:
            subject = with_verb(sorted(counts, key=natural_sort_key), "receives", "receive")
            due.append(
                (at, EventForecast(when, f"{subject} {counted(sum(counts.values()), 'hint')}"))
            )
    return due


def _can_receive_hints(scene: Scene, membership: MemberViews, name: NodeId) -> bool:
    """Return whether a node is alive and can therefore receive the hints that other nodes have
    stored for it.
    """
    node = scene.view.nodes.get(name)
    alive = membership.majority_state(name) is MemberState.ALIVE or name in membership.suspicions
    return node is not None and is_live(node, scene.now) and alive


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
    now, node = scene.now, scene.view.nodes.get(target)
    hints = counted(hint_count, "hint")
    if member_agreement(scene.view, now).majority_state(target) in (
        MemberState.REMOVED,
        MemberState.LEFT,
    ):
        verb = "goes" if hint_count == 1 else "go"
        return now, EventForecast("now", f"{hints} for {target} {verb} to the new replicas")
    user = target if node is not None and node.process == "gone" else None
    return now + _UNSCHEDULED_US, EventForecast(
        f"once {target} is back", f"it receives {hints}", user=user
    )


def _count_replicas_to_rebuild(
    scene: Scene, removed_node: NodeId, surviving_side: tuple[NodeId, ...]
) -> int:
    """Return how many of a node's replicas will be rebuilt on other nodes after its removal.

    In a network split, `surviving_side` lists the nodes on the side that removes the node. The result is 0
    if fewer nodes than the replication factor remain.
    """
    ring, membership = (
        most_common_ring(scene.view.nodes, scene.now),
        member_agreement(scene.view, scene.now),
    )
    sides = membership.network_groups
    if ring is None:
        return 0
    remaining = (
        surviving_side
        if sides
        else {*ring.members} - {removed_node, *failed_nodes(scene.view, membership)}
    )
    if len(remaining) < ring.replicas:
        return 0
    if sides and not any(set(surviving_side) <= set(side) for side in sides):
        return 0
    return len(owned_partitions(scene.view, ring, membership).get(removed_node, ()))


def _count_unrecoverable_partitions(
    scene: Scene, removed_nodes: list[NodeId], surviving_side: tuple[NodeId, ...]
) -> int:
    """Count the partitions of the nodes `removed_nodes` that have no replica to copy from. In a split, the
    replica must be on `surviving_side`.
    """
    view, membership = scene.view, member_agreement(scene.view, scene.now)
    ring = ring_of_split_side(
        view.nodes, surviving_side if membership.network_groups else (*view.nodes,), scene.now
    )
    owned = partitions_by_node(ring) if ring is not None else {}
    paused = (name for name, node in view.nodes.items() if node.process == "paused")
    unreachable = {*removed_nodes, *paused, *failed_nodes(view, membership)}
    sources = surviving_side if membership.network_groups else owned.keys() - unreachable
    partitions = {p for name in removed_nodes for p in owned.get(name, ())}
    stranded = {
        p for each in partitions_only_on_failed_nodes(view, membership).values() for p in each
    }
    return len(partitions.difference(*(owned[n] - stranded for n in sources if n in owned)))


def _removal_forecast(
    scene: Scene, node_group: tuple[NodeId, ...], removals: list[_PendingRemoval]
) -> TimedForecast:
    """Return the forecast for removing a group of dead nodes from the ring. The forecast gives the
    time and says where their replicas will be rebuilt.
    """
    names, at = [item.name for item in removals], min(item.at for item in removals)
    count = sum(item.copies for item in removals)
    replicas, one = counted(count, "replica"), len(removals) == 1
    event = short = f"{joined(names)} {'leaves' if one else 'leave'} the ring"
    if lost := _count_unrecoverable_partitions(scene, names, node_group):
        partitions = counted(lost, "partition")
        short = f"{event}; {partitions} can't be rebuilt"
        event = f"{event}, but {partitions} can't be rebuilt, because no replica is reachable"
    elif member_agreement(scene.view, scene.now).network_groups:
        event = short = f"{event} of {joined(node_group)}"
        if count:
            event = f"{joined(node_group)} take over the {replicas} of {joined(names)}"
            short = f"the majority side takes over {replicas}"
    elif count:
        ring = most_common_ring(scene.view.nodes, scene.now)
        members, known = ring.members if ring is not None else (), scene.view.nodes
        live = [
            n for n in members if n not in names and n in known and is_live(known[n], scene.now)
        ]
        if live:
            rebuilt = (
                f"{'its' if one else 'their'} {replicas} {'is' if count == 1 else 'are'} rebuilt"
            )
            # In a large cluster, only some of the live nodes receive a replica.
            targets = joined(live) if len(live) <= 5 else "other nodes"
            event, short = f"{event}, and {rebuilt} on {targets}", f"{event}, and {rebuilt}"
    due = _countdown_forecast(scene.now, min(item.since for item in removals), at, event)
    return at, replace(due, short=short, stage="rebuilt", nodes=tuple(names))
