"""The node screen's Peers panel: how the node sees each peer, and how each peer sees the node.

The round trip is that of the last probe that the peer answered directly. Nodes of older releases don't
report it, so the panel shows the one-way time of traced messages instead, marked with an arrow.
"""

from __future__ import annotations

from typing import Final

from cluster.observe.details.node_detail import LinkTraffic, link_traffic
from cluster.observe.state.nodes.agreement import is_live
from cluster.observe.state.system import reports_metric
from cluster.observe.view.model import NodeView
from cluster.util.glyphs import SETS
from cluster.util.grammar import counted
from cluster.util.quantities import age
from cluster.values.members import MemberState
from tui.draw.frame import Frame, StyledSpan
from tui.draw.panel import Box, fit, paint_panel
from tui.panels.members.matrix_tiles import node_labels
from tui.panels.parts import state_glyph
from tui.scene import Scene

LATE_US: Final = 1_500_000
"""Time without a message from a node after which the delay is highlighted."""
_WIDE: Final = 52


def has_estimated_round_trips(node: NodeView) -> bool:
    """Return whether a node's round trips are computed from network coordinates instead of measured."""
    return node.engine_info is not None and "round trips" in node.engine_info.estimates


def paint_peers_panel(frame: Frame, scene: Scene, box: Box, node: NodeView) -> None:
    live = is_live(node, scene.now)
    inner = paint_panel(frame, box, "Peers", status=["last report"] * (not live))
    if inner.height < 1 or inner.width < 29:
        return
    peers = [peer for peer in scene.view.nodes.values() if peer.name != node.name]
    if not peers:
        frame.text(inner.x, inner.y, "This node has no peers.", "faint")
        return
    wide = inner.width >= _WIDE
    is_estimated = has_estimated_round_trips(node)
    has_heard = reports_metric(scene.view, "heard") and not is_estimated
    has_trips = wide if has_heard else is_estimated or reports_metric(scene.view, "round trips")
    name_width = min(20, inner.width - 45) if wide else 4 if has_trips else 6
    state_x = inner.x + name_width + 1
    back_x = inner.right - (11 if wide else 7)
    trip_right = back_x - (2 if wide else 1)
    heard_right = trip_right - 12 if wide else trip_right
    frame.text(inner.x, inner.y, "peer", "muted")
    frame.text(state_x, inner.y, "state", "muted")
    frame.text(back_x, inner.y, "sees it as" if wide else "sees it", "muted")
    if has_heard:
        frame.text_right(heard_right, inner.y, "heard", "muted")
    if has_trips:
        heading = "estimated round trip" if is_estimated else "round trip"
        frame.text_right(trip_right, inner.y, heading if wide else "RTT", "muted")
    if len(peers) >= inner.height:
        peers.sort(key=lambda peer: _considers_alive(node, peer))
    shown = peers if len(peers) < inner.height else peers[: max(0, inner.height - 2)]
    labels = node_labels(scene, name_width)
    traffic = link_traffic(scene.view, node.name, scene.now) if wide else {}
    for y, peer in enumerate(shown, inner.y + 1):
        frame.text(inner.x, y, labels[peer.name], "title", bold=True)
        text, role = _peer_state_cell(scene, node, peer)
        frame.text(state_x, y, text, role if live else "faint")
        if has_heard:
            at = node.heard.get(peer.name, 0)
            late = bool(at) and scene.now - at > LATE_US
            frame.text_right(
                heard_right, y, age(scene.now - at) if at else "–", "warn" if late else ""
            )
        if has_trips:
            frame.text_right(
                trip_right, y, *_rtt_cell(scene, node, peer, traffic.get(peer.name), wide=wide)
            )
        text, role = _peer_state_cell(scene, peer, node)
        if not is_live(peer, scene.now):
            text, role = f"{SETS[scene.glyphs].silent} no report", "faint"
        frame.text(back_x, y, text if wide else text[0], role)
        frame.add_hitbox(inner.x, y, inner.width, 1, peer.name)
    if len(shown) < len(peers) and inner.height >= 2:
        more = f"… {counted(len(peers) - len(shown), 'more peer')}"
        frame.text(inner.x, inner.bottom - 1, fit(more, inner.width), "muted")


def _considers_alive(observer: NodeView, peer: NodeView) -> bool:
    belief = observer.beliefs.get(peer.name)
    return belief is not None and belief.state is MemberState.ALIVE


def _peer_state_cell(scene: Scene, observer: NodeView, peer: NodeView) -> StyledSpan:
    glyphs, belief = SETS[scene.glyphs], observer.beliefs.get(peer.name)
    if belief is None:
        return f"{glyphs.joining} unknown", "joining"
    symbol, role = state_glyph(glyphs, belief.state)
    return f"{symbol} {belief.label_of(peer.name)}", role


def _rtt_cell(
    scene: Scene, node: NodeView, peer: NodeView, traffic: LinkTraffic | None, *, wide: bool
) -> StyledSpan:
    if traffic is not None and traffic.lost * 2 > traffic.sent:
        return "no reply", "bad"
    if _considers_alive(node, peer):
        if peer.name in node.round_trips:
            about = "~" if has_estimated_round_trips(node) and not wide else ""
            return f"{about}{node.round_trips[peer.name] / 1000:.1f} ms", ""
        if traffic is not None and traffic.median_us >= 0:
            arrow = ">" if scene.glyphs == "ascii" else "→"
            return f"{arrow} {traffic.median_us / 1000:.1f} ms", ""
    return "–", "faint"
