"""Reduces the front page's picture to what a lesson's step discusses."""

from __future__ import annotations

from cluster.observe.details.inspected_copies import stored_contexts
from cluster.observe.details.key_detail import format_context
from cluster.observe.state.masters import architecture_of
from cluster.values.members import NodeId
from talk.pictures.lesson_focus import Focus, focus_copy
from tui.explain.followed import followed_copies
from tui.panels.cards.values import stored_value
from tui.pictures.cluster.diagram import ClusterDiagram
from tui.pictures.node_box import NodeBox
from tui.scene import Scene


def focus_diagram(diagram: ClusterDiagram, scene: Scene, focus: Focus) -> ClusterDiagram:
    if not focus.ring:
        diagram = diagram._replace(arcs=(), segments=(), ranges=())
    if not (focus.ring and focus.key):
        diagram = diagram._replace(pin=None)
    if not focus.names_replicas:
        diagram = diagram._replace(segments=())
    if not focus.key or focus.ring or _masters_disagree(scene):
        diagram = diagram._replace(client=None)
    if scene.stepping is not None:  # A replay would run ahead of the waiting messages.
        diagram = diagram._replace(arrows=(), client=None)
    sides = (tuple(_focus_node(node, scene, focus) for node in side) for side in diagram.sides)
    return diagram._replace(sides=tuple(sides))


def _masters_disagree(scene: Scene) -> bool:
    """Return whether several masters have acknowledged different values, which one client can't show."""
    copies = followed_copies(scene).nodes.values()
    saved = {copy.values for copy in copies if copy.is_saved and copy.state == "conflicting"}
    return architecture_of(scene.view) != "masterless" and len(saved) > 1


def _focus_node(node: NodeBox, scene: Scene, focus: Focus) -> NodeBox:
    is_empty = node.stored is not None and not node.stored.values
    if not focus.key or (is_empty and not focus.names_replicas):
        node = node._replace(stored=None, tags=())
    if not focus.figures or architecture_of(scene.view) == "primary":
        node = node._replace(share="")
    elif (rule := scene.view.nodes[NodeId(node.name)].rule).term:
        node = node._replace(share=f"term {rule.term}")
    copy = followed_copies(scene).nodes.get(NodeId(node.name))
    if node.stored is None or copy is None:
        return node
    notes = stored_value(focus_copy(copy, scene)).notes
    if focus.versions and copy.context:
        notes = (format_context(copy.context, stored_contexts(followed_copies(scene))),)
    elif copy.is_saved and _masters_disagree(scene):
        notes = ("saved",)
    return node._replace(stored=node.stored._replace(notes=notes))
