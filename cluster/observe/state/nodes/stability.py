"""Derives the periods in which nodes, a link or the network of an inspected cluster are unstable.

The evidence is the nodes' `LinkEvidence`. A *lapse* is the time from a missed probe until the next
contact with its target. Suspicions would blame the wrong nodes, because a node that loses packets
accuses its healthy peers.

Overlapping lapses are one *occasion*, so a single failure or split is never unstable. A lapse that a
restart or a pause explains is the fault of its target. Any other lapse involves both ends of its link.
Links are unstable if their lapses are frequent, or if the same outage repeats. Peers learn of one restart
at different times, so a node keeps restarting only if a single peer has counted several restarts.
"""

from __future__ import annotations

from bisect import bisect_right
from collections import Counter
from collections.abc import Collection, Hashable, Iterable, Iterator, Sequence
from functools import lru_cache
from itertools import pairwise
from typing import Final, Literal, NamedTuple

from cluster.analysis.incidents.model import Incident
from cluster.analysis.incidents.observed.cluster import RECENT_US, ObservedCluster
from cluster.analysis.incidents.sides import SILENCE_US
from cluster.config import MS, SECOND
from cluster.observe.state.data.coverage import has_left
from cluster.observe.state.nodes.agreement import member_agreement
from cluster.observe.state.sides import last_heal_at
from cluster.observe.state.system import is_inspected
from cluster.observe.view.model import ClusterView
from cluster.util.memo import IdentityCache
from cluster.values.link_evidence import ENTRIES_MAX, GAP_US, LostProbe
from cluster.values.members import NodeId, natural_sort_key

HOLD_US: Final = 30 * SECOND
"""Microseconds within which lapses are frequent, and the shortest calm that ends a period."""
MENTION_US: Final = 300 * SECOND
"""Microseconds after its last lapse for which `status` mentions a period."""
SLACK_US: Final = 3 * SECOND
"""Microseconds between two lapses that still belong to one outage."""
MARGIN_US: Final = 6 * SECOND
"""Microseconds by which a symptom, such as a request's timeout, can precede or follow its period."""
LAPSES_MIN: Final = 5
OCCASIONS_MIN: Final = 3
"""The links of a node are unstable after `LAPSES_MIN` lapses on this many occasions."""
OUTAGES_MIN: Final = 2
"""Number of restarts, pauses or isolations that make a node unstable."""
PAUSE_US: Final = 500 * MS
"""Shortest stall that counts as a pause. A busy machine causes shorter ones, which excuse a lapse."""
RELAPSE_US: Final = 2 * SECOND
"""Microseconds after a refutation within which a poor link usually causes the next suspicion."""
NODE_SHARE: Final = 0.8
LINK_SHARE: Final = 0.9
"""Shares of the lapses that must involve one node, or one link, for it to be named."""
GROUP_SHARE: Final = 0.95
GROUP_LAPSES_MIN: Final = 30
"""A group is named if it is involved in this share of so many lapses, or of a few that overlap.
Two of five nodes are involved in most lapses even if every link loses packets.
"""


Kind = Literal["crashes", "pauses", "node", "group", "link", "network"]


class Lapse(NamedTuple):
    ended: int
    began: int
    nodes: tuple[NodeId, ...]
    cause: Literal["crashes", "pauses", "link", "excused"]
    """A missed probe is excused if a process at either end might have stalled or started."""
    witness: tuple[NodeId, int] | None = None
    """The name and the boot epoch of the process that has noticed a restart."""


def involves(ends: Collection[NodeId], kind: Kind, nodes: Iterable[NodeId]) -> bool:
    """Return whether the subject of a period accounts for a missed probe between these ends."""
    are_ends = (name in ends for name in nodes)
    return any(are_ends) if kind == "group" else all(are_ends)


