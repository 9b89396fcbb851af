"""The sequence diagram of step mode, with the messages that have been sent so far."""

from __future__ import annotations

from typing import Final

from cluster.facts.envelope import Fact
from cluster.facts.node import MessageSent
from cluster.observe.traces.sequence import CLIENT, SequenceDiagram, SequenceRow
from cluster.observe.wording.quorums import quorum_rule
from cluster.sim.stepping import steps as values
from cluster.sim.stepping.steps import RESPONSE_KINDS, StepMessage, StepNote
from cluster.values.members import NOBODY, NodeId
from tui.draw.frame import Frame
from tui.draw.panel import Box, fit, paint_panel
from tui.panels.messages.sequence_diagram import (
    LANE_GAP_MIN,
    DiagramStyle,
    Lifeline,
    paint_diagram,
    present_lifeline,
)
from tui.panels.step_mode.choices import paint_write_button
from tui.scene import Scene
from tui.step_mode import CHOICE_TARGET, StepModeView

_NO_FACT: Final = Fact(NOBODY, 0, 0, 0, 0, MessageSent(0, NOBODY, "", 0, "", NOBODY))
"""The fact of every row. A diagram reads facts only for its times, which step mode doesn't show."""
_ROLES: Final = {"delivered": "accent", "dropped": "bad", "lost": "bad"}
_ROLE_COLUMNS: Final = 10
"""Columns per lifeline from which each node's role fits above it."""


def _lifeline_id(participant: str) -> NodeId:
    return CLIENT if participant == values.CLIENT else NodeId(participant)


def _to_sequence_row(
    entry: StepMessage | StepNote, width: int, *, is_concealed: bool
) -> SequenceRow:
    if isinstance(entry, StepNote):
        node = NodeId(entry.node)
        return SequenceRow(_NO_FACT, "note", node, node, (entry.text, "stored"), "good", "", ())
    fate = f" ({entry.fate})" if entry.fate in ("held", "dropped", "lost") else ""
    brief: str = entry.kind
    if is_concealed:
        brief = "?"
    elif entry.kind == "value":  # The replies to a read differ only in their values.
        brief = dict(entry.details).get("value", brief)
    elif entry.kind == "reply":
        brief = entry.label
    # A label of this length fits either on its arrow or on one side of it.
    shortest = fit(brief, (width - 6) // 3)
    return SequenceRow(
        _NO_FACT,
        "reply" if entry.kind in RESPONSE_KINDS else "request",
        _lifeline_id(entry.sender),
        _lifeline_id(entry.receiver),
        (entry.label + fate, brief + fate, brief, shortest),
        _ROLES.get(entry.fate, "warn"),
        "",
        (),
        lost=entry.fate in ("dropped", "lost"),
        in_flight=entry.fate not in _ROLES,
    )


def _choose_lifelines(
    scene: Scene, rows: list[SequenceRow], roles: dict[NodeId, str], width: int
) -> list[Lifeline]:
    """Return the lifelines that fit. The selected node, the latest participants and the nodes with a
    role come first. The other nodes are added only if they leave room for the labels.
    """
    recent = (name for row in reversed(rows) for name in (row.source, row.target))
    wanted = dict.fromkeys([*filter(None, [scene.selected]), *recent, *roles])
    if not rows or len(wanted.keys() | scene.view.nodes.keys()) <= (width - 5) // LANE_GAP_MIN + 1:
        wanted |= dict.fromkeys(scene.view.nodes)
    names = list(wanted)[: max(1, (width - 5) // (LANE_GAP_MIN - 2) + 1)]
    names.sort(key=lambda name: (len(name), name))
    return [present_lifeline(scene, name) for name in names]


def paint_sequence(frame: Frame, scene: Scene, steps: StepModeView, box: Box) -> None:
    state, rule = steps.state, quorum_rule(scene.view, scene.quorums)
    rows = [
        _to_sequence_row(entry, box.width - 4, is_concealed=entry in steps.concealed)
        for entry in state.history
    ]
    roles = {NodeId(name): role for name, role in state.roles.items()}
    lanes = _choose_lifelines(scene, rows, roles, box.width - 4)
    legend = [[("●", "warn"), (" in flight", "muted")], [("✕", "bad"), (" lost", "muted")]]
    has_roles = box.width >= _ROLE_COLUMNS * len(lanes)
    if not has_roles:
        leaders = (
            (n, role) for n, role in state.roles.items() if role in ("coordinator", "master")
        )
        legend += [[(f"{role} ", "muted"), (name, "title")] for name, role in leaders]
    area = paint_panel(
        frame,
        box,
        "Sequence",
        subtitle=f"N={rule.n} R={rule.r} W={rule.w}" if rule is not None and state.key else "",
        status=[f"{scene.selected} selected"] if scene.selected else (),
        status_role="accent",
        legend=legend,
    )
    diagram = SequenceDiagram(tuple(rows), roles if has_roles else {}, frozenset())
    chosen = next(
        (i for i, entry in enumerate(state.history) if entry == steps.selected_item), None
    )
    last = len(rows) - 1
    last_hidden = last - area.height + 1 + bool(diagram.roles)
    focus = chosen if chosen is not None and chosen <= last_hidden else last
    targets = tuple(
        f"{CHOICE_TARGET}{state.messages.index(entry)}" if entry in state.messages else ""
        for entry in state.history
    )
    style = DiagramStyle(
        focus, chosen, ascii=scene.glyphs == "ascii", stepping=True, targets=targets
    )
    paint_diagram(frame, area, diagram, lanes, style)
    if not rows and area.height > 2:
        paint_write_button(frame, scene, Box(area.x, area.y + area.height // 2, area.width, 1))
