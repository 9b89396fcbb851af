"""Chooses the page's picture for a step of an experiment. The terminal opens a tab for some of them."""

from __future__ import annotations

from collections.abc import Iterator

from msgspec.structs import replace

from cluster.util.grammar import capitalized
from masterless.site.page_app import page_diagram
from masterless.site.pictures.arrows import with_story_arrows
from masterless.site.pictures.figures import Row, designs_figure, table_figure
from masterless.site.pictures.svg import Markup
from tui.dashboard.demo.situation import Situation
from tui.explain.fork_picture import ForkPicture, VersionCard, fork_picture
from tui.explain.guided_rows import lost_hint_rows
from tui.pictures.cluster.diagram import Arrow, ClusterDiagram
from tui.pictures.node_box import NodeBox, StoredValue
from tui.scene import Scene


def cluster_picture(scene: Scene) -> ClusterDiagram:
    """Return the cluster with the request and the messages of the scene's step."""
    if scene.step_picture.marks_hash:
        return page_diagram(scene)._replace(arrows=())
    read = scene.narration.read if scene.narration is not None else None
    if read is not None:
        scene = replace(scene, own_requests=replace(scene.own_requests, latest=read.operation))
    diagram = _with_lost_hint(with_story_arrows(page_diagram(scene), scene), scene)
    return diagram._replace(arrows=tuple(_arrows_of_step(diagram, scene)))


def _with_lost_hint(diagram: ClusterDiagram, scene: Scene) -> ClusterDiagram:
    """Mark the node that has lost a hint."""
    rows = lost_hint_rows(scene.view, scene.now) if scene.step_picture.draws_lost_hint else ()
    marks = (mark for row in rows for mark in row.marks)
    wiped = [mark.node for mark in marks if mark.meaning and mark.meaning.kind == "hint lost"]
    lost = StoredValue("missing", notes=("disk wiped",), note_role="bad", placeholder="hint lost")

    def marked(node: NodeBox) -> NodeBox:
        return node._replace(stored=lost) if node.name in wiped else node

    return diagram._replace(sides=tuple(tuple(map(marked, side)) for side in diagram.sides))


def _arrows_of_step(diagram: ClusterDiagram, scene: Scene) -> Iterator[Arrow]:
    """Omit the earlier write on the other side of a split. After a heal, the hints cross in the
    middle, so they share one label.
    """
    client = diagram.client.node if diagram.client is not None else ""
    sides = [{node.name for node in side} for side in diagram.sides]
    has_siblings = Situation(scene.view, scene.now).has_siblings()
    for arrow in diagram.arrows:
        if has_siblings and arrow.is_hint:
            yield arrow._replace(label="hint")
        elif len(sides) < 2 or any({client, arrow.sender} <= side for side in sides):
            yield arrow


def step_figure(scene: Scene) -> Markup | None:
    """Return the figure that replaces the cluster in the scene's step, if there is one."""
    wanted = scene.step_picture
    if scene.narration is not None and (lessons := scene.narration.summary):
        rows = [Row(capitalized(technique), problem, "accent") for problem, technique in lessons]
        return table_figure("Each technique, and the problem that it solves", rows)
    if stories := [each for each in scene.compare.carts if each.design in wanted.designs]:
        return designs_figure(stories, states_choice=wanted.states_choice)
    if wanted.explains_siblings and Situation(scene.view, scene.now).has_siblings():
        fork = fork_picture(scene.view, scene.inspection, scene.now, is_brief=True)
        if fork is not None:
            return _versions_figure(fork)
    return None


def _versions_figure(fork: ForkPicture) -> Markup:
    def row(card: VersionCard, role: str) -> Row:
        context = card.context or {}
        counts = (
            f"{name}:{context.get(actor, 0)}{'▲' if actor in card.ahead else ''}"
            for actor, name in fork.counters.items()
        )
        return Row(f"{card.title}: {' '.join(card.values)}", "  ".join(counts), role)

    rows = [row(fork.ancestor, ""), *(row(card, "gossip") for card in fork.branches)]
    return table_figure("Each value, and its version vector", rows)