class Instability(NamedTuple):
    """One unstable period, from the start of its first lapse until the end of its last one."""

    kind: Kind
    nodes: tuple[NodeId, ...]
    """One node, a group, the ends of one link, or none for the network."""
    last_at: int
    began: int = 0
    held_until: int = 0
    """The time from which the period counts as over, unless another lapse occurs."""

    def was_active_at(self, at: int) -> bool:
        """Return whether a symptom at this time can belong to the period."""
        return self.began - MARGIN_US <= at <= self.last_at + MARGIN_US


_RESULTS: Final = IdentityCache[tuple[Instability, ...]](8)


def recent_periods(view: ClusterView, now: int) -> tuple[Instability, ...]:
    """Return the periods of the last `MENTION_US`, oldest first."""

    def find() -> tuple[Instability, ...]:
        known = [
            e for e in lapses_of(view.incident_log.cluster) if view.nodes.keys() >= set(e.nodes)
        ]
        periods = unstable_periods(view, known)
        recent = (each for each in periods if each.last_at > now - MENTION_US)
        return tuple(with_early_end(view, now, each) for each in recent)

    return _RESULTS.get(view, now, find)


def with_early_end(view: ClusterView, now: int, period: Instability) -> Instability:
    """End a period if all its nodes have left, or if its lapses stopped with an injected fault."""
    membership = member_agreement(view, now)
    present = [
        n for n in period.nodes if n not in view.nodes or not has_left(view.nodes[n], membership)
    ]
    have_left = period.nodes and not present
    healed_at = last_heal_at(view, period.nodes or view.nodes)
    is_healed = period.kind not in ("crashes", "pauses") and period.last_at < healed_at + SLACK_US
    if have_left or is_healed:
        return period._replace(held_until=min(period.held_until, now))
    return period


def instabilities(view: ClusterView, now: int) -> tuple[Instability, ...]:
    """Return the periods that aren't over."""
    return tuple(each for each in recent_periods(view, now) if now < each.held_until)


def unstable_nodes(view: ClusterView, now: int) -> set[NodeId]:
    """Return the nodes that the present periods blame. An unstable link blames neither end."""
    return {name for each in instabilities(view, now) if each.kind != "link" for name in each.nodes}


def unstable_periods(view: ClusterView, lapses: Iterable[Lapse]) -> tuple[Instability, ...]:
    """Return the periods that some lapses form, oldest first. A launcher announces its faults, so its
    own dashboard gets none.
    """
    if not is_inspected(view):
        return ()
    brief = frozenset(each for each in lapses if each.ended - each.began <= GAP_US)
    return _periods(brief, is_demo=bool(view.launcher))


@lru_cache(8)
def _periods(lapses: frozenset[Lapse], *, is_demo: bool) -> tuple[Instability, ...]:
    of_links = sorted(each for each in lapses if each.cause == "link")
    if is_demo:  # The user of a demo repeats clean faults on purpose.
        return tuple(_link_periods(_frequent(_short(of_links))))
    periods = _link_periods([*_frequent(of_links), *_repeated_outages(of_links)])
    for cause in ("crashes", "pauses"):
        for name, own in _by_node([each for each in lapses if each.cause == cause]).items():
            for run in _runs(own, GAP_US):
                is_quick = any(_count_outages(e) >= OUTAGES_MIN for e in _runs(run, HOLD_US))
                if is_quick or _count_outages(run) >= OCCASIONS_MIN:
                    periods.append(_period(cause, (name,), run))
    return tuple(sorted(periods, key=lambda each: (each.began, each.nodes)))


