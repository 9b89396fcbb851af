"""The labelled values of the node screen: replicas, hints, transfers and failure detector settings."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from cluster.config import NEVER_US, MembershipConfig
from cluster.facts.node import SuspicionEvidence
from cluster.observe.details.node_detail import partitions_by_replica_rank, room_count_and_names
from cluster.observe.state.data.hint_backlogs import pending_hints
from cluster.observe.state.data.placement import members_without_partitions
from cluster.observe.state.masters import architecture_of
from cluster.observe.state.nodes.agreement import is_live
from cluster.observe.state.rates import qualify_total
from cluster.observe.state.system import reports_metric
from cluster.observe.view.model import NodeView
from cluster.observe.view.ring_shares import format_partitions, format_ring_share
from cluster.protocol.membership.suspicion import suspicion_timeout_us
from cluster.protocol.node_problems import is_disk_low
from cluster.util.grammar import counted, join_spaced
from cluster.util.quantities import age, duration, format_bytes
from cluster.util.text_width import text_width
from cluster.values.members import MemberState
from tui.draw.frame import Frame
from tui.draw.panel import Box, fit, paint_panel
from tui.draw.wrapping import wrap
from tui.explain.forecast import reported_config
from tui.explain.node_fields import LabelledValue
from tui.scene import Scene

_LABEL_WIDTH: Final = 16
"""Columns for the longest label beside the card and the gap after it."""


def paint_fields_panel(frame: Frame, box: Box, title: str, fields: Sequence[LabelledValue]) -> None:
    hidden = len(fields) - max(0, box.height - 2)
    inner = paint_panel(frame, box, title, legend=[[(f"… {hidden} more", "muted")]] * (hidden > 0))
    paint_fields(frame, inner, fields)


def paint_fields(frame: Frame, box: Box, fields: Sequence[LabelledValue]) -> None:
    """Draw one field per row. The values are aligned, except those that would not fit."""
    column = max((text_width(field.label) + 2 for field in fields if field.label), default=0)
    for y, field in enumerate(fields[: box.height], box.y):
        frame.text(box.x, y, fit(field.label, box.width), "muted")
        aligned = min(column, box.width - text_width(field.value))
        offset = max(aligned, text_width(field.label) + 1) if column else 0
        if offset < box.width:
            frame.text(box.x + offset, y, fit(field.value, box.width - offset), field.role)


def wrap_fields(fields: list[LabelledValue], width: int) -> list[LabelledValue]:
    """Wrap values that are too long onto additional rows."""
    room = max(8, width - 2 - max((text_width(field.label) for field in fields), default=0))
    return [
        LabelledValue("" if row else field.label, line, field.role)
        for field in fields
        for row, line in enumerate(wrap(field.value, room) or [""])
    ]


def storage_fields(scene: Scene, node: NodeView, width: int) -> list[LabelledValue]:
    """Return what the node stores, the most important first. Lists are shortened to `width`."""
    fields = [
        *_replica_fields(scene, node),
        *_disk_fields(node),
        *_hint_fields(scene, node),
        *_transfer_and_fault_fields(node),
    ]
    is_masterless = node.engine_info is None and architecture_of(scene.view) == "masterless"
    owns_nothing = node.name in members_without_partitions(node.ring)
    if is_masterless and is_live(node, scene.now) and not owns_nothing:
        fields.append(_anti_entropy_field(scene, node))
    count, rooms = room_count_and_names(scene.view, node.name)
    room = max(8, width - _LABEL_WIDTH)
    if count:
        names = " ".join(rooms) + " …" * (count > len(rooms))
        first = wrap(names, max(8, room - 2), break_on_hyphens=False)[0]
        fields.append(
            LabelledValue(counted(count, "room"), names if len(names) <= room else f"{first} …")
        )
    return fields


def _replica_fields(scene: Scene, node: NodeView) -> list[LabelledValue]:
    if node.ring is None:
        return [LabelledValue("replicas", "not reported", "faint")] * reports_metric(
            scene.view, "ring"
        )
    if node.name in members_without_partitions(node.ring):
        return [
            LabelledValue("owns", f"none of the {counted(node.ring.partitions, 'partition')}"),
            LabelledValue("", "normal with few partitions", "muted"),
        ]
    owned = sum(map(len, partitions_by_replica_rank(scene.view, node.name, scene.now)))
    keys = f", {counted(node.keys, 'key')}" if owned else ""
    share = format_ring_share(node.ring, owned)
    return [LabelledValue("owns", f"{share}{keys}")]


def _disk_fields(node: NodeView) -> list[LabelledValue]:
    usage = node.disk_usage
    if usage is None:
        return []
    text = f"{format_bytes(usage.data_bytes)} of data, {format_bytes(usage.free_bytes)} free"
    fields = [LabelledValue("disk space", text, "warn" if is_disk_low(usage) else "")]
    if usage.reusable_bytes > usage.free_bytes:
        fields.append(
            LabelledValue("reusable", f"{format_bytes(usage.reusable_bytes)} in the data file")
        )
    return fields


def _hint_fields(scene: Scene, node: NodeView) -> list[LabelledValue]:
    fields: list[LabelledValue] = []
    if node.hints:
        stored = ", ".join(f"{hint.count:,} for {hint.target}" for hint in node.hints)
        if len(node.hints) > 3:
            stored = f"{node.hint_count:,} for {len(node.hints):,} nodes"
        age = duration(scene.now - min(hint.oldest_at for hint in node.hints))
        fields.append(LabelledValue("hints stored", f"{stored}, oldest {age}", "warn"))
    if waiting := pending_hints(scene.view.nodes.values(), scene.now).get(node.name):
        holders = ", ".join(f"{count:,} on {name}" for name, count in waiting.by_holder.items())
        total = f"{waiting.total:,} on {join_spaced(list(waiting.by_holder), 4)}"
        text = qualify_total(scene.view, holders if len(waiting) <= 3 else total)
        fields.append(LabelledValue("hints waiting", text, "warn"))
    return fields


def _transfer_and_fault_fields(node: NodeView) -> list[LabelledValue]:
    fields: list[LabelledValue] = []
    if node.filling:
        waiting = f", waiting for {node.waiting_on}" if node.waiting_on else ""
        fields.append(
            LabelledValue(
                "receiving", format_partitions(node.ring, node.filling) + waiting, "joining"
            )
        )
    for row in list(node.transfers.values())[:2]:
        source = f" from {row.source}" if row.source else ""
        progress = f"{row.keys:,} keys, {row.size / 1e6:.1f} MB{source}"
        state = f"waiting for {row.waiting_on}" if row.waiting_on else progress
        fields.append(LabelledValue(f"partition {row.partition}", state, "joining"))
    if node.drain is not None:
        remaining = f"{counted(node.drain.partitions, 'partition')} to transfer"
        fields.append(LabelledValue("draining", node.drain.waiting_on or remaining, "warn"))
    if faults := node.active_faults:
        fields.append(LabelledValue("link faults", f"at this end: {', '.join(faults)}", "bad"))
    return fields


def _anti_entropy_field(scene: Scene, node: NodeView) -> LabelledValue:
    """Describe the node's latest anti-entropy exchanges with reachable peers. Results for
    unreachable peers are outdated and ignored.
    """
    alive = {name for name, belief in node.beliefs.items() if belief.state is MemberState.ALIVE}
    compared = [tree for tree in node.trees if tree.at and tree.peer in alive]
    if not compared:
        return LabelledValue("anti-entropy", "no current result", "faint")
    ago = f"{age(scene.now - max(tree.at for tree in compared))} ago"
    differing = [tree for tree in compared if not tree.is_in_sync]
    if not differing:
        return LabelledValue(
            "anti-entropy", f"in sync with {join_spaced([t.peer for t in compared], 4)}, {ago}"
        )
    worst = max(differing, key=lambda tree: (tree.differing + tree.unready, tree.peer))
    count = f"{worst.differing + worst.unready} of {worst.shared}"
    return LabelledValue("anti-entropy", f"{count} differ from {worst.peer}, {ago}", "warn")


def failure_detector_fields(scene: Scene) -> list[LabelledValue]:
    """Return the settings that determine how fast a failure is detected, if the profile is known."""
    config = reported_config(scene)
    if config is None:
        return []
    membership, nodes = config.membership, len(scene.view.nodes)
    silent, refused = (
        _format_suspicion_timeouts(membership, kind, nodes) for kind in ("silent", "refused")
    )
    removal = "only by `forget`"
    if membership.evict_after_us != NEVER_US:
        removal = f"after {duration(membership.evict_after_us)} dead"
    return [
        LabelledValue("profile", config.profile),
        LabelledValue("probe interval", duration(membership.probe_period_us)),
        LabelledValue(
            "probe timeout", f"{duration(membership.probe_timeout_us)}, then indirect probes"
        ),
        LabelledValue("suspicion timeout", f"{silent} if the peer is silent"),
        LabelledValue("", f"{refused} if its port is closed"),
        LabelledValue("removal from ring", removal),
        LabelledValue(
            "gossip",
            f"{membership.gossip_fanout} peers every {duration(membership.gossip_period_us)}",
        ),
    ]


def _format_suspicion_timeouts(
    config: MembershipConfig, evidence: SuspicionEvidence, node_count: int
) -> str:
    """Format the shortest and the longest possible suspicion timeout. The shortest applies if all
    other nodes confirm the suspicion, and the longest if no node does.
    """
    others = max(0, node_count - 2)
    shortest, longest = (
        duration(
            suspicion_timeout_us(config, evidence, confirmed, others, node_count), use_minutes=False
        )
        for confirmed in (others, 0)
    )
    return longest if shortest == longest else f"{shortest.removesuffix(' s')}–{longest}"
