"""The Recovery panel: the strip of stages, and what happens next.

✓ Silent › ✓ Suspect › ✓ Dead › ▸ Keep hints › Re-replicate › Rejoin
  0.30 s     0.25 s     3 ms     97 hints so far
Next, in 5.6 s ━━━━━╌╌╌ n3 leaves the ring.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, Literal

from cluster.analysis.incidents.model import IncidentStage
from cluster.config import SECOND
from cluster.observe.details.incident_stages import incident_stages
from cluster.observe.health.findings import assess_health
from cluster.observe.health.next_steps import (
    diagnosed_step_texts,
    outlook_text,
    required_action_texts,
)
from cluster.observe.health.problems.holds import check_holds
from cluster.observe.health.problems.nodes.instability import check_stability
from cluster.observe.health.statements import SHORT_NAMES_MAX
from cluster.observe.state.assessment import assess
from cluster.observe.state.data.client_writes import read_back_result
from cluster.observe.state.incident_accounts import (
    IncidentAccount,
    incident_accounts,
    unresolved_incidents,
)
from cluster.observe.state.nodes.agreement import member_agreement
from cluster.observe.state.nodes.connection import is_disconnected
from cluster.observe.state.nodes.liveness import liveness
from cluster.observe.state.system import engine_info, has_suspect_state
from cluster.observe.view.screen_names import ScreenName
from cluster.observe.wording.comparison_wait import comparison_wait_suffix
from cluster.observe.wording.incident_summary import (
    missing_data_text,
    outage_and_recovery_us,
    recovery_duration,
    summary,
    time_since_failure,
    time_until_removal,
)
from cluster.observe.wording.older_failures import missing_history_texts
from cluster.observe.wording.stage_text import describe_stage_blocker
from cluster.util.glyphs import SETS
from cluster.util.grammar import capitalized, with_verb
from cluster.util.text_width import text_width
from cluster.values.members import MemberState
from tui.chrome.links import find_text_links
from tui.draw.frame import Frame, StyledText
from tui.draw.panel import (
    Box,
    TextVariants,
    dim_legend_entries,
    first_fitting,
    fit,
    paint_badge,
    paint_panel,
)
from tui.draw.wrapping import wrap
from tui.explain.active_faults import standing_departure
from tui.explain.forecast import EventForecast, upcoming_events
from tui.explain.lasting import is_between_waits, is_death_undecided, lasting_events
from tui.explain.stages import (
    concurrent_failures,
    current_stage_index,
    fault_label,
    latest_event_label,
    recent_incident,
    shrunken_ring_figure,
    suggest_remedy,
)
from tui.keymap import BY_ACTION, is_available, node_to_restart
from tui.panels.ownership.join_offer import join_result_offer
from tui.panels.spotlight import spotlight
from tui.panels.stages.measured import find_recovery
from tui.panels.stages.outcome import audit_after
from tui.panels.stages.sides import netsplit_summary_line
from tui.panels.stages.strip import has_captions, paint_strip
from tui.panels.stages.walk_panel import paint_walk_panel, walk_offer
from tui.scene import Scene

_StatusKind = Literal["intact", "inconclusive", "open", "failed"]
_Status = tuple[Sequence[str], _StatusKind]
_STATUS_ROLES: Final[dict[_StatusKind, str]] = {
    "intact": "good",
    "inconclusive": "muted",
    "open": "warn",
    "failed": "bad",
}
COUNTDOWN_COLUMNS: Final = 8
_STEP_ROWS_MAX: Final = 5


def recovery_panel_height(scene: Scene, width: int, usual_height: int) -> int:
    """Return the height of the panel, which grows if the next step needs more rows."""
    return max(usual_height, len(next_step_lines(scene, width - 4)) + 2)


def paint_recovery_panel(
    frame: Frame, scene: Scene, box: Box, *, step: list[str] | None = None, strip_rows: int = 2
) -> None:
    """Draw the stages of the current incident and the next event. The panel needs 4 or 5 rows."""
    if scene.walk is not None:
        paint_walk_panel(frame, scene, box, scene.walk)
    else:
        paint_incident_panel(
            frame,
            scene,
            box,
            recent_incident(scene),
            tab="recovery",
            step=step,
            strip_rows=strip_rows,
        )


def paint_guided_stages(frame: Frame, scene: Scene, box: Box) -> None:
    """Draw only the stages and their captions, which take the bottom border of a panel of three rows.
    The stages of an incident are never muted.
    """
    incident = recent_incident(scene)
    status, kind = _panel_status(scene, incident, None, has_step=False)
    if incident is not None and not incident.ended:
        status = [latest_event_label(scene, incident)]
    elif incident is not None and incident.returned and kind == "intact":
        status = [f"{SETS[scene.glyphs].yes} recovered"]  # The verdict has the figures.
    elif incident is not None and incident.returned and kind == "inconclusive":
        status = [latest_event_label(scene, incident)]
    elif incident is not None and incident.removed and kind == "inconclusive":
        status = [f"{incident.subject} removed"]
    border = "warn" if kind == "open" else "border"
    inner = paint_panel(
        frame,
        box,
        "Recovery",
        tab="recovery",
        status=status,
        status_role=_STATUS_ROLES[kind],
        border=border,
    )
    strip = inner._replace(height=max(2, inner.height))
    if has_captions(scene, incident):
        frame.text(strip.x, strip.y + 1, " " * strip.width)
    paint_strip(frame, scene, strip, incident, incident_stages(scene.view, scene.now, incident))
    if incident is None or "recovery" in scene.focus:
        spotlight(frame, scene, "recovery", box)


def paint_incident_panel(
    frame: Frame,
    scene: Scene,
    box: Box,
    incident: IncidentAccount | None,
    *,
    tab: ScreenName | None,
    drawn: int | None = None,
    step: list[str] | None = None,
    strip_rows: int = 2,
) -> None:
    """Draw the Recovery panel for a given incident. If the panel is more than five rows high, each
    extra row shows one more expected event. `drawn` is the index of the stage whose picture is shown.
    `step` has the lines that replace the diagnosed next step.
    """
    stages = incident_stages(scene.view, scene.now, incident)
    due = lasting_events(scene) if tab else upcoming_events(scene)
    has_guide = scene.narration is not None  # The guide strip has taken the row of the forecast.
    rows = box.height + has_guide
    strip_rows = strip_rows if rows >= 5 else 1 if rows >= 4 else 0
    if step is None:
        step = next_step_lines(scene, box.width - 4)
    removals = [each for each in due if tab and each.counts_down_to_removal]
    is_quiet = bool(tab) and not step and is_between_waits(scene, incident)
    if is_quiet and is_death_undecided(incident):
        removals = []  # The stages keep the countdown, because its sentence could change.
    if is_quiet:
        due = removals
    split = ""
    if (tab or drawn is not None) and not (step or has_guide or _has_countdown(scene)):
        split = netsplit_summary_line(scene, incident, box.width - 4)
    strip_rows = max(0, min(strip_rows, box.height - 2 - len(step)))
    forecast_rows = 0 if split or has_guide else max(1, box.height - 2 - strip_rows) - len(step)
    shown = _sort_countdowns_first(due)[: max(0, forecast_rows)]
    later = _sort_countdowns_first(due)[len(shown) :]
    in_border = [each for each in removals[:1] if each not in shown]
    if has_guide:
        in_border += [each for each in later if each.left >= 0]
    legends = _leading_legends(scene, in_border, box.width)
    if not (in_border or is_quiet):
        legends += walk_offer(scene, incident if tab else None)
        hidden = [] if has_guide else later[:1] if tab else later
        legends += dim_legend_entries(_border_note(scene, hidden, step, box.width - 6))
        legends += join_result_offer(scene, frame.width, frame.height) if tab else []
    recovery = find_recovery(scene, incident, recent_only=True)
    running = [s for s in recovery.stages if s.state == "running"] if recovery is not None else []
    recovering = recovery.subject if recovery is not None and running else None
    status, kind = _panel_status(scene, incident, recovering, has_step=bool(step))
    inner = paint_panel(
        frame,
        box,
        "Recovery",
        tab=tab,
        status=status,
        status_role=_STATUS_ROLES[kind],
        legend=legends,
        border="warn" if kind == "open" else "border",
    )
    if inner.width and inner.height:
        strip, rest = inner.split_top(strip_rows)
        paint_strip(
            frame, scene, strip, incident, stages, drawn, announced=[*removals, *in_border[:1]]
        )
        if has_guide:
            frame.write_lines(rest.x, rest.y, step[: rest.height], "warn")
        elif split or (is_quiet and not due):
            frame.text(rest.x, rest.y, "" if is_quiet else split)
        elif running and running[0].detail and not due and not _diagnosed_step_texts(scene):
            frame.text(rest.x, rest.y, fit(running[0].detail, rest.width))
        else:
            paint_forecasts(frame, scene, rest, incident, stages, step=step, due=due)


def paint_forecasts(
    frame: Frame,
    scene: Scene,
    box: Box,
    incident: IncidentAccount | None,
    stages: list[IncidentStage],
    *,
    step: list[str] | None = None,
    due: list[EventForecast] | None = None,
) -> None:
    """Draw the operator's next step, and the expected events, one per row. If there are none, draw
    a suggestion instead.
    """
    step = (next_step_lines(scene, box.width) if step is None else step)[: box.height]
    for y, line in enumerate(step, start=box.y):
        frame.text(box.x, y, line, "warn")
    _, box = box.split_top(len(step))
    due = _sort_countdowns_first(upcoming_events(scene) if due is None else due)
    for row, each in enumerate(due[: box.height]):
        _paint_forecast(frame, scene, Box(box.x, box.y + row, box.width, 1), each, is_first=not row)
    if not due and not step:
        _paint_next_step_advice(frame, scene, box, incident, stages)


def next_step_lines(scene: Scene, width: int) -> list[str]:
    """Return the next step in as few rows as possible. Only the step of a diagnosis takes
    precedence over a countdown.
    """
    texts = _diagnosed_step_texts(scene)
    if not texts and not _has_countdown(scene):
        texts = required_action_texts(scene.view, scene.now)
    if not texts or scene.walk is not None:
        return []
    wrapped = (wrap(text, max(1, width), break_on_hyphens=False) for text in texts)
    # A name or a command is never cut.
    whole = [lines for lines in wrapped if " ".join(lines) in texts]
    if whole and len(lines := min(whole, key=len)) <= _STEP_ROWS_MAX:
        return lines
    references = "Action needed: see Diagnosis on the Overview.", "Action needed."
    return [first_fitting(references, width)]


def _diagnosed_step_texts(scene: Scene) -> list[str]:
    if scene.can_inject_faults and engine_info(scene.view) is None:
        return []  # The demo suggests a keyboard shortcut instead.
    return diagnosed_step_texts(scene.view, scene.now)


def _has_countdown(scene: Scene) -> bool:
    """Return whether a timer will change the cluster, even if a demo is holding that timer."""
    return any(each.left >= 0 or each.is_held for each in upcoming_events(scene))


def _sort_countdowns_first(forecasts: list[EventForecast]) -> list[EventForecast]:
    return sorted(forecasts, key=lambda each: each.left < 0)


def _leading_legends(scene: Scene, countdowns: list[EventForecast], width: int) -> list[StyledText]:
    """Return the start of the bottom border: a hold, and the first countdown."""
    holds = check_holds(assess(scene.view, scene.now))  # A narrow verdict omits this notice.
    legends: list[StyledText] = [[(f"{hold.short}.", "notice")] for hold in holds]
    countdown = _countdown_texts(countdowns[0]) if countdowns else ()
    return [*legends, *dim_legend_entries(first_fitting(countdown, width - 6))]


def _border_note(scene: Scene, hidden: list[EventForecast], step: list[str], width: int) -> str:
    """Return the forecasts that have no row, or else a note on the operator's step."""
    forecasts = _summarize_hidden_forecasts(hidden, width)
    if forecasts or not step:
        return forecasts
    outlook = outlook_text(scene.view)
    notes = [] if outlook in " ".join(step) else [outlook]
    return first_fitting([*notes, *missing_history_texts(scene.view, scene.now)], width)


