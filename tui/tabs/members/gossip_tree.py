"""The panel that shows how the latest membership change reached each node.

It draws a tree only if one node passed the change on to another. Otherwise, it lists the steps by which
the nodes found out, or for an external system only the order in which they did.

The times are those that the nodes reported, counted from the first node that knew.
"""

from __future__ import annotations

from typing import Final, NamedTuple

from msgspec import Struct

from cluster.observe.state.incident_accounts import incident_accounts
from cluster.observe.state.nodes.agreement import (
    MemberViews,
    member_agreement,
    suspected_by_majority,
)
from cluster.observe.state.nodes.node_states import node_state
from cluster.observe.state.system import engine_info, never_responded, poll_interval_us
from cluster.observe.view.model import Belief, informant
from cluster.observe.wording.event_log import member_status_text
from cluster.util.glyphs import SETS, convert_for_glyph_set
from cluster.util.grammar import counted, join_spaced
from cluster.util.memo import IdentityCache
from cluster.util.quantities import latency
from cluster.util.text_width import text_width
from cluster.values.members import NodeId
from tui.draw.frame import Frame, ScreenLink
from tui.draw.panel import Box, TextVariants, first_fitting, paint_badge, paint_panel
from tui.draw.wrapping import wrap
from tui.panels.members.matrix_tiles import node_labels
from tui.panels.parts import state_glyph
from tui.scene import Scene
from tui.tabs.members.discovery import describe_sources, discovery_steps

_TIME_WIDTH: Final = 8
_UNREPORTED: Final = "This system doesn't report how each node found out."
_ORIGINS: Final = {
    "probe": ("its own probe failed", "probe failed"),
    "timer": ("its own timer ran out", "own timer"),
    "boot": ("known at startup", "at startup"),
    "operator": ("operator command", "operator"),
    "gossip": ("source not reported", "gossip"),
}


class MembershipChange(Struct, frozen=True):
    """A membership change, and the nodes that know it."""

    subject: NodeId
    holders: dict[NodeId, Belief]
    """The nodes that know the change, in the order in which they learned it."""
    unaware: tuple[NodeId, ...]

    @property
    def earliest_report(self) -> Belief:
        return next(iter(self.holders.values()))


class _GossipTreeRow(NamedTuple):
    name: NodeId
    belief: Belief
    prefix: str
    """The lines of the tree in front of the name."""


_CHANGES: Final = IdentityCache[MembershipChange | None](8)


def latest_membership_change(scene: Scene) -> MembershipChange | None:
    """Return the most recent membership change. Changes about a node with an ongoing incident take
    priority.

    An isolated node suspects all other nodes, so its view is ignored. In a network split, a change
    can spread only within the side where it started.
    """
    membership = member_agreement(scene.view, scene.now)

    def find_latest_change() -> MembershipChange | None:
        failed = {
            n
            for each in incident_accounts(scene.view, scene.now)
            if not each.ended
            for n in each.subjects
        }
        ignored = suspected_by_majority(membership.subjects, membership.observers)
        changes = [
            _membership_change_of(scene, membership, name, ignored) for name in membership.subjects
        ]
        return max(
            filter(None, changes),
            key=lambda n: (
                n.subject in failed,
                n.earliest_report.since,
                n.subject == scene.selected,
            ),
            default=None,
        )

    return _CHANGES.get(membership, scene.selected, find_latest_change)


def _membership_change_of(
    scene: Scene, membership: MemberViews, node_id: NodeId, ignored_observers: frozenset[NodeId]
) -> MembershipChange | None:
    subject, nodes = membership.subjects[node_id], scene.view.nodes
    holders = [
        (observer, belief)
        for observer in membership.observers
        if (belief := nodes[observer].beliefs.get(node_id)) is not None
        and observer not in subject.late
        and observer not in ignored_observers
    ]
    unaware = tuple(observer for observer in subject.late if observer not in ignored_observers)
    # A snapshot shows a belief, but not the gossip that spread it.
    undated = all(belief.via == "boot" for _, belief in holders)
    has_spread = holders and len(holders) + len(unaware) >= 2
    if undated or not has_spread or never_responded(scene.view, node_id):
        return None
    holders.sort(key=lambda item: (item[1].since, item[0]))
    return MembershipChange(node_id, dict(holders), unaware)


def paint_gossip_tree_panel(frame: Frame, scene: Scene, box: Box) -> None:
    """Draw how the latest membership change reached the nodes."""
    change, is_external = latest_membership_change(scene), engine_info(scene.view) is not None
    if change is None:
        inner = paint_panel(frame, box, "Latest change")
        _paint_caption_if_fits(frame, inner, "The latest change has not been seen to spread.")
        return
    branches = _gossip_tree_rows(change)
    is_tree = any(branch.prefix for branch in branches)
    title = "Gossip tree" if is_tree else "Detection order" if is_external else "How they found out"
    reported = change.earliest_report.state
    _, role = state_glyph(SETS[scene.glyphs], reported)
    names = change.subject, NodeId(node_labels(scene, 12)[change.subject])
    status = [member_status_text(name, reported) for name in names]
    if change.earliest_report.shows_stop_of(change.subject):
        status = [f"{name} stopped" for name in names]
    elif node_state(scene.view, change.subject, scene.now).headline != reported.label:
        status = [f"{name} marked {reported.label}" for name in names]  # This is only an opinion.
    inner = paint_panel(frame, box, title, status=status, status_role=role)
    if inner.height < 1 or inner.width < _TIME_WIDTH + 12:
        return
    labels = node_labels(scene, 8 if inner.width < 60 else 20)
    if change.unaware:
        inner, last = inner.split_bottom(1)
        unaware = join_spaced([NodeId(labels[name]) for name in change.unaware])
        variants = [
            f"not reached: {each}" for each in (unaware, counted(len(change.unaware), "node"))
        ]
        frame.text(last.x, last.y, first_fitting(variants, last.width), "warn")
    if not is_tree and not is_external:
        _paint_discovery(frame, scene, inner, change)
        return
    caption = wrap(_tree_caption(change, branches) if is_tree else _UNREPORTED, inner.width)
    if len(caption) + len(branches) <= inner.height:
        frame.write_lines(inner.x, inner.y, caption)
        inner = inner.split_top(len(caption))[1]
    shown = branches if len(branches) <= inner.height else branches[: max(0, inner.height - 1)]
    step = 2 if 2 * len(branches) <= inner.height else 1
    y = inner.y + step - 1
    for branch in shown:
        line = Box(inner.x, y, inner.width, step)
        _paint_tree_row(
            frame, scene, line, branch, labels[branch.name], change.earliest_report.since
        )
        y += step
    if len(shown) < len(branches) and inner.height:
        frame.text(inner.x + _TIME_WIDTH + 1, y, f"… {len(branches) - len(shown)} more", "muted")


