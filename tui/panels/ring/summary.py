"""The band of the cluster picture, and the title, status and legend entries that describe it."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, NamedTuple

from cluster.observe.health.findings import assess_health, cluster_state
from cluster.observe.state.assessment import Assessment, assess
from cluster.observe.state.data.coverage import has_left
from cluster.observe.state.data.placement import (
    Health,
    RingDiff,
    RingHealth,
    master_ranges,
    ring_difference,
)
from cluster.observe.state.masters import architecture_of
from cluster.observe.state.nodes.connection import is_disconnected
from cluster.observe.state.nodes.liveness import liveness
from cluster.observe.state.requirements import outdated_replicas
from cluster.observe.state.system import engine_info, unready_nodes
from cluster.observe.view.ring_shares import format_ring_share, percent_of_ring
from cluster.util.glyphs import SETS
from cluster.util.grammar import counted, joined
from cluster.util.memo import IdentityCache, cached
from cluster.values.members import NodeId
from cluster.values.snapshot import RingTable
from tui.draw.frame import CellStyle, ColourRole
from tui.explain.ring_move import counted_partitions, have_received, move_texts, with_short_names
from tui.explain.ring_state import (
    RingState,
    displayed_move,
    has_masters,
    master_role_name,
    node_initials,
    node_labels,
    ring_state,
    shorten,
    table_labels,
)
from tui.panels.ring.outdated import degraded_label, outdated_status
from tui.panels.ring.status import (
    FAILING_ARC,
    FAILING_LABEL,
    NEED_FALLBACK,
    REQUESTS_FAIL,
    StatusKind,
    fallbacks_complete_quorums,
    hides_failures,
    is_only_divided,
    lagging_nodes,
    ring_status_label,
    with_lagging_partitions,
)
from tui.pictures.ring.band import Arc, ReplicaMark, RingSegment, Weight
from tui.scene import LABEL_WIDTH, Scene

_ROLES: Final = {Health.FULL: "band", Health.DEGRADED: "warn", Health.CRITICAL: "bad"}
_STATUS_ROLES: Final[dict[StatusKind, ColourRole]] = {
    "healthy": "good",
    "inconclusive": "muted",
    "degraded": "warn",
    "failing": "bad",
    "starting": "joining",
    "move": "accent",
    "selection": "title",
}
_WEIGHTS: Final[dict[Health, Weight]] = {
    Health.FULL: "full",
    Health.DEGRADED: "half",
    Health.CRITICAL: "crossed",
}
"""The shapes that show a partition's health without colour."""
_ARCHITECTURES: Final = {
    "single": "one fixed master",
    "primary": "a master and its workers",
    "failover": "a master with failover",
    "majority": "a master elected by majority",
}
SELECTED_MARK: Final = CellStyle("selection", bold=True)
RANGES_MAX: Final = 24
"""With more ranges than this, ownership is too fragmented to label each range with its owner."""
_INITIALS_MAX: Final = 99
"""Number of nodes up to which a list of replicas may use their numbers in place of their names."""
NAMED_PARTITIONS_MAX: Final = 16
"""Number of partitions up to which every segment names all its replicas."""


class LegendEntry(NamedTuple):
    """A legend entry for the ring: one partition style and the number of partitions that are drawn
    in it.
    """

    arc: Arc
    partitions: int
    short: str
    predicates: Sequence[str]
    """The wordings that continue a sentence which starts with the count, longest first."""
    statements: Sequence[str] = ()
    """Whole wordings with a figure of their own, which replace the count of partitions."""

    def sentences(self, *, names_unit: bool) -> list[str]:
        """Return the texts that can follow the count, best first."""
        texts, unit = list(self.predicates), "partitions"
        if self.partitions == 1:
            texts, unit = [_singular(text) for text in texts], "partition"
        return [f"{unit} {text}" for text in texts if names_unit] + texts


def _singular(predicate: str) -> str:
    verb, space, rest = predicate.partition(" ")
    verbs = {"have": "has", "are": "is", "lack": "lacks", "need": "needs"}
    return verbs.get(verb, verb) + space + rest


class _Highlight(NamedTuple):
    """Partitions that the band shows in a colour of their own, and their wordings in the legend."""

    partitions: frozenset[int]
    role: ColourRole
    short: str
    predicates: Sequence[str]
    others: str
    """The predicate of the remaining healthy partitions."""
    statements: Sequence[str] = ()