def _summarize_hidden_forecasts(forecasts: list[EventForecast], width: int) -> str:
    """Summarize, for the bottom border, the forecasts that don't fit in the panel."""
    if not forecasts:
        return ""
    more = f" (+{len(forecasts) - 1} more)" if len(forecasts) > 1 else ""
    texts = [text + more for text in _countdown_texts(forecasts[0])]
    return first_fitting([*texts, more.strip(" ()")], width)


def _countdown_texts(forecast: EventForecast) -> tuple[str, ...]:
    descriptions = list(forecast.descriptions)
    if forecast.stage == "rebuilt":  # Long names must not hide the deadline.
        descriptions += [
            f"{with_verb(forecast.nodes, 'leaves', 'leave')} the ring",
            "the ring changes",
        ]
    return tuple(f"{capitalized(forecast.when)}: {text}" for text in descriptions)


def _panel_status(
    scene: Scene, incident: IncidentAccount | None, recovering: str | None, *, has_step: bool
) -> _Status:
    """Return the status in the top border. `recovering` is the subject of an external system's
    running recovery.
    """
    status, kind = _panel_status_label(scene, incident)
    if kind in ("intact", "inconclusive") and (unstable := _instability_text(scene, incident)):
        status, kind = [unstable, "unstable"], "open"
    if recovering is not None and kind != "open":
        status, kind = [f"{recovering} is recovering", "recovering"], "open"
    if incident is None and recovering is None and (upcoming_events(scene) or has_step):
        status = []
    if kind in ("intact", "inconclusive") and (figure := shrunken_ring_figure(scene)):
        shortage = f"{figure} replicas"
        status, kind = [*(f"{text} · {shortage}" for text in status), shortage], "open"
    if kind == "intact" and (read_back := read_back_result(scene.view)):
        if read_back.state == "failed":
            status, kind = ["the nodes recovered, but the data did not", "audit failed"], "failed"
        elif read_back.state == "unverified":
            status, kind = ["the data is unverified", "unverified"], "inconclusive"
    return status, kind