def lapses_of(cluster: ObservedCluster) -> Iterator[Lapse]:
    for name, node in cluster.nodes.items():
        for began, ended, lag_us in node.links.stalls:
            # If all nodes stall at once, their shared machine is busy or asleep.
            older = (each for each in cluster.live_nodes if cluster.node(each).started_at <= began)
            stalled = (_might_have_stalled(cluster, each, began, ended) for each in older)
            if lag_us >= PAUSE_US and not all(stalled):
                yield Lapse(ended, began, (name,), "pauses")
        for probe in node.links.lost:
            began, ended = probe.silent_since, probe.heard_at
            if probe.has_restarted:
                cause = "excused" if _might_be_old_news(cluster, name, probe) else "crashes"
                yield Lapse(ended, began, (probe.target,), cause, witness=(name, node.epoch))
                continue
            ends = tuple(sorted((name, probe.target)))
            has_started = began < cluster.node(probe.target).started_at <= ended
            has_stalled = any(_might_have_stalled(cluster, each, began, probe.at) for each in ends)
            yield Lapse(ended, began, ends, "excused" if has_started or has_stalled else "link")


def _might_be_old_news(cluster: ObservedCluster, witness: NodeId, probe: LostProbe) -> bool:
    """Return whether a restart might have happened long before a peer noticed it.

    A node that starts spreads the boot epochs on its disk. After an outage, they can be newer than
    those of the witness, although their process has ended too.
    """
    began, ended = probe.silent_since, probe.heard_at
    lost = cluster.node(witness).links.lost
    is_latest = not any(each.target == probe.target and each.heard_at > ended for each in lost)
    if is_latest and began - SLACK_US < cluster.node(probe.target).started_at <= ended + SLACK_US:
        return False
    starts = (node.started_at for name, node in cluster.nodes.items() if name != probe.target)
    return any(began - SLACK_US < at <= ended + SLACK_US for at in starts)


def _might_have_stalled(cluster: ObservedCluster, name: NodeId, began: int, ended: int) -> bool:
    stalls = cluster.node(name).links.stalls
    first = bisect_right(stalls, began, key=lambda stall: stall.ended)
    if first == 0 and len(stalls) == ENTRIES_MAX:
        return True  # The node has dropped its stalls of that time.
    return first < len(stalls) and stalls[first].began < ended


def _frequent(lapses: Sequence[Lapse]) -> Iterator[Lapse]:
    for own in _by_node(lapses).values():
        for run in _runs(own, HOLD_US):
            if _has_been_frequent(run):
                yield from run


def _repeated_outages(lapses: Sequence[Lapse]) -> Iterator[Lapse]:
    """Yield the lapses of a node that was cut off twice, and of a group or of links that failed
    three times.
    """
    by_node: dict[Hashable, list[Lapse]] = {}
    by_links: dict[Hashable, list[Lapse]] = {}
    for outage in _runs(lapses, SLACK_US):
        kind, nodes = _blame(outage)
        if kind == "node":
            by_node.setdefault(nodes, []).extend(outage)
        elif kind == "group":
            by_links.setdefault(nodes, []).extend(outage)
        elif len(outage) > 1:  # Any network loses a single probe now and then.
            by_links.setdefault(frozenset(each.nodes for each in outage), []).extend(outage)
    for groups, outages_min in (
        (by_node.values(), OUTAGES_MIN),
        (by_links.values(), OCCASIONS_MIN),
    ):
        for alike in groups:
            for run in _runs(alike, GAP_US):
                if len(_runs(run, SLACK_US)) >= outages_min:
                    yield from run


def _link_periods(lapses: Iterable[Lapse]) -> list[Instability]:
    """Join the unstable stretches that blame the same node, and are at most `GAP_US` apart."""
    groups: list[list[Lapse]] = []
    for run in _runs(set(lapses), HOLD_US):
        for stretch in _divided_by_culprit(run):
            began, nodes = min(each.began for each in stretch), _blame(stretch)[1]
            for group in reversed(groups):
                if began - group[-1].ended <= GAP_US and _are_alike(nodes, _blame(group)[1]):
                    group.extend(stretch)
                    break
            else:
                groups.append(stretch)
    periods: list[Instability] = []
    for group in groups:
        kind, nodes = _blame(group)
        own = [each for each in group if involves(each.nodes, kind, nodes)]
        periods.append(_period(kind, nodes, own))
    return periods