class ClusterSummary(NamedTuple):
    """The title, status and other texts that surround the cluster picture."""

    title: str
    subtitles: list[str]
    status: Sequence[str]
    status_kind: StatusKind
    arcs: tuple[Arc, ...] = ()
    entries: tuple[LegendEntry, ...] = ()
    segments: tuple[RingSegment, ...] = ()
    shares: tuple[tuple[NodeId, str], ...] = ()
    move: RingDiff | None = None
    """The recent change of the ring that is highlighted."""

    @property
    def status_role(self) -> ColourRole:
        return _STATUS_ROLES[self.status_kind]


_SUMMARIES: Final = IdentityCache[ClusterSummary](16)


def summarise_cluster(
    scene: Scene, earlier_ring: RingTable | None = None, *, highlights_band: bool = True
) -> ClusterSummary:
    """Describe the ring, or the members of a cluster without one. The summary highlights the
    replicas that have moved since `earlier_ring`, or by default in the last few seconds. Without
    `highlights_band`, the arcs show only the health of the partitions.
    """
    state = ring_state(scene)
    if state.table is None or not state.has_ring:
        return _summarise_members(scene, state)
    ring = state.table
    assessment = assess(scene.view, scene.now)
    health = assessment.health
    move = displayed_move(scene) if earlier_ring is None else ring_difference(earlier_ring, ring)
    status, kind = ring_status_label(scene, ring, health)
    choices = scene.selected, scene.colour, scene.glyphs, scene.label_width, highlights_band
    nodes = tuple(state.owned.items()), failed_nodes(scene), lagging_nodes(scene)
    summary = _SUMMARIES.get_for_all(
        (ring, health, move),
        (choices, nodes, status[0], kind, assessment.unreachable, have_received(scene, move)),
        lambda: _summarise_ring(scene, ring, health, move, highlights_band=highlights_band),
    )
    if _is_health_unknown(scene, kind):
        return _mark_health_unknown(scene, summary)
    is_unexplained = summary.status_kind in ("degraded", "failing") and not scene.view.incidents
    if is_unexplained and cluster_state(scene.view, scene.now) == "STARTING":
        return _mark_startup_partitions_pending(scene, summary, health)
    return summary


def _is_health_unknown(scene: Scene, kind: StatusKind) -> bool:
    """Return whether a status of this kind would be a guess. A failure of an external system stays,
    because its adapter knows why each poll has failed.
    """
    is_observed = kind != "healthy" and engine_info(scene.view) is not None
    return not is_observed and is_disconnected(scene.view, scene.now)


def _mark_health_unknown(scene: Scene, summary: ClusterSummary) -> ClusterSummary:
    arc, count = Arc("muted", "half"), len(summary.arcs)
    entry = LegendEntry(arc, count, "no reports", ["have no reports"])
    return summary._replace(
        status=[f"{SETS[scene.glyphs].silent} no reports"],
        status_kind="inconclusive",
        arcs=(arc,) * count,
        entries=(entry,) if count else (),
    )


def _mark_startup_partitions_pending(
    scene: Scene, summary: ClusterSummary, health: RingHealth
) -> ClusterSummary:
    """Show the partitions that a new cluster hasn't set up yet as pending instead of as failed."""
    pending = Arc("joining", "half")
    arcs = tuple(pending if level else Arc("band") for level in health.partitions)
    entry = LegendEntry(pending, arcs.count(pending), "being set up", ["are being set up"])
    status = [f"{SETS[scene.glyphs].joining} starting"]
    return summary._replace(status=status, status_kind="starting", arcs=arcs, entries=(entry,))