def _panel_status_label(scene: Scene, incident: IncidentAccount | None) -> _Status:
    """Return the status text for the panel's border in several lengths, and its kind."""
    if incident is None and _undetected_failure_text(scene):
        return ["not detected yet"], "open"
    assessment = assess(scene.view, scene.now)
    is_intact = assessment.is_external or not (assessment.unreadable or assessment.has_lost_data)
    if incident is not None and incident.missing_partitions:
        is_intact = False
    if assess_health(scene.view, scene.now).effect.is_impaired or assessment.has_too_few_owners:
        is_intact = False
    if incident is None and missing_history_texts(scene.view, scene.now):
        is_intact = False
    if unresolved_incidents(scene.view, scene.now) or is_disconnected(scene.view, scene.now):
        is_intact = False
    mark = f"{SETS[scene.glyphs].yes} " if is_intact else ""
    kind: _StatusKind = "intact" if is_intact else "inconclusive"
    if incident is None:
        return [f"{mark}idle"], kind
    others = concurrent_failures(scene, incident)
    label = fault_label(scene, incident, others, is_dated=not incident.ended)
    if incident.ended and (missing := missing_data_text(incident, is_total=bool(others))):
        return [f"{label} · {missing}", missing], "failed"
    if incident.ended:
        texts = _outcome_text_variants(scene, incident, mark)
        if audit := audit_after(scene, incident):
            if audit.mark != "yes":
                return [f"{label} · {audit.brief}", audit.brief], "failed"
            texts = [*(f"{text} · {audit.brief}" for text in texts), *texts]
        return texts, kind if incident.returned else "inconclusive"
    return _dated_labels(scene, incident, label, other_count=len(others)), "open"


