"""The Rooms tab of an external system: its named processes, and the nodes that run them."""

from __future__ import annotations

from collections import Counter
from typing import Final

from cluster.observe.state.observed import ProcessList, list_named_processes
from cluster.observe.state.system import has_left
from cluster.util.glyphs import SETS
from cluster.util.grammar import counted
from cluster.values.members import natural_sort_key
from cluster.values.observer.observed import NamedProcess
from tui.draw.frame import Frame, StyledSpan
from tui.draw.panel import Box, dim_legend_entries, paint_panel
from tui.draw.table import Column, paint_table
from tui.explain.filtering import hidden_rows_text, matches_filter, visible_names
from tui.explain.followed_process import PROCESS_TARGET, click_target, followed_in
from tui.explain.ring_state import node_labels
from tui.panels.external.ended import ended_panel_height, paint_ended_panel
from tui.panels.parts import node_name_colour
from tui.pictures.node_box import KEY_MARK
from tui.scene import Scene

_COUNT_ROWS_MAX: Final = 8


def paint_processes_screen(frame: Frame, scene: Scene, body: Box) -> None:
    listing = list_named_processes(scene.view, scene.now)
    rows = min(len(scene.view.nodes), _COUNT_ROWS_MAX, body.height // 3 - 1) + 3
    counts, table = body.split_top(rows if body.height >= 14 else 0)
    ended, table = table.split_top(min(ended_panel_height(scene), table.height // 2))
    paint_ended_panel(frame, scene, ended)
    _paint_counts_per_node(frame, scene, counts, listing)
    _paint_process_list(frame, scene, table, listing)


def _paint_counts_per_node(frame: Frame, scene: Scene, box: Box, processes: ProcessList) -> None:
    observed = scene.view.observed
    partial = observed.process_total > len(observed.processes)
    subtitle = f"of the {len(observed.processes):,} listed" if partial else ""
    counts = Counter(process.node for process in processes.processes)
    twice = Counter(
        p.node for p in processes.processes if (p.registry, p.name) in processes.duplicates
    )
    members = (name for name in scene.view.nodes if not has_left(scene.view, name))
    everyone = sorted({*members, *counts}, key=natural_sort_key)
    rows = box.height - 3
    names = visible_names(everyone, scene.selected, rows + (len(everyone) > rows + 1))
    more = [[(counted(len(everyone) - len(names), "more node"), "muted")]]
    inner = paint_panel(frame, box, "Processes per node", subtitle=subtitle, legend=more * (names != everyone))  # fmt: skip
    if inner.height < 2:
        return
    labels = node_labels(tuple(everyone), inner.width // 2)
    x = paint_table(frame, inner, [
        Column("node", [(labels[n], node_name_colour(scene, n)) for n in names]),
        Column("processes", [(f"{counts[n]:,}", "bad" if n in processes.stale else "") for n in names], True),
        Column("duplicates", [(f"{twice[n]:,}" if twice[n] else "", "bad") for n in names], True),
    ])  # fmt: skip
    for y, name in enumerate(names, start=inner.y + 1):
        cells = -(-max(0, inner.right - x) * counts[name] // max(1, *counts.values()))
        frame.text(
            x, y, SETS[scene.glyphs].bar * cells, "bad" if name in processes.stale else "band"
        )
        frame.add_hitbox(inner.x, y, inner.width, 1, name)


def _paint_process_list(frame: Frame, scene: Scene, box: Box, processes: ProcessList) -> None:
    glyphs, total = SETS[scene.glyphs], scene.view.observed.process_total
    matching = [
        process
        for process in processes.processes
        if (
            scene.selected in (None, process.node)
            or (process.registry, process.name) in processes.duplicates
        )
        and matches_filter(scene.filter, f"{process.registry} {process.name} {process.node}")
    ]
    rows = max(0, box.height - 3)
    frame.scroll_max = max(0, len(matching) - rows)
    start = min(scene.selection.scroll, frame.scroll_max)
    followed = followed_in(scene)
    names = [(process.registry, process.name) for process in matching]
    if (
        not scene.selection.scroll
        and scene.selection.followed_process is not None
        and followed in names
    ):
        start = max(0, names.index(followed) - rows + 1)
    shown = matching[start : start + rows]
    notes = [hidden_rows_text(len(matching), len(processes.processes))]
    if frame.scroll_max:
        keys = ", PgUp PgDn scroll" if scene.takes_keys else ""
        notes.append(f"{start + 1:,}-{start + len(shown):,} of {len(matching):,}{keys}")
    twice = len(processes.duplicates)
    status = f"{glyphs.no} {counted(twice, 'duplicate name')}"
    selection = f"on {scene.selected}" + ", and duplicates" * bool(twice)
    inner = paint_panel(
        frame,
        box,
        "Named processes",
        subtitle=selection if scene.selected else f"{total:,} in the cluster",
        status=[status if twice else f"{glyphs.yes} no duplicates"],
        status_role="bad" if twice else "good",
        legend=dim_legend_entries(*notes),
    )

    for y, name in enumerate(names[start : start + rows], start=inner.y + 1):
        frame.add_hitbox(inner.x, y, inner.width, 1, click_target(PROCESS_TARGET, name))
        if name == followed:
            frame.text(inner.x - 1, y, KEY_MARK, "accent", bold=True)

    def state_cell(process: NamedProcess) -> StyledSpan:
        if process.node in processes.stale:
            return f"{glyphs.dead} node down", "bad"
        if (process.registry, process.name) in processes.duplicates:
            return f"{glyphs.no} duplicate", "bad"
        return f"{glyphs.alive} running", "muted"

    paint_table(frame, inner, [
        Column("name", [(p.name, state_cell(p)[1].replace("muted", "")) for p in shown]),
        Column("state", [state_cell(p) for p in shown]),
        Column("node", [(p.node, "title") for p in shown]),
        Column("registry", [(p.registry, "muted") for p in shown]),
        Column("restarted by", [(p.restarted_by, "muted") for p in shown]),
        Column("process", [(p.process, "faint") for p in shown]),
    ])  # fmt: skip
