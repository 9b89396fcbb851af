"""The status in the border of a ring, and the conditions of the cluster that colour its partitions."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, Literal

from cluster.observe.health.findings import assess_health
from cluster.observe.state.assessment import Assessment, assess
from cluster.observe.state.data.placement import Health, RingHealth
from cluster.observe.state.requirements import outdated_replicas
from cluster.observe.state.system import unready_nodes
from cluster.observe.view.ring_shares import format_ring_share, percent_of_ring
from cluster.util.glyphs import SETS
from cluster.util.memo import cached
from cluster.values.members import NodeId
from cluster.values.snapshot import RingTable
from tui.explain.ring_state import ring_state
from tui.panels.ring.outdated import outdated_status
from tui.pictures.ring.band import Arc
from tui.scene import Scene

StatusKind = Literal[
    "healthy", "inconclusive", "degraded", "failing", "starting", "move", "selection"
]
"""What the status in the border reports. The last two describe a highlight instead of the health."""
Status = tuple[Sequence[str], StatusKind]
"""The wordings of a status, longest first, and its kind."""

NEED_FALLBACK: Final = "need a fallback"
REQUESTS_FAIL: Final = "requests fail"
FAILING_ARC: Final = Arc("muted", "half")
"""The style of a partition whose replicas are up while `hides_failures` is true."""
FAILING_LABEL: Final = "up, but can fail"


@cached()
def lagging_nodes(scene: Scene) -> frozenset[NodeId]:
    """Return the running nodes whose replicas are outdated or not ready."""
    missing_writes = assess(scene.view, scene.now).missing_writes
    return missing_writes.union(outdated_replicas(scene.view), unready_nodes(scene.view))


def with_lagging_partitions(scene: Scene, health: RingHealth) -> RingHealth:
    """Rate the partitions of each lagging node as degraded, unless they are worse."""
    levels = list(health.partitions)
    for name in lagging_nodes(scene):
        for partition in ring_state(scene).owned.get(name, ()):
            levels[partition] = max(levels[partition], Health.DEGRADED)
    return health._replace(partitions=tuple(levels))


def hides_failures(scene: Scene, partitions: Sequence[Health]) -> bool:
    """Return whether requests fail, although the health of the partitions doesn't show that. No
    partition is green then, because the reports don't say which ones are affected.
    """
    assessment = assess(scene.view, scene.now)
    if assessment.is_external:
        is_explained = Health.CRITICAL in partitions
    else:
        is_explained = any(partitions) or assessment.is_split
    return not is_explained and assess_health(scene.view, scene.now).effect.fails


def fallbacks_complete_quorums(assessment: Assessment, health: RingHealth) -> bool:
    """Return whether the partitions without a quorum of replicas can still be read and written."""
    if assessment.is_external or assessment.unreachable or assessment.unreadable:
        return False
    return bool(health.divided) or any(side.has_fallback for side in assessment.sides)


def is_only_divided(health: RingHealth) -> bool:
    """Return whether a split is the only problem of every unhealthy partition."""
    if Health.CRITICAL in health.partitions:
        return False
    return 0 < health.divided == health.partitions.count(Health.DEGRADED)


def ring_status_label(scene: Scene, ring: RingTable, health: RingHealth) -> Status:
    """Return the wordings of the ring's worst problem."""
    glyphs = SETS[scene.glyphs]
    critical = health.partitions.count(Health.CRITICAL)
    degraded = health.partitions.count(Health.DEGRADED)
    assessment = assess(scene.view, scene.now)
    lagging = unready_nodes(scene.view) | assessment.missing_writes
    drawn = with_lagging_partitions(scene, health).partitions
    if is_only_divided(health):
        count, symbol, word, kind = degraded, glyphs.suspect, "divided", "degraded"
    elif assessment.unreachable and not assessment.is_external:
        count, symbol, kind = len(assessment.unreachable), glyphs.dead, "failing"
        word = "missing" if assessment.started_empty else "unreachable"
    elif critical and fallbacks_complete_quorums(assessment, health):
        count, symbol, word, kind = critical, glyphs.dead, NEED_FALLBACK, "failing"
    elif critical:
        # Redis can reject queries for all slots when some lack a master.
        led_word = "lack a master" if ring.slots else "unavailable"
        word = led_word if ring.led else "below quorum"
        count, symbol, kind = critical, glyphs.dead, "failing"
    elif assessment.refusing and not any(side.writable for side in assessment.sides):
        if assess_health(scene.view, scene.now).effect.kind == "some-fail":
            return [f"{glyphs.suspect} writes can fail", f"{glyphs.suspect} degraded"], "degraded"
        return [f"{glyphs.dead} writes fail"], "failing"
    elif hides_failures(scene, drawn):
        return [f"{glyphs.dead} {REQUESTS_FAIL}"], "failing"
    elif degraded or lagging.intersection(ring.members):
        count, symbol, word, kind = (
            drawn.count(Health.DEGRADED),
            glyphs.suspect,
            "degraded",
            "degraded",
        )
    else:
        return _status_without_failed_replica(scene, ring)
    if ring.slots:
        short = "all" if count == ring.partitions else f"{percent_of_ring(ring, count)}%"
        return [
            f"{symbol} {share} {word}" for share in (format_ring_share(ring, count), short)
        ], kind
    return [f"{symbol} {count} of {ring.partitions} {word}", f"{symbol} {count} {word}"], kind


def _status_without_failed_replica(scene: Scene, ring: RingTable) -> Status:
    glyphs, assessment = SETS[scene.glyphs], assess(scene.view, scene.now)
    if assessment.is_split and not assessment.is_external:
        return [f"{glyphs.suspect} split"], "degraded"  # Each partition is stored on only one side.
    if assessment.keepers:
        return [f"{glyphs.suspect} degraded"], "degraded"  # The owners are up, but might lack keys.
    if outdated := outdated_status(scene, ring.members):
        return outdated[0], "degraded"
    # A node can be down without owning a partition, for example after its removal from the ring.
    texts = ["no replica down", "complete"] if assessment.down else ["all replicas up", "all up"]
    if assessment.has_lost_data or assessment.has_faulty_links:
        return texts, "inconclusive"
    return [f"{glyphs.yes} {text}" for text in texts], "healthy"