def _dated_labels(
    scene: Scene, incident: IncidentAccount, label: str, *, other_count: int
) -> list[str]:
    """Return an open incident's label with its age, in several lengths."""
    age = f"{time_since_failure(incident, scene.now)} ago"
    if not other_count:
        return [f"{label} {age}", age]
    texts = [f"{label}, the last {age}", label, age]
    if other_count >= SHORT_NAMES_MAX:  # The label only counts the nodes.
        return [f"{label}, the last ({incident.subject}) {age}", *texts]
    return texts


def _instability_text(scene: Scene, incident: IncidentAccount | None) -> str:
    """Name what is unstable, unless the panel shows the stages of another node."""
    for finding in check_stability(assess(scene.view, scene.now)):
        if incident is None or set(incident.subjects).issubset(finding.nodes):
            return finding.impact
    return ""


def _undetected_failure_text(scene: Scene) -> str:
    """Describe a failed node that its peers still consider alive, or return an empty string."""
    name = node_to_restart(scene.view, None)
    if (
        name is None
        or member_agreement(scene.view, scene.now).majority_state(name) is not MemberState.ALIVE
    ):
        return ""
    failure = "was killed" if scene.can_inject_faults else "has stopped"
    if liveness(scene.view, name, scene.now) != "stopped":
        failure = "refuses connections"
    return f"{name} {failure}, and no node has noticed yet."