def _are_alike(nodes: Sequence[NodeId], others: Sequence[NodeId]) -> bool:
    return nodes == others or not set(nodes).isdisjoint(others)


def _divided_by_culprit(run: list[Lapse]) -> list[list[Lapse]]:
    """Divide a run where its fault has moved to the node that its recent lapses blame."""
    # A quiet spell must not move the blame to the last few lapses.
    count = max(4 * LAPSES_MIN, sum(each.ended > run[-1].ended - HOLD_US for each in run))
    kind, nodes = _blame(run[-count:])
    if not nodes or _are_alike(nodes, _blame(run)[1]):
        return [run]
    surplus, best, moved = 0.0, 0.0, 0
    for index in reversed(range(len(run))):
        surplus += involves(run[index].nodes, kind, nodes) - NODE_SHARE
        if surplus > best:
            best, moved = surplus, index
    if moved < LAPSES_MIN:
        return [run]
    return [*_divided_by_culprit(run[:moved]), run[moved:]]


def _period(kind: Kind, nodes: tuple[NodeId, ...], lapses: Sequence[Lapse]) -> Instability:
    """Hold a period for longer than its longest calm, so that a slow rhythm doesn't end it."""
    calm_us = max((later.ended - each.ended for each, later in pairwise(lapses)), default=0)
    hold_us = max(HOLD_US, min(GAP_US, calm_us * 3 // 2))
    began, last_at = min(each.began for each in lapses), lapses[-1].ended
    return Instability(kind, nodes, last_at, began, held_until=last_at + hold_us)


def _short(lapses: Sequence[Lapse]) -> list[Lapse]:
    return [each for each in lapses if each.ended - each.began < SILENCE_US]


def _blame(lapses: Sequence[Lapse]) -> tuple[Kind, tuple[NodeId, ...]]:
    # The long lapses of a split would outweigh the losses of a single node.
    if len(short := _short(lapses)) >= 2 * LAPSES_MIN:
        lapses = short
    link, on_link = Counter(each.nodes for each in lapses).most_common(1)[0]
    if on_link >= LINK_SHARE * len(lapses):
        return "link", tuple(sorted(link, key=natural_sort_key))
    name, own = max(_by_node(lapses).items(), key=lambda item: len(item[1]))
    if len(own) >= NODE_SHARE * len(lapses):
        return "node", (name,)
    if group := _blamed_group(lapses):
        return "group", group
    return "network", ()


def _blamed_group(lapses: Sequence[Lapse]) -> tuple[NodeId, ...]:
    """Return a minority of the nodes that nearly all lapses involve, or nothing if there is none."""
    is_outage = len(lapses) >= max(LAPSES_MIN, 3 * _count_occasions(sorted(lapses)))
    if not is_outage and len(lapses) < GROUP_LAPSES_MIN:
        return ()
    group: list[NodeId] = []
    others = lapses
    while len(others) > (1 - GROUP_SHARE) * len(lapses):
        name, _ = max(_by_node(others).items(), key=lambda item: len(item[1]))
        group.append(name)
        others = [each for each in others if name not in each.nodes]
    if 2 * len(group) >= len(_by_node(lapses)):
        return ()
    return tuple(sorted(group, key=natural_sort_key))


def _by_node(lapses: Sequence[Lapse]) -> dict[NodeId, list[Lapse]]:
    by_node: dict[NodeId, list[Lapse]] = {}
    for lapse in lapses:
        for name in lapse.nodes:
            by_node.setdefault(name, []).append(lapse)
    return by_node


def _runs(lapses: Iterable[Lapse], gap_us: int) -> list[list[Lapse]]:
    """Divide lapses at each calm of `gap_us`. Each run is sorted by the ends of its lapses."""
    runs: list[list[Lapse]] = []
    ended = 0
    for lapse in sorted(lapses, key=lambda each: each.began):
        if not runs or lapse.began > ended + gap_us:
            runs.append([])
        runs[-1].append(lapse)
        ended = max(ended, lapse.ended)
    return [sorted(run) for run in runs]


def _has_been_frequent(series: Sequence[Lapse]) -> bool:
    for count in range(len(series), LAPSES_MIN - 1, -1):
        since = series[count - 1].began - HOLD_US
        window = [each for each in series[:count] if each.ended > since]
        if len(window) >= LAPSES_MIN and _count_occasions(window) >= OCCASIONS_MIN:
            return True
    return False


def _count_outages(lapses: Sequence[Lapse]) -> int:
    """Return the largest number of a node's restarts or pauses that one witness has counted."""
    witnesses = {each.witness for each in lapses}
    return max(_count_occasions([e for e in lapses if e.witness == each]) for each in witnesses)


def _count_occasions(lapses: Sequence[Lapse]) -> int:
    """Return the largest number of lapses that don't overlap. They must be sorted by their end."""
    count = ended = 0
    for lapse in lapses:
        if lapse.began > ended:
            count, ended = count + 1, lapse.ended
    return count


def last_missed_probe_at(view: ClusterView, period: Instability) -> int:
    """Return the time of a period's latest lapse, including one that hasn't ended."""
    latest = period.last_at
    for name, node in view.incident_log.cluster.nodes.items():
        for peer, silence in node.links.silences.items():
            if involves((name, peer), period.kind, period.nodes):
                latest = max(latest, silence.missed_at)
    return latest


def has_unstable_link(view: ClusterView, now: int, ends: Sequence[NodeId]) -> bool:
    """Return whether probes keep getting lost at any of these nodes, or everywhere."""
    for each in instabilities(view, now):
        is_involved = each.kind in ("node", "group", "link") and not set(ends).isdisjoint(
            each.nodes
        )
        if is_involved or each.kind == "network":
            return True
    return False


def recently_heard(view: ClusterView, now: int) -> set[NodeId]:
    """Return the nodes that report, and those on an unstable link that a peer has just heard from.
    Such a link can delay the observer's stream for much longer than the peers' packets.
    """
    reporting = member_agreement(view, now).observers
    heard = set(reporting)
    for name in reporting:
        for peer, at in view.incident_log.cluster.node(name).last_heard.items():
            if at >= now - RECENT_US and has_unstable_link(view, now, (peer,)):
                heard.add(peer)
    return heard


def is_mere_suspicion(incident: Incident) -> bool:
    """Return whether a suspicion is the only evidence that a node has failed."""
    if incident.fault or incident.sides or incident.restarted or incident.stage("dead").began:
        return False
    return bool(incident.stage("suspected").began)


def might_relapse(view: ClusterView, now: int) -> bool:
    """Return whether a node has only just refuted a suspicion that nothing explains."""
    if not is_inspected(view) or view.launcher:
        return False
    return any(
        is_mere_suspicion(each) and each.stage("back").began > now - RELAPSE_US
        for each in view.incidents
    )


def is_symptom(view: ClusterView, incident: Incident) -> bool:
    """Return whether an incident is one of the suspicions that come and go during instability."""
    return is_mere_suspicion(incident) and bool(instabilities(view, view.at))


def is_accusation(view: ClusterView, now: int, incident: Incident) -> bool:
    """Return whether an incident is about a running node, and began while another was unstable."""
    if incident.fault or incident.restarted or incident.sides or incident.is_network_wide:
        return False
    if incident.confirmed and incident.stage("dead").began and not incident.stage("back").began:
        return False
    periods = (each for each in recent_periods(view, now) if each.was_active_at(incident.began))
    unstable = {name for each in periods for name in each.nodes}
    if not unstable or incident.subject in unstable:
        return False
    return incident.subject in recently_heard(view, now)
