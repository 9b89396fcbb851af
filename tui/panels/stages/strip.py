"""The strip of stages: one chip for each stage, with a caption under it.

    ✓ Silent › ✓ Suspect › ✓ Dead › ▸ Keep hints › Re-replicate › Rejoin
      0.30 s     0.25 s     3 ms       97 hints       in 5.6 s

Each stage carries its own mark, because several stages can run at once and finish in any order. A narrow
strip uses short names. If those don't fit, it shows the stages near the current one, and `…` stands for those that it leaves out.
"""

from __future__ import annotations

from collections.abc import Collection
from functools import lru_cache
from typing import Final, NamedTuple

from msgspec.structs import replace

from cluster.analysis.incidents.model import IncidentStage
from cluster.observe.details.incident_stages import is_end_time_unknown
from cluster.observe.state.assessment import assess
from cluster.observe.state.data.client_writes import ReadBack, read_back_result
from cluster.observe.state.holds import held_timers
from cluster.observe.state.incident_accounts import IncidentAccount, incident_accounts
from cluster.observe.state.observed import stage_progress_text
from cluster.observe.state.rates import qualify_total
from cluster.observe.wording.incident_summary import (
    format_stage_item_count,
    has_partial_figures,
    includes_hold,
    qualify_duration,
    stage_count_text_and_verb,
)
from cluster.util.glyphs import SETS
from cluster.util.text_width import center
from cluster.values.observer.observed import NodeRecovery, RecoveryStage
from tui.draw.frame import Button, Frame, ScreenLink, StyledVariants
from tui.draw.panel import (
    INVERTED,
    Box,
    first_fitting,
)
from tui.explain.forecast import EventForecast, upcoming_events
from tui.explain.stage_pictures.model import stage_of
from tui.explain.stage_selection import stage_click_target
from tui.explain.stages import (
    StageState,
    concurrent_failures,
    current_stage_index,
    ended_before_first_poll,
    final_stage,
    is_instant_agreement,
    remaining_replicas,
    stage_state,
    stage_symbol,
    stage_texts,
    stage_titles,
    suggest_remedy,
)
from tui.explain.stages import format_stage_duration as stage_duration
from tui.panels.stages.measured import (
    MANUAL,
    ROLES,
    find_recovery,
    format_stage_duration,
    merge_in_recovery_stages,
    stage_state_symbol,
)
from tui.scene import Scene, can_walk

TWO_LINES_ROWS: Final = 4
"""Height from which stages that don't fit continue in a second line."""
_ON_HOLD: Final[StyledVariants] = ("on hold", "held"), "notice"
_CHIP_ROLES: Final[dict[StageState, tuple[str, str]]] = {
    "finished": ("title", "done.bg"),
    "failed": ("badge", "bad"),
    "running": ("badge", "warn"),
    "later": ("muted", "bar.bg"),
    "skipped": ("faint", ""),
}
"""The text role and the background of a stage."""


class _StageSlot(NamedTuple):
    number: int
    """The index of the stage."""
    x: int
    width: int
    row: int = 0