def _overlaps_another(scene: Scene, incident: IncidentAccount) -> bool:
    return any(
        each.subjects != incident.subjects
        and each.began <= incident.ended
        and each.ended >= incident.began
        for each in incident_accounts(scene.view, scene.now)
    )


def _outcome_text_variants(scene: Scene, incident: IncidentAccount, mark: str) -> list[str]:
    took = time_since_failure(incident, incident.ended)
    if incident.false_alarm:
        result = f"{mark}responded again after {took}"
    elif incident.interrupted:
        result = f"failed again after {took}"
    elif incident.is_network_wide:
        result = f"{mark}{summary(incident, incident.ended)}"
    elif incident.returned:
        outage, recovery = outage_and_recovery_us([incident])
        result = f"{mark}returned after {time_since_failure(incident, incident.began + outage)}"
        if recovery and mark:
            later = recovery_duration(incident, suffix="later")
            both, brief = f"{result}, recovered {later}", f"{mark}back, recovered {later}"
            label = fault_label(scene, incident)
            # The verdict can describe the other incident, so the subject matters more than a time.
            named = [f"{label} · {result}"] if _overlaps_another(scene, incident) else []
            return [f"{label} · {both}", *named, both, brief, f"{mark}recovered"]
    elif incident.removed:
        result = f"removed after {time_until_removal(incident)}"
    else:
        result = f"ended after {took}"
    return [f"{fault_label(scene, incident)} · {result}", result]


def _paint_forecast(
    frame: Frame, scene: Scene, box: Box, forecast: EventForecast, *, is_first: bool = False
) -> None:
    """Draw a forecast in one row: its time, its countdown bar if that fits, and the event."""
    glyphs, timed = SETS[scene.glyphs], forecast.left >= 0
    when = capitalized(forecast.when)
    is_target = forecast.user and forecast.user == node_to_restart(scene.view, scene.selected)
    can_start = is_target and scene.takes_keys and is_available(BY_ACTION["start"], scene)
    key = f" Press s to start {forecast.user}." if can_start else ""
    texts = [f"{text}.{hint}" for hint in (key, "") for text in forecast.descriptions]
    if forecast.stage == "rebuilt" and forecast.nodes:
        texts.append(f"{with_verb(forecast.nodes, 'leaves', 'leave')} the ring.")
    label = f"Next, {forecast.when}" if is_first and timed else when
    has_bar = timed and bool(first_fitting(texts, box.width - len(label) - COUNTDOWN_COLUMNS - 2))
    label = label if has_bar else f"{when}:"
    x = frame.text(box.x, box.y, fit(label, box.width), "title", bold=True) + 1
    if has_bar:
        full = round(forecast.left * COUNTDOWN_COLUMNS)
        x = frame.text(x, box.y, glyphs.bar * full, "warn")
        x = frame.text(x, box.y, glyphs.ghost * (COUNTDOWN_COLUMNS - full), "border") + 1
    if x >= box.right:
        return
    text = first_fitting(texts, box.right - x) or fit(texts[-1], box.right - x)
    frame.text(x, box.y, text)
    for start, end, jump in find_text_links(text, scene.view, "recovery"):
        frame.add_hitbox(x + text_width(text[:start]), box.y, text_width(text[start:end]), 1, jump)