def _summarise_ring(
    scene: Scene,
    ring: RingTable,
    health: RingHealth,
    move: RingDiff | None,
    *,
    highlights_band: bool,
) -> ClusterSummary:
    by_node = ring_state(scene).owned
    drawn = with_lagging_partitions(scene, health)
    arcs, entries = _health_arcs_and_entries(scene, ring, health, drawn)
    status, kind = ring_status_label(scene, ring, health)
    shares = {name: share_text(ring, len(own)) for name, own in by_node.items()}
    if ring.led and ring.slots:  # A replica or a former master owns none of its shard's slots.
        masters = {ring.members[owners[0]] for owners in ring.owners if owners}
        for name in shares.keys() - masters:
            shares[name] = "" if name in failed_nodes(scene) else "replica"

    highlight = None
    if move is not None:
        shares = {name: _change_text(change) for name, change in move.changes.items()}
        highlight = _move_highlight(scene, move)
        if kind != "failing" and health.wanted <= ring.replicas:
            changes = _member_changes(scene, move.joined, move.left)
            text = ", ".join(f"{joined(names, 2)} {verb}" for names, verb in changes if names)
            status, kind = with_short_names(scene, text), "move"
    elif scene.selected is not None and scene.selected in by_node:
        name, owned = table_labels(scene, 12)[scene.selected], by_node[scene.selected]
        if kind == "healthy":
            count = f"{len(owned)} of {ring.partitions}"
            share = format_ring_share(ring, len(owned)) if ring.slots else count
            status, kind = [f"{name} holds {share}"], "selection"
        # Beside a problem, the highlight would show only some of the node's partitions.
        if owned and not any(drawn.partitions):
            predicates = [f"have a replica on {name}", f"are on {name}"]
            highlight = _Highlight(owned, "selection", f"on {name}", predicates, "are elsewhere")

    if ring.slots:
        subtitles = [f"{ring.slots:,} hash slots"]
    else:
        partitions = counted(ring.partitions, "partition")
        subtitles = [f"{partitions} × {counted(health.wanted, 'replica')}", partitions]
    segments = ring_segments(ring, move, failed_nodes(scene))
    summary = ClusterSummary(
        "Ring", subtitles, status, kind, arcs, entries, segments, tuple(shares.items()), move
    )
    if hides_failures(scene, drawn.partitions):
        unverified = entries[0]._replace(
            arc=FAILING_ARC, short=FAILING_LABEL, predicates=[f"are {FAILING_LABEL}", "are up"]
        )
        arcs = tuple(arc if arc.priority else FAILING_ARC for arc in arcs)
        return summary._replace(arcs=arcs, entries=(unverified, *entries[1:]))
    if highlight is not None and highlights_band:
        return _with_highlight(scene, summary, drawn, highlight)
    return summary


def _move_highlight(scene: Scene, move: RingDiff) -> _Highlight:
    texts = move_texts(scene, move)
    return _Highlight(
        counted_partitions(move), "accent", texts[0], ["have a new replica"], "have none", texts
    )


def _health_arcs_and_entries(
    scene: Scene, ring: RingTable, health: RingHealth, drawn: RingHealth
) -> tuple[tuple[Arc, ...], tuple[LegendEntry, ...]]:
    """Return the style of each partition, and the legend. `drawn` also rates the lagging replicas."""
    assessment = assess(scene.view, scene.now)
    arcs = tuple(map(health_arc, drawn.partitions))
    entries = health_legend_entries(
        ring, drawn, assessment.replicas, started_empty=bool(assessment.started_empty)
    )
    if drawn != health:
        is_down = Health.DEGRADED in health.partitions or bool(unready_nodes(scene.view))
        is_outdated = bool(outdated_replicas(scene.view)) or bool(assessment.missing_writes)
        label = degraded_label("replica", is_down=is_down, is_outdated=is_outdated)
        predicates = ["lack a current replica", "are degraded"]
        degraded = entries[1]._replace(short=label, predicates=predicates)
        entries = (entries[0], degraded, *entries[2:])
    if ring.led:
        return arcs, entries
    return _separate_unreachable(assessment, health, arcs, entries)


def _separate_unreachable(
    assessment: Assessment,
    health: RingHealth,
    arcs: tuple[Arc, ...],
    entries: tuple[LegendEntry, ...],
) -> tuple[tuple[Arc, ...], tuple[LegendEntry, ...]]:
    """Keep the crosses for the partitions that no running node has. A partition that only lacks a
    quorum becomes a thin line, with a legend entry of its own.
    """
    unreachable, critical = assessment.unreachable, entries[-1]
    thin = critical.arc._replace(weight="line")
    arcs = tuple(
        arc._replace(weight="line") if arc.weight == "crossed" and index not in unreachable else arc
        for index, arc in enumerate(arcs)
    )
    count = critical.partitions - len(unreachable)
    few = LegendEntry(thin, count, "below quorum", ["are below quorum", "below quorum"])
    if fallbacks_complete_quorums(assessment, health):
        few = LegendEntry(thin, count, NEED_FALLBACK, [NEED_FALLBACK])
    word = "missing" if assessment.started_empty else "unreachable"
    none = LegendEntry(critical.arc, len(unreachable), word, [f"are {word}"])
    return arcs, (*entries[:-1], few, none)