def _lay_out_two_lines(count: int, width: int) -> tuple[_StageSlot, ...]:
    per_line = (count + 1) // 2
    pitch = width // per_line
    return tuple(
        _StageSlot(index, 1 + index % per_line * pitch, pitch - 1, row=index // per_line * 2)
        for index in range(count)
    )


@lru_cache(maxsize=32)
def _lay_out_stage_row(
    titles: tuple[str, ...], states: tuple[StageState, ...], current_index: int, width: int
) -> tuple[_StageSlot, ...]:
    """Lay out the recovery stages side by side in one row. Only the stages whose full names fit are
    included, and they share the spare columns.
    """
    last = len(titles) - 1

    padding = [2 * (state != "later") for state in states]
    """Columns that a stage with a mark needs to keep a space on each side."""

    def required_width(shown: list[int]) -> int:
        ellipses = (0 not in shown) + (last not in shown)
        padded = sum(padding[index] for index in shown) if len(shown) <= last else 0
        return sum(len(titles[index]) + 3 for index in shown) - 1 + ellipses + padded

    def stage_priority(index: int) -> tuple[bool, bool, int, int]:
        return (
            states[index] in ("running", "failed"),
            states[index] != "skipped",
            -abs(index - current_index),
            -index,
        )

    shown = sorted(range(len(titles)), key=stage_priority, reverse=True)
    while shown and required_width(shown) > width:
        shown.pop()
    widths = {index: len(titles[index]) + 2 for index in sorted(shown)}
    spare = width - required_width(shown) if shown else 0
    # The narrowest stages need the padding for their captions.
    for index in sorted(shown, key=lambda each: (not stage_priority(each)[0], widths[each])):
        if len(shown) <= last:
            widths[index] += padding[index]
        elif spare >= padding[index] and states[index] != "skipped":
            widths[index] += padding[index]
            spare -= padding[index]
    return _distribute_stage_widths(widths, spare)


def _distribute_stage_widths(widths: dict[int, int], spare_columns: int) -> tuple[_StageSlot, ...]:
    """Give the spare columns to the narrowest stages, and place the stages side by side."""
    for _ in range(spare_columns):
        widths[min(widths, key=widths.__getitem__)] += 1
    cells: list[_StageSlot] = []
    x = int(0 not in widths)
    for index, columns in widths.items():
        cells.append(_StageSlot(index, x, columns))
        x += columns + 1
    return tuple(cells)


class _StageEntry(NamedTuple):
    """One stage in the summary row of a recovery."""

    stage: IncidentStage | RecoveryStage | ReadBack
    title: str
    state: StageState


def _needs_operator_action(entry: _StageEntry) -> bool:
    return isinstance(entry.stage, RecoveryStage) and entry.stage.state == "manual"


def _merge_external_stages(entries: list[_StageEntry], recovery: NodeRecovery) -> list[_StageEntry]:
    """Return the entries merged with the recovery stages that were measured on an external system."""
    by_name = {e.stage.name: e for e in entries if isinstance(e.stage, IncidentStage)}
    stages = [entry.stage for entry in entries if isinstance(entry.stage, IncidentStage)]
    states: dict[str, StageState] = {"done": "finished", "running": "running"}
    return [
        by_name[stage.name]
        if isinstance(stage, IncidentStage)
        else _StageEntry(stage, stage.label, states.get(stage.state, "later"))
        for stage in merge_in_recovery_stages(stages, recovery)
    ]


def _external_stage_captions(scene: Scene, stage: RecoveryStage) -> StyledVariants:
    took, amount = format_stage_duration(scene, stage), stage_progress_text(stage)
    if stage.state == "manual":
        return (amount or MANUAL, "manual"), ROLES[stage.state]
    variants = (f"{took}, {amount}" if took and amount else "", took, amount)
    if stage.state == "running":
        variants = (amount, stage_progress_text(replace(stage, unit="")), took)
    return tuple(filter(None, variants)), "warn" if stage.state == "running" else "muted"


def _for_followed_key(
    scene: Scene, incident: IncidentAccount, stage: IncidentStage
) -> IncidentStage:
    """Return a stage as the guide's key experienced it. A handoff of other keys' hints is no success."""
    if stage.name == "returned" and stage_of(scene.view, incident, stage.name).lost_hint:
        return replace(stage, skipped=True, waiting_on="hint lost")
    if stage.skipped and not stage.waiting_on:  # The guide follows only one node's failure.
        return replace(stage, waiting_on="not needed")
    return stage


def _entries_and_current_index(
    scene: Scene, incident: IncidentAccount | None, stages: list[IncidentStage]
) -> tuple[list[_StageEntry], int]:
    if scene.is_guided and incident is not None:
        stages = [_for_followed_key(scene, incident, stage) for stage in stages]
    entries = [
        _StageEntry(stage, title, stage_state(stage))
        for stage, title in zip(stages, stage_titles(scene, stages, incident), strict=True)
    ]
    current = current_stage_index(stages)
    if (recovery := find_recovery(scene, incident, recent_only=True)) is not None:
        entries = _merge_external_stages(entries, recovery)
        if incident is None:  # No peer marked the node as dead, so the other stages didn't happen.
            entries, current = [e for e in entries if isinstance(e.stage, RecoveryStage)], 0
        current = max((i for i, e in enumerate(entries) if e.state == "running"), default=current)
    if read_back := read_back_result(scene.view):
        entries.append(_read_back_entry(scene, incident, read_back))
    states = [entry.state for entry in entries]
    if "running" not in states and "finished" in states:  # Keep the progress so far in view.
        current = max(index for index, state in enumerate(states) if state == "finished")
    return entries, current


def has_captions(scene: Scene, incident: IncidentAccount | None) -> bool:
    """Return whether the stages have words below them. The guided demo doesn't explain idle stages."""
    return incident is not None or not scene.is_guided


def paint_strip(
    frame: Frame,
    scene: Scene,
    box: Box,
    incident: IncidentAccount | None,
    stages: list[IncidentStage],
    drawn: int | None = None,
    *,
    announced: Collection[EventForecast] = (),
) -> None:
    """Draw the recovery stages side by side in the box's first row. If the box has a second row,
    draw each stage's caption there.

    `drawn` is the index of the stage whose picture is shown. The captions omit the times of the
    events that the caller has `announced`.
    """
    if not box.height:
        return
    entries, current = _entries_and_current_index(scene, incident, stages)
    titles, states = tuple(e.title for e in entries), tuple(e.state for e in entries)
    # A manual stage hasn't started, but it has a mark and must stay in view.
    marked = tuple[StageState, ...](
        "running" if _needs_operator_action(e) else e.state for e in entries
    )
    if drawn is not None:
        marked = tuple[StageState, ...](
            "running" if index == drawn else state for index, state in enumerate(marked)
        )
    cells = _lay_out_stage_row(titles, marked, current if drawn is None else drawn, box.width)
    if box.height >= TWO_LINES_ROWS and len(cells) < len(entries):
        cells = _lay_out_two_lines(len(entries), box.width)
    separator = "|" if scene.glyphs == "ascii" else "›"  # In ASCII, > marks the running stage.
    due = [each for each in upcoming_events(scene) if each not in announced]
    previous = -1
    can_select = drawn is not None or (incident is not None and can_walk(scene))
    for index, offset, width, row in cells:
        x, y, state = box.x + offset, box.y + row, states[index]
        if index:
            frame.text(x - 1, y, separator if index == previous + 1 else "…", "faint")
        previous = index
        if scene.walk is not None and state == "running":
            state = "later"  # Stages overlap, but a walk highlights only one.
        role, background = (INVERTED.fg, INVERTED.bg) if index == drawn else _CHIP_ROLES[state]
        if can_select:
            frame.add_hitbox(x, y, width, min(2, box.height), stage_click_target(stages[index]))
        mark, (variants, caption_role) = _mark_and_captions(scene, incident, entries[index], due)
        label = f"{mark} {titles[index]}".strip().center(width)
        frame.text(x, y, label, role, bg=background, bold=state in ("finished", "running"))
        if box.height > 1 and has_captions(scene, incident):
            # A shorter variant is preferred to one that touches its neighbours.
            figure = first_fitting(variants, width - 2) or first_fitting(variants[::-1], width)
            frame.text(x, y + 1, center(figure, width), caption_role, bold=state == "running")
    if cells and previous < len(entries) - 1:
        frame.text(box.x + cells[-1].x + cells[-1].width, box.y, "…", "faint")
    if not can_select:
        link = ScreenLink("recovery", incident.subject) if incident else Button("recovery")
        frame.add_hitbox(box.x, box.y, box.width, 1, link)


def _read_back_entry(
    scene: Scene, incident: IncidentAccount | None, result: ReadBack
) -> _StageEntry:
    """Return the last stage of a recovery during which a user's workload runs."""
    state: StageState = "later"
    if result.state == "failed":
        state = "failed"
    elif incident is not None and incident.ended and scene.view.clients.reads_back:
        state = "finished" if result.state == "passed" else "running"
    return _StageEntry(result, "Writes read back", state)


def _mark_and_captions(
    scene: Scene, incident: IncidentAccount | None, entry: _StageEntry, due: list[EventForecast]
) -> tuple[str, StyledVariants]:
    match stage := entry.stage:
        case IncidentStage():
            return stage_symbol(scene, stage), _stage_captions(scene, incident, stage, due)
        case RecoveryStage():
            return stage_state_symbol(scene, stage), _external_stage_captions(scene, stage)
        case ReadBack():
            glyphs = SETS[scene.glyphs]
            marks = {"finished": glyphs.yes, "failed": glyphs.no, "running": glyphs.here}
            role = "bad" if entry.state == "failed" else "muted"
            return marks.get(entry.state, ""), ((stage.figure,), role)


def _might_others_need_stages(scene: Scene, incident: IncidentAccount) -> bool:
    """Return whether one node's failure overlaps another incident, which has stages of its own."""
    if len(incident.subjects) != 1:
        return False
    accounts = incident_accounts(scene.view, scene.now)
    others = (each for each in accounts if each.subject != incident.subject)
    has_open = any(each.confirmed and not each.ended for each in others)
    return has_open or bool(concurrent_failures(scene, incident))


def _stage_captions(
    scene: Scene, incident: IncidentAccount | None, stage: IncidentStage, due: list[EventForecast]
) -> StyledVariants:
    """Return the caption that appears under a stage, in several lengths, and its colour role."""
    if incident is None:
        return stage_texts(scene, stage.name, incident).captions, "faint"
    if stage.skipped and not stage.waiting_on and _might_others_need_stages(scene, incident):
        return (f"not needed for {incident.subject}", f"not for {incident.subject}"), "faint"
    if stage.skipped:
        return (stage.waiting_on or "not needed", "skipped"), "faint"
    if stage.missing:
        return (format_stage_item_count(stage), f"{stage.missing} missing"), "bad"
    if ended_before_first_poll(scene, incident, stage):
        return ("not measured", "earlier"), "muted"
    if is_end_time_unknown(stage):
        return ("each side",), "muted"
    if is_instant_agreement(scene, final_stage(scene, stage)):
        return ("all at once", "at once"), "muted"
    must_start = any(incident.subject in each.must_start for each in scene.view.adapter_findings)
    if stage.name == "promoted" and stage.began and stage.open and must_start:
        return ("blocked",), "bad"
    if stage.began:
        return _progress_captions(scene, incident, stage)
    if stage.name == "back" and (action := suggest_remedy(scene, incident)):
        return action.labels, "accent"
    starts = [each for each in due if each.stage == stage.name and incident.subject in each.nodes]
    if any(each.is_held for each in starts):
        return _ON_HOLD
    return tuple(each.when for each in starts), "muted"


def _guided_captions(
    scene: Scene, incident: IncidentAccount, stage: IncidentStage, took: str
) -> tuple[str, ...]:
    """Return a caption without a count, which other clients would dominate. The hints are kept for as
    long as the reader pauses, and the guide explains anti-entropy only later, so both get words.
    The time in which a death becomes known isn't part of the detection that the verdict measures.
    """
    if stage.name == "dead":
        return ("declared",)
    if stage.name == "hints":
        return ("on each side", "per side") if incident.sides else (f"for {incident.subject}",)
    if stage.name == "trees clean":
        return stage_texts(scene, stage.name).captions[-1:]
    return (qualify_duration(incident, stage.name, took),)


def _progress_captions(
    scene: Scene, incident: IncidentAccount, stage: IncidentStage
) -> StyledVariants:
    """Return the duration and the count of a stage that has begun."""
    took, (amount, _) = stage_duration(scene, stage), stage_count_text_and_verb(stage)
    amount = qualify_total(scene.view, amount)
    if remaining := remaining_replicas(scene, stage):
        return (f"{remaining} replicas", remaining), "warn"
    if stage.overtaken:
        return (f"cut short after {took}", "cut short"), "faint"
    if includes_hold(incident, stage.name):
        if stage.open and "anti-entropy" in held_timers(scene.view):
            return _ON_HOLD
        if not scene.is_guided:
            return (qualify_duration(incident, stage.name, took), "was held"), "muted"
    if scene.is_guided:
        return _guided_captions(scene, incident, stage, took), "warn" if stage.open else "muted"
    if stage.ended and has_partial_figures(incident, stage.name):
        return (qualify_duration(incident, stage.name, took),), "muted"
    if stage.ended:
        return (f"{took}, {amount}" if amount else took, took), "muted"
    if amount and stage.name == "hints" and len(assess(scene.view, scene.now).hints) > 1:
        # Other panels count the hints for all nodes.
        scope = "between sides" if incident.sides else f"for {incident.subject}"
        if stage.count == sum(assess(scene.view, scene.now).hints.values()):
            scope = "in all"
        count = qualify_total(scene.view, f"{stage.count:,}")
        return (f"{amount} {scope}", f"{count} {scope}", took), "warn"
    if amount:
        return (f"{amount} so far", amount, took), "warn"
    return ((took,) if final_stage(scene, stage).ended else (f"{took} so far", took)), "warn"