def _tree_caption(change: MembershipChange, branches: list[_GossipTreeRow]) -> str:
    roots = {branch.name: branch.belief for branch in branches if not branch.prefix}
    others = counted(len(branches) - len(roots), "more node")
    return f"{describe_sources(change.subject, roots)} Gossip carried the news to {others}."


def _paint_discovery(frame: Frame, scene: Scene, box: Box, change: MembershipChange) -> None:
    """Draw the latest steps that fit."""
    steps = discovery_steps(scene.view, scene.now, change.subject, change.holders)
    blocks = [(step, wrap(step.text, box.width)) for step in steps]
    while len(blocks) > 1 and sum(1 + len(lines) for _, lines in blocks) > box.height:
        del blocks[0]
    gap = int(sum(2 + len(lines) for _, lines in blocks) <= box.height)
    y = box.y
    for step, lines in blocks:
        if y + len(lines) < box.bottom:
            paint_badge(frame, box.x, y, step.title, "gossip")
            y += 1
        frame.write_lines(box.x, y, lines[: max(0, box.bottom - y)])
        y += len(lines) + gap
    sources = {informant(name, belief.learned_from) for name, belief in change.holders.items()}
    if sources <= {"", change.subject}:
        rest = box.split_top(y - box.y)[1]
        _paint_caption_if_fits(frame, rest, "No node needed gossip for this.")


def _paint_caption_if_fits(frame: Frame, box: Box, text: str) -> None:
    """Draw a caption if all of it fits."""
    lines = wrap(text, max(1, box.width))
    if len(lines) <= box.height:
        frame.write_lines(box.x, box.y, lines, "muted")


def _gossip_tree_rows(change: MembershipChange) -> list[_GossipTreeRow]:
    """Return the nodes in tree order, each under the node from which it received the change."""
    children: dict[NodeId, list[NodeId]] = {}
    roots: list[NodeId] = []
    seen: set[NodeId] = set()
    for name, belief in change.holders.items():
        sender = change.holders.get(informant(name, belief.learned_from))
        # With equal times, two nodes can name each other, and the first one becomes the root.
        if (
            sender is not None
            and sender.since <= belief.since
            and (belief.learned_from in seen or sender.learned_from != name)
        ):
            children.setdefault(belief.learned_from, []).append(name)
        else:
            roots.append(name)
        seen.add(name)
    branches: list[_GossipTreeRow] = []
    pending = [(root, "", "") for root in reversed(roots)]
    while pending:
        name, prefix, indent = pending.pop()
        branches.append(_GossipTreeRow(name, change.holders[name], prefix))
        for index, child in enumerate(reversed(children.get(name, []))):
            fork, below = (" ├▶", " │ ") if index else (" └▶", "   ")
            pending.append((child, indent + fork, indent + below))
    return branches


def _paint_tree_row(
    frame: Frame, scene: Scene, box: Box, row: _GossipTreeRow, label: str, start_us: int
) -> None:
    """Draw one node of the gossip tree. If the box is two rows high, the upper row contains only
    the tree's connecting lines.
    """
    delay = row.belief.since - start_us
    if max(0, delay) >= poll_interval_us(scene.view, start_us):
        frame.text_right(box.x + _TIME_WIDTH, box.y, f"+{latency(delay)}", "muted")
    x = box.x + _TIME_WIDTH + 1
    room = box.right - x - text_width(label) - 2
    prefix = row.prefix[max(0, len(row.prefix) - room) :]
    if box.height > 1 and prefix:
        frame.text(x, box.y - 1, convert_for_glyph_set(f"{prefix[:-2]}│", scene.glyphs), "gossip")
    x = frame.text(x, box.y, convert_for_glyph_set(prefix, scene.glyphs), "gossip")
    if row.prefix:
        end = frame.text(x, box.y, f" {label} ", "title", bg="done.bg", bold=True)
    else:
        end = paint_badge(frame, x, box.y, label, "gossip")
    frame.add_hitbox(x, box.y, end - x, 1, ScreenLink("node", row.name))
    if engine_info(scene.view) is None:
        source = first_fitting(_gossip_source_label(row), box.right - end - 1)
        frame.text(end + 1, box.y, source, "muted")


def _gossip_source_label(row: _GossipTreeRow) -> TextVariants:
    """Return labels that say how a node learned of the membership change, from longest to shortest."""
    via, sender = row.belief.via, informant(row.name, row.belief.learned_from)
    if not sender:
        return _ORIGINS.get(via, ("detected locally", "detected"))
    channel = {"pushpull": "state sync", "probe": "probe"}.get(via, "gossip")
    return f"{channel} from {sender}", channel