def _paint_next_step_advice(
    frame: Frame,
    scene: Scene,
    box: Box,
    incident: IncidentAccount | None,
    stages: list[IncidentStage],
) -> None:
    """Draw a line that tells the user what comes next. The line says what the cluster
    is waiting for, or suggests a keyboard shortcut. It is used when there are no forecasts.
    """
    action = suggest_remedy(scene, incident) if incident is not None else None
    if incident is not None and action is not None and action.key:
        offer = f"Press |{action.key}| to {action.command}."
        is_electing = any(stage.name == "promoted" and stage.open for stage in stages)
        variants = [f"A failover is running. {offer}", offer] if is_electing else [offer]
    elif scene.view.is_stopped:
        state = "No node is running."
        offers = _suggest_action_when_idle(scene)
        variants = [*(f"{state} {offer}" for offer in offers[-1:]), state]
    elif is_disconnected(scene.view, scene.now):
        variants = ["Without reports, failures and recoveries are unknown.", "No reports."]
    elif incident is not None and not incident.ended:
        stage = stages[current_stage_index(stages)]
        wait = describe_stage_blocker(stage, incident, has_suspicion=has_suspect_state(scene.view))
        how_long = comparison_wait_suffix(scene.view, scene.now, incident, stage)
        variants = [f"Waiting for {wait}{how_long}."] if wait else []
        variants.append(f"Recovery is in progress{how_long}.")
    elif incident is not None and scene.view.clients.awaits_audit and scene.view.clients.reads_back:
        variants = ["Waiting for the audit, which reads the writes back.", "Waiting for the audit."]
    elif older := missing_history_texts(scene.view, scene.now):
        variants = older
    else:
        # A disk that rejects writes or an expired certificate opens no incident. A join raises a
        # passing alarm, which is no failure.
        health = assess_health(scene.view, scene.now)
        has_fault = any(mark.kind == "fault" and mark.change != "join" for mark in scene.view.marks)
        joins = (mark.at for mark in scene.view.marks if mark.change == "join")
        is_joining = health.state == "STARTING" or scene.now - max(joins, default=0) < SECOND
        has_alarm = health.alarms and not is_joining
        # An inspected cluster can have failed before its history, or in a way that has no stages.
        has_failed = scene.view.incidents or has_fault or has_alarm or scene.trouble is not None
        state = "No recovery is running." if has_failed else "Nothing has failed."
        unresolved = unresolved_incidents(scene.view, scene.now)
        if unstable := _instability_text(scene, incident):
            state = f"{unstable}."
        elif incident is not None and unresolved and incident not in unresolved:
            state = "Another incident is still open."
        elif assess(scene.view, scene.now).has_too_few_owners:
            state = "Too few nodes remain to rebuild the missing replicas."
        elif (departure := standing_departure(scene.view)) is not None and not unresolved:
            state = f"The {departure.change} of {departure.node} needs no recovery."
        elif scene.view.incident_log.cluster.all_faults and not unresolved:
            state = "No node is suspected."
        state = _undetected_failure_text(scene) or state
        offers = _suggest_action_when_idle(scene)
        variants = [*(f"{state} {offer}" for offer in offers[:2]), *offers, state]
    _paint_text_with_shortcuts(frame, box, first_fitting(variants, box.width))


def _suggest_action_when_idle(scene: Scene) -> TextVariants:
    """Return alternative texts that suggest what to try while the cluster is idle. Keyboard
    shortcuts are enclosed in `|`.
    """
    if not scene.takes_keys:
        return []
    can_write = scene.can("write") and not scene.frozen and not scene.view.is_stopped
    if is_available(BY_ACTION["start"], scene):
        steps = [f"Press |s| to start {node_to_restart(scene.view, scene.selected)}"]
    elif is_available(BY_ACTION["kill"], scene) and scene.selected not in scene.view.nodes:
        steps = [
            "Press |k| to select a node and again to kill it",
            "Press |k| twice to kill a node",
        ]
        if scene.is_own_demo and not scene.view.incident_log.cluster.all_faults:
            steps = ["Press |k| to kill a node"]
    elif is_available(BY_ACTION["kill"], scene):
        kill = f"Press |k| to kill {scene.selected}"
        steps = [f"{kill} and watch these stages", kill]
    else:
        return ["Press |w| to write a key."] if can_write else []
    if scene.can("open tutorial") and not scene.view.incidents:
        return [f"{step}, or |t| for the tutorial." for step in steps]
    with_write = [f"{step}, or |w| to write a key." for step in steps] if can_write else []
    return [*with_write, *(f"{step}." for step in steps)]


def _paint_text_with_shortcuts(frame: Frame, box: Box, text: str) -> None:
    x = box.x
    for index, part in enumerate(text.split("|")):
        is_key = index % 2
        x = paint_badge(frame, x, box.y, part, "accent") if is_key else frame.text(x, box.y, part)