def _with_highlight(
    scene: Scene, summary: ClusterSummary, health: RingHealth, lit: _Highlight
) -> ClusterSummary:
    """Colour the healthy partitions among those of a highlight, and add their legend entry."""
    arcs, lit_arc, other_arc = ring_arcs_and_highlight(
        health.partitions, lit.partitions, needs_monochrome(scene), lit.role
    )
    # A partition without a quorum can have a style of its own.
    arcs = tuple(old if old.priority else new for old, new in zip(summary.arcs, arcs, strict=True))
    others = LegendEntry(other_arc, arcs.count(other_arc), "others", [lit.others])
    if (
        lit.statements and lit.partitions
    ):  # A count of partitions would compete with the statement's figure.
        others = others._replace(statements=["the other partitions", "the others"])
    entries = (
        others,
        *summary.entries[1:],
        LegendEntry(lit_arc, arcs.count(lit_arc), lit.short, lit.predicates, lit.statements),
    )
    return summary._replace(arcs=arcs, entries=tuple(each for each in entries if each.partitions))


def share_text(ring: RingTable, partitions: int) -> str:
    """Return the part of the ring that a node owns, such as "41 replicas" or "33% of slots"."""
    if ring.slots:
        return f"{percent_of_ring(ring, partitions)}% of slots"
    return counted(partitions, "replica")


def _member_changes(
    scene: Scene, added: Sequence[NodeId], left: Sequence[NodeId]
) -> list[tuple[list[NodeId], str]]:
    """Group the nodes that entered or left the ring by the reason. A drained node stays a member."""
    groups = {"joined": list(added)}
    for name in left:
        node, verb = scene.view.nodes.get(name), "removed"
        if node is not None and has_left(node, ring_state(scene).membership):
            verb = "left"
        elif node is not None and node.drain is not None:
            verb = "drained" if node.drain.done else "draining"
        groups.setdefault(verb, []).append(name)
    return [(names, verb) for verb, names in groups.items()]


def _change_text(change: int) -> str:
    if change == 0:
        return "same"
    return f"gets {change}" if change > 0 else f"gives {-change}"


def needs_monochrome(scene: Scene) -> bool:
    return not scene.colour or scene.glyphs == "ascii"


@cached()
def failed_nodes(scene: Scene) -> frozenset[NodeId]:
    """Return the nodes that the picture draws as down, even while their peers only suspect them."""
    return frozenset(
        name
        for name, state in ring_state(scene).states.items()
        if state.condition == "down" or liveness(scene.view, name, scene.now) == "stopped"
    )


def replica_marks(
    ring: RingTable, partition: int, move: RingDiff | None, failed: frozenset[NodeId]
) -> tuple[ReplicaMark, ...]:
    """Return the replicas of a partition in order of preference, each with its state."""
    initials = node_initials(ring.members, _INITIALS_MAX)
    labels = node_labels(ring.members, LABEL_WIDTH)
    marks: list[ReplicaMark] = []
    for owner in ring.owners[partition]:
        name = ring.members[owner]
        mark = ReplicaMark(name, label=labels[name], initial=initials.get(name, ""))
        if name in failed:
            mark = mark._replace(state="failed")
        elif move is not None and partition in move.gained[name]:
            mark = mark._replace(state="new")
        marks.append(mark)
    return tuple(marks)


def ring_segments(
    ring: RingTable, move: RingDiff | None, failed: frozenset[NodeId] = frozenset()
) -> tuple[RingSegment, ...]:
    """Return the segments of the band: the partitions of a small ring with their replicas, or the
    range of each master. Any other band is continuous, and has no segments.
    """
    if ring.led:
        ranges = master_ranges(ring)
        starts = [each.start for each in ranges] if len(ranges) <= RANGES_MAX else []
        return tuple(RingSegment(start / ring.partitions) for start in starts)
    if ring.partitions > NAMED_PARTITIONS_MAX:
        return ()
    return tuple(
        RingSegment(
            partition / ring.partitions, replicas=replica_marks(ring, partition, move, failed)
        )
        for partition in range(ring.partitions)
    )


def health_arc(health: Health) -> Arc:
    """Return the drawing style of a partition that isn't highlighted."""
    return Arc(_ROLES[health], _WEIGHTS[health], health)


def ring_arcs_and_highlight(
    partitions: tuple[Health, ...],
    to_highlight: frozenset[int] | None,
    monochrome: bool,
    highlight: ColourRole = "selection",
) -> tuple[tuple[Arc, ...], Arc, Arc]:
    """Return the drawing style of each partition, of a healthy one among `to_highlight`, and of any
    other healthy one. A partition with a problem keeps its style. Without colour, the other healthy
    partitions become thin.
    """
    healthy = health_arc(Health.FULL)
    arcs = [health_arc(health) for health in partitions]
    if not to_highlight:
        return tuple(arcs), healthy._replace(role=highlight), healthy
    lit = healthy._replace(role=highlight)
    others = healthy._replace(weight="line") if monochrome else healthy
    for partition, health in enumerate(partitions):
        if health == Health.FULL:
            arcs[partition] = lit if partition in to_highlight else others
    return tuple(arcs), lit, others


