"""The Roles panel, which takes the place of ownership figures in a cluster without a ring."""

from __future__ import annotations

from cluster.observe.state.nodes.agreement import is_live
from cluster.observe.view.model import NodeView
from cluster.util.grammar import counted, joined
from cluster.values.members import MemberState, NodeId
from tui.draw.frame import Frame, StyledVariants
from tui.draw.panel import Box, first_fitting, paint_panel
from tui.explain.ring_state import (
    choose_visible_nodes,
    has_masters,
    master_role_name,
    node_labels,
    ring_state,
)
from tui.scene import Scene


def paint_roles_panel(frame: Frame, scene: Scene, box: Box) -> None:
    """Draw one row per node that shows which master the node follows. In a cluster without masters,
    the row shows the peers that the node sees.
    """
    state, led = ring_state(scene), has_masters(scene)
    title = "Roles" if led else "Links"
    inner = paint_panel(frame, box, title, subtitle="as each node reports them")
    names = choose_visible_nodes(scene, list(state.states), inner.height, ())
    labels = node_labels(tuple(state.states), max(5, inner.width // 3))
    label_width = max((len(labels[name]) for name in names), default=0)
    word_width = max((len(state.states[name].label) for name in names), default=0)
    if label_width + word_width + 4 > inner.width:
        return
    for y, name in enumerate(names, start=inner.y):
        node_state, selected = state.states[name], name == scene.selected
        text_role, fill = ("badge", "selection") if selected else ("title", "")
        frame.text(inner.x, y, labels[name], text_role, bg=fill, bold=True)
        x = inner.x + label_width + 2
        frame.text(
            x, y, f"{node_state.glyph(scene.glyphs)} {node_state.label}", node_state.theme_role
        )
        x += word_width + 4
        node = scene.view.nodes.get(name)
        if node is None or not is_live(node, scene.now):
            variants, role = ["not reporting"], "faint"
        elif led:
            variants, role = _describe_leadership_role(scene, node, labels)
        else:
            variants, role = _describe_reachable_peers(node, labels)
        frame.text(x, y, first_fitting(variants, inner.right - x), role)
        frame.add_hitbox(inner.x, y, inner.width, 1, name)
    if len(names) < min(len(state.states), inner.height):
        more = counted(len(state.states) - len(names), "more node")
        frame.text(inner.x, inner.y + len(names), first_fitting([more], inner.width), "faint")


def _describe_leadership_role(
    scene: Scene, node: NodeView, labels: dict[str, str]
) -> StyledVariants:
    rule, word = node.rule, master_role_name(scene)
    if not rule.leads and not rule.master:
        return [f"has no {word}", f"no {word}"], "bad"
    master = scene.view.nodes.get(rule.master)
    if master is not None and master.has_closed_port:
        return [f"waits for {labels.get(rule.master, rule.master)}"], "bad"
    text = word if rule.leads else f"follows {labels.get(rule.master, rule.master)}"
    return [f"{text}, term {rule.term}" if rule.term else text, text], "title" if rule.leads else ""


def _describe_reachable_peers(node: NodeView, labels: dict[str, str]) -> StyledVariants:
    beliefs = {peer: b.state for peer, b in node.beliefs.items() if b.state is not MemberState.LEFT}
    lost = [NodeId(labels.get(p, p)) for p, state in beliefs.items() if state > MemberState.ALIVE]
    text = f"sees {len(beliefs) - len(lost)} of {counted(len(beliefs), 'peer')}"
    return ([f"{text}, not {joined(lost)}", text], "warn") if lost else ([text], "")
