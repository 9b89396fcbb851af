"""The membership matrices of an external system's groups, for the Members tab."""

from __future__ import annotations

from typing import Final

from cluster.observe.state.observed import (
    group_agreement_text,
    member_state_in_group,
    nodes_of_group,
)
from cluster.util.glyphs import SETS
from cluster.util.grammar import counted, joined, with_verb
from cluster.util.text_width import center, text_width
from cluster.values.observer.observed import GroupOpinion, ObservedGroup
from tui.draw.frame import Frame, StyledSpan, StyledText
from tui.draw.panel import Box, fit, paint_panel
from tui.draw.table import paint_paragraphs
from tui.explain.ring_state import node_labels
from tui.panels.parts import node_name_colour
from tui.scene import Scene

_WIDTH_MIN: Final = 38
_WIDTH_ROOMY: Final = 58
_STEP_MAX: Final = 11
_FILLS: Final = {"member": ("title", "node.bg"), "down": ("badge", "bad"), "absent": ("muted", "bar.bg")}  # fmt: skip


def group_panel_height(scene: Scene) -> int:
    """Return the height that the panel of the largest group needs."""
    return 3 + max(sum(len(o.observers) for o in g.opinions) for g in scene.view.observed.groups)


def group_panels_total_height(scene: Scene, width: int) -> int:
    """Return the height needed to show the panels of all groups at their preferred width."""
    return group_panel_height(scene) * -(
        -len(scene.view.observed.groups) // max(1, width // _WIDTH_ROOMY)
    )


def paint_membership_groups(frame: Frame, scene: Scene, box: Box) -> None:
    """Fill a box with the panels of the groups, starting at `scene.selection.group`."""
    groups = scene.view.observed.groups
    width = (
        _WIDTH_ROOMY if group_panels_total_height(scene, box.width) <= box.height else _WIDTH_MIN
    )
    columns = max(1, min(len(groups), box.width // width))
    rows = max(1, min(-(-len(groups) // columns), box.height // group_panel_height(scene)))
    start = scene.selection.group % len(groups)
    shown = [*groups[start:], *groups[:start]][: columns * rows]
    hidden = len(groups) - len(shown)
    for row in range(rows):
        line, box = box.split_top(box.height // (rows - row))
        in_line = shown[row * columns : (row + 1) * columns]
        for index, group in enumerate(in_line):
            panel, line = line.split_left(line.width // (len(in_line) - index))
            _paint_group_matrix(frame, scene, panel, group, hidden if group is shown[-1] else 0)


def _paint_group_matrix(
    frame: Frame, scene: Scene, box: Box, group: ObservedGroup, hidden_group_count: int
) -> None:
    glyphs, agreed = SETS[scene.glyphs], len(group.opinions) == 1
    mark = glyphs.yes if agreed else glyphs.differs
    legend: list[StyledText] = [[(group.kind, "muted")]]
    if hidden_group_count:
        key = [("v ", "accent")] if scene.takes_keys else []
        legend.append([*key, (counted(hidden_group_count, "more group"), "muted")])
    inner = paint_panel(
        frame,
        box,
        fit(group.name, box.width - 12),
        status=[f"{mark} {group_agreement_text(group)}", f"{mark} {'agreed' if agreed else 'differs'}", mark],
        status_role="good" if agreed else "warn",
        legend=legend,
        border="border" if agreed else "warn",
    )  # fmt: skip
    names = nodes_of_group(group)
    held = {name: opinion for opinion in group.opinions for name in opinion.observers}
    labels = node_labels(tuple(names), max(6, inner.width // 4))
    left = 2 + max(4, *map(text_width, labels.values()))
    step = min(_STEP_MAX, (inner.width - left) // len(names))
    if step < 3 or len(held) >= inner.height:
        paint_paragraphs(
            frame, inner, [_describe_membership_view(group, each) for each in group.opinions]
        )
        return
    frame.text(inner.x, inner.y, "view", "muted")
    headings = node_labels(tuple(names), step - 1)
    for column, name in enumerate(names):
        heading = center(fit(headings[name], step - 1), step - 1)
        frame.text(inner.x + left + column * step, inner.y, heading, "title", bold=True)
    for y, observer in enumerate((name for name in names if name in held), start=inner.y + 1):
        frame.text(inner.x, y, labels[observer], node_name_colour(scene, observer), bold=True)
        frame.add_hitbox(inner.x, y, inner.width, 1, observer)
        for column, name in enumerate(names):
            x, state = inner.x + left + column * step, member_state_in_group(held[observer], name)
            symbol = {"member": glyphs.alive, "down": glyphs.dead, "absent": glyphs.joining}[state]
            role, fill = _FILLS[state] if scene.colour or state != "member" else ("", "")
            label = f"{symbol} {state}" if step > len("● member") else symbol
            frame.text(x, y, label.center(step - 1), role, bg=fill)
            if state != member_state_in_group(group.opinions[0], name):
                frame.text(x - 1, y, glyphs.differs, "warn", bold=True)


def _describe_membership_view(group: ObservedGroup, opinion: GroupOpinion) -> StyledSpan:
    """Describe one view of a group's membership in a sentence.

    The sentence is used when the group is too large to draw as a matrix.
    """
    common = group.opinions[0]
    members = counted(len(opinion.members), "member")
    text = f"{with_verb(opinion.observers, 'sees', 'see', 3)} {members}"
    if lacking := [name for name in common.members if name not in opinion.members]:
        text += f", without {joined(lacking, 3)}"
    if extra := [name for name in opinion.members if name not in common.members]:
        text += f", including {joined(extra, 3)}"
    return f"{text}.", "" if opinion is common else "warn"