def health_legend_entries(
    ring: RingTable, health: RingHealth, holders: Sequence[int], *, started_empty: bool = False
) -> tuple[LegendEntry, ...]:
    """Return an entry for each health. `holders` has each partition's number of replicas that are up."""
    replicas, quorum = health.wanted, health.quorum
    if ring.led:
        texts: list[tuple[str, ...]] = [
            ("healthy", "have their master and replicas up"),
            ("fewer copies", "lack a replica"),
            ("no master", "have no master up"),
        ]
    else:
        stored = counted(replicas, "replica")
        up = f"{stored} up"
        counts = [count for count in holders if quorum <= count < replicas] or [quorum]
        some = " to ".join(map(str, sorted({min(counts), max(counts)})))
        few = "none" if quorum == 1 else "1 or none" if quorum == 2 else f"under {quorum}"
        too_few = "no replica" if quorum == 1 else f"under {quorum} replicas"
        texts = [
            (up, f"have {up}", f"have {stored}", f"with {stored}", f"have {replicas} up"),
            (
                f"{some} of {replicas} up",
                f"have {some} of {replicas} replicas up",
                f"have {some} of {replicas} replicas",
                "lack a replica" if min(counts) == replicas - 1 else "lack replicas",
            ),
            (f"{few} up", f"have {too_few} up", f"have {too_few}", "lack a quorum"),
        ]
        if health.divided:
            texts[0] = ("on one side", "are stored on one side only", "on one side")
            texts[1] = ("degraded", "are degraded, but a side has a quorum", "are degraded")
            texts[2] = (f"{few} per side", f"have {few} up on each side")
        if started_empty:  # The owners of such partitions are up.
            texts[2] = ("lack data", "lack their data or a quorum", "lack data")
        if is_only_divided(health):
            texts[1] = ("divided", "are divided by the split", "are divided")
    return tuple(
        LegendEntry(health_arc(level), health.partitions.count(level), short, predicates)
        for level, (short, *predicates) in zip(Health, texts, strict=True)
        if level is not Health.DEGRADED
        or ring.led
        or quorum < replicas
        or health.divided
        or level in health.partitions
    )


def _summarise_members(scene: Scene, state: RingState) -> ClusterSummary:
    view, glyphs, word = scene.view, SETS[scene.glyphs], master_role_name(scene)
    assessment = assess(view, scene.now)
    engine, masters = engine_info(view), assessment.masters
    nodes = counted(len(state.states), "node")
    system = engine.engine if engine else _ARCHITECTURES.get(architecture_of(view), "")
    subtitles = (
        [f"{nodes}, {system}" if engine is None else f"{nodes} of {system}"] if system else []
    )
    unhealthy = sum(condition != "up" for condition in state.conditions.values())
    if len(masters) > 1:
        status, kind = f"{glyphs.dead} {len(masters)} {word}s", "failing"
    elif state.membership.network_groups:
        status, kind = f"{glyphs.dead} {len(state.membership.network_groups)} sides", "failing"
    elif masters:
        status, kind = f"{word} {shorten(masters[0], 14)}", "healthy"
        is_reachable = assessment.is_all_data_reachable and not assessment.has_faulty_links
        if unhealthy or assessment.refusing or not (assessment.is_external or is_reachable):
            kind = "degraded"
    elif has_masters(scene):
        status, kind = f"{glyphs.dead} no {word}", "failing"
    elif unhealthy:
        total = len(state.states)
        status, kind = f"{glyphs.suspect} {total - unhealthy} of {total} up", "degraded"
    else:
        status, kind = f"{glyphs.yes} all up" if state.states else "", "healthy"
    if _is_health_unknown(scene, kind):
        return _mark_health_unknown(scene, ClusterSummary("Cluster", [*subtitles, nodes], [], kind))
    if kind == "healthy" and assess_health(view, scene.now).effect.fails:
        kind = "degraded"
        if not masters:
            status, kind = f"{glyphs.dead} {REQUESTS_FAIL}", "failing"
    if kind == "healthy" and (outdated := outdated_status(scene, state.states)):
        return ClusterSummary("Cluster", [*subtitles, nodes], outdated[0], "degraded")
    return ClusterSummary("Cluster", [*subtitles, nodes], [status], kind)
