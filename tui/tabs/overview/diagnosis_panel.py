"""The Diagnosis panel: the full text of each problem, with its cause and the next step.

On the Overview it takes the place of the Messages panel if the source traces no messages, or if an
inspected cluster has lost data. The remaining rows list groups, rings and each node's details.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final, NamedTuple

from msgspec.structs import replace

from cluster.observe.health.advice import advice_steps, operator_advice
from cluster.observe.health.findings import (
    assess_health,
    cluster_state,
    discard_findings,
    is_member_state,
)
from cluster.observe.health.statements import long_text
from cluster.observe.state.nodes.agreement import member_agreement
from cluster.observe.state.observed import (
    format_count,
    group_agreement_text,
    ring_name,
    ring_to_display,
    skipped_text,
)
from cluster.observe.state.system import engine_info, is_inspected
from cluster.observe.view.node_labels import abbreviate_name
from cluster.observe.wording.external_systems import repair_conditions_and_actions
from cluster.util.glyphs import SETS
from cluster.util.grammar import capitalized, counted
from cluster.util.text_width import text_width
from cluster.values.observer.findings import Finding
from tui.chrome.layout import body_box
from tui.chrome.links import link_for_finding
from tui.draw.frame import ColourRole, Frame, HitTarget, ScreenLink, StyledSpan, StyledText
from tui.draw.panel import Box, first_fitting, fit, paint_panel
from tui.draw.wrapping import wrap_step
from tui.explain.filtering import filtered_nodes
from tui.explain.forecast import upcoming_events
from tui.explain.ring_state import short_node_labels
from tui.panels.external.picture import (
    current_availability,
    is_diagram_worth_showing,
    ring_status_label,
)
from tui.panels.members.table import node_details
from tui.scene import Scene
from tui.sheets.sheet import paint_scrolling_popup, wrap_styled

_STEP_MARK: Final = ("  → ", "accent")
_OPENING: Final = re.compile(r"(?<=\w)\((?!\))")
"""The parenthesis that starts the arguments of a function call."""


class _DiagnosisRow(NamedTuple):
    text: StyledText
    target: HitTarget
    continues: bool = False
    """Whether the row continues the paragraph of the previous row."""


def needs_operator(scene: Scene) -> bool:
    """Return whether an operator who inspects the cluster has a next step to take."""
    if scene.walk is not None or scene.faults == "all":
        return False
    alarms = assess_health(scene.view, scene.now).alarms
    return any(alarm.next_step for alarm in alarms) or _has_inspected_alarm(scene)


def reports_loss(scene: Scene) -> bool:
    """Return whether an operator must read about lost data, which matters more than any picture."""
    if not needs_operator(scene):
        return False
    view, now = scene.view, scene.now
    return cluster_state(view, now) == "DATA LOSS" or bool(discard_findings(view, now))


def _has_inspected_alarm(scene: Scene) -> bool:
    """Return whether inspected masterless nodes have an alarm."""
    return is_inspected(scene.view) and bool(assess_health(scene.view, scene.now).alarms)


def _problems(scene: Scene) -> list[Finding]:
    """Return the alarms to list, starting with any discarded writes."""
    losses = discard_findings(scene.view, scene.now)
    problems = assess_health(scene.view, scene.now).problems
    return [*losses, *(each for each in problems if each not in losses)]


def _advice(scene: Scene) -> list[str]:
    return operator_advice(scene.view, scene.now) if is_inspected(scene.view) else []


def _advice_rows(advice: list[str], width: int) -> list[_DiagnosisRow]:
    target = ScreenLink("recovery")
    return [row for s in advice for row in _wrap_paragraph(_STEP_MARK, s, "accent", width, target)]


def paint_diagnosis_sheet(frame: Frame, scene: Scene) -> None:
    """Draw every problem, step, notice and forecast in full, over a screen."""
    width = max(10, frame.width - 4)
    view, problems = scene.view, _problems(scene)
    steps = advice_steps(view, scene.now) if is_inspected(view) else []
    advice = [action for step in steps if not step.repeats_notice for action in step.actions]
    rows = [*_problem_rows(scene, problems, width), *_advice_rows(advice, width)]
    for finding in assess_health(view, scene.now).findings:
        if finding.alarm or finding in view.adapter_findings:
            continue
        notice = finding
        if not finding.summary:  # The detail of such a notice continues its sentence.
            notice = replace(finding, impact=long_text(finding), cause="")
        rows += _finding_rows(scene, notice, width)
    lines = [row.text for row in rows] or wrap_styled("No problem was found.", width)
    if forecasts := upcoming_events(scene):
        lines.append([])
    for forecast in forecasts:
        lines += wrap_styled(f"{capitalized(forecast.text)}.", width, "muted")
    # A smaller sheet could cover the warning of a step on the screen, and leave the rest.
    lines += [[]] * (body_box(frame.width, frame.height).height - 2 - len(lines))
    paint_scrolling_popup(frame, scene, "Diagnosis", lines, width=width + 4)


def diagnosis_panel_height(scene: Scene, width: int) -> int:
    """Return the height that a panel of the given width needs to show every problem in full, and
    the groups and rings.
    """
    room = max(10, width - 4)
    rows = [
        *_problem_rows(scene, _problems(scene), room),
        *_advice_rows(_advice(scene), room),
        *_group_and_ring_rows(scene, room),
    ]
    return max(1, len(rows)) + 2


def _shorten_alarms_to_fit(
    scene: Scene, alarms: list[Finding], width: int, height: int
) -> list[Finding]:
    """Shorten the alarms so that as many as possible fit. The last alarms lose details first."""
    forms = list(alarms)

    for index in reversed(range(1, len(forms))):
        if sum(len([*_finding_rows(scene, form, width)]) for form in forms) > height:
            impact = forms[index].short or forms[index].impact
            step = forms[index].short_step or forms[index].first_step or forms[index].next_step
            forms[index] = replace(forms[index], impact=impact, cause="", next_step=step)
    return [_shorten_finding_to_fit(scene, forms[0], width, height), *forms[1:]]


def paint_diagnosis_panel(frame: Frame, scene: Scene, box: Box) -> None:
    alarms = _problems(scene)
    glyphs = SETS[scene.glyphs]
    needs_action = any(finding.next_step for finding in scene.view.adapter_findings)
    status, role = f"{glyphs.yes} no problems", "good"
    if alarms:
        status, role = f"{glyphs.no} {counted(len(alarms), 'problem')}", "bad"
    elif skipped := scene.view.observed.skipped_checks:
        status, role = f"{glyphs.silent} {counted(len(skipped), 'check')} skipped", "warn"
    elif needs_action or cluster_state(scene.view, scene.now) != "HEALTHY":
        status, role = "no alarms", "muted"
    width = max(10, box.width - 4)
    advice = _advice(scene)
    rows, steps = list(_problem_rows(scene, alarms, width)), _advice_rows(advice, width)
    hidden = len(rows) + len(steps) - (box.height - 2)
    if hidden > 0 and alarms:
        # The first step has priority over all but the first row of the problems.
        height = max(1, box.height - 2 - len(_advice_rows(advice[:1], width)))
        shortened = _shorten_alarms_to_fit(scene, alarms, width, height)
        rows = _fit_whole_paragraphs(list(_problem_rows(scene, shortened, width)), height)
    rows += steps
    hints = ("The status command prints the rest.", "more: status")
    if scene.takes_keys:
        hints = ("Press A for the rest.", "more: A")
    more = first_fitting(hints, box.width - 5)
    legend = [[(more, "faint")]] if hidden > 0 and more else []
    content = paint_panel(frame, box, "Diagnosis", status=[status], status_role=role, legend=legend)
    if content.width < 10:
        return
    rows = _fit_whole_paragraphs(rows, content.height)
    if engine_info(scene.view) is not None and hidden <= 0:
        rows += _group_and_ring_rows(scene, width)
        rows += (
            [_DiagnosisRow([], ScreenLink("overview"))]
            if 0 < len(rows) < content.height - 3
            else []
        )
        rows += _node_detail_rows(scene, content.width, content.height - len(rows))
    for y, row in enumerate(rows[: content.height], content.y):
        frame.write_spans(content.x, y, row.text)
        frame.add_hitbox(content.x, y, content.width, 1, row.target)


def _fit_whole_paragraphs(rows: list[_DiagnosisRow], height: int) -> list[_DiagnosisRow]:
    """Return the rows of the leading paragraphs that fit completely in `height` rows.

    If even the first paragraph doesn't fit, it is truncated.
    """
    end = height
    while 0 < end < len(rows) and rows[end].continues:
        end -= 1
    return rows[: end or height]


def _add_wrap_points(text: str, width: int) -> str:
    """Insert a space after the opening parentheses of any function call that is wider than `width`.

    The spaces allow the call to wrap, and they don't change its meaning.
    """
    words = text.split(" ")
    return " ".join(_OPENING.sub("( ", w) if text_width(w) > width else w for w in words)


def _wrap_paragraph(
    prefix: StyledSpan, text: str, role: ColourRole, width: int, target: HitTarget
) -> Iterator[_DiagnosisRow]:
    """Wrap a text, with `prefix` before its first line and the other lines indented."""
    indent = len(prefix[0])
    room = max(1, width - indent)
    for number, line in enumerate(wrap_step(_add_wrap_points(text, room), room)):
        parts = [(" " * indent, "") if number else prefix, (line.replace("( ", "("), role)]
        yield _DiagnosisRow(parts, target, number > 0)


def _finding_rows(scene: Scene, finding: Finding, width: int) -> Iterator[_DiagnosisRow]:
    glyphs, target = SETS[scene.glyphs], link_for_finding(finding, scene.view)
    mark = (f"{glyphs.no} ", "bad") if finding.alarm else (f"{glyphs.here} ", "muted")
    text = f"{finding.impact}: {finding.cause}." if finding.cause else f"{finding.impact}."
    if not text.startswith(tuple(scene.view.nodes)):
        text = capitalized(text)
    yield from _wrap_paragraph(mark, text, "", width, target)
    # A shorter step is better than an option that is broken across lines.
    steps = filter(None, (finding.next_step, finding.first_step, finding.short_step))
    whole = (
        s for s in steps if max(map(len, _add_wrap_points(s, width - 4).split(" "))) <= width - 4
    )
    yield from _wrap_paragraph(_STEP_MARK, next(whole, finding.next_step), "accent", width, target)


def _shorten_finding_to_fit(scene: Scene, finding: Finding, width: int, height: int) -> Finding:
    """Return a problem report that is shortened to fit the given size.

    The cause is shortened first, and then the suggested next step. A command is never cut off.
    """
    causes = finding.cause, finding.short_cause or finding.cause, ""
    full = finding.next_step
    steps = full, finding.first_step or full, finding.short_step or full
    forms = [replace(finding, cause=cause, next_step=step) for step in steps for cause in causes]
    forms.append(replace(forms[-1], impact=finding.short or finding.impact))
    fitting = (form for form in forms if len([*_finding_rows(scene, form, width)]) <= height)
    return next(fitting, forms[-1])


def _problem_rows(scene: Scene, alarms: list[Finding], width: int) -> Iterator[_DiagnosisRow]:
    view = scene.view
    for finding in (*alarms, *(notice for notice in view.adapter_findings if not notice.alarm)):
        yield from _finding_rows(scene, finding, width)
    for check in view.observed.skipped_checks:
        mark = (f"{SETS[scene.glyphs].silent} ", "warn")
        yield from _wrap_paragraph(
            mark, f"{skipped_text(check)}.", "", width, ScreenLink("overview")
        )
    shown = {finding.detail for finding in alarms}
    for when, step in repair_conditions_and_actions(
        view, is_split=bool(member_agreement(view, scene.now).sides)
    ):
        if step not in shown:
            yield from _wrap_paragraph(
                _STEP_MARK, f"{when}: {step}", "accent", width, ScreenLink("members")
            )


def _group_and_ring_rows(scene: Scene, width: int) -> Iterator[_DiagnosisRow]:
    """Yield a row for each kind of group, such as Horde's registries, and one for the shown ring."""
    glyphs, groups = SETS[scene.glyphs], scene.view.observed.groups

    def row(subjects: list[str], state: str, role: ColourRole, target: ScreenLink) -> _DiagnosisRow:
        subject = first_fitting(subjects, width - len(state) - 2) or subjects[-1]
        return _DiagnosisRow([(fit(subject, width), ""), (first_fitting([f"  {state}"], width - len(subject)), role)], target)  # fmt: skip

    for kind in dict.fromkeys(group.kind for group in groups):
        same = [group for group in groups if group.kind == kind]
        worst = max(same, key=lambda group: len(group.opinions))
        mark, role = (glyphs.yes, "good") if len(worst.opinions) == 1 else (glyphs.differs, "warn")
        more = f" +{len(same) - 1}" * (len(same) > 1)
        state = f"{mark} {group_agreement_text(worst)}"
        yield row([f"{kind} {worst.name}{more}", kind], state, role, ScreenLink("members"))
    ring = ring_to_display(scene.view, scene.now, scene.selection.ring)
    if ring is not None and not is_diagram_worth_showing(scene):
        layout, terms = ring.layout, ring.layout.terms
        name = f"{capitalized(terms.ring)} {ring_name(scene.view, ring, scene.selection.ring)}"
        shape = f"{format_count(len(layout.ends), terms.range)} × {format_count(layout.replicas, terms.replica)}"
        states, role = ring_status_label(scene, ring, current_availability(scene, layout))
        yield row([f"{name}, {shape}", name], states[0], role, ScreenLink("ring"))


def _node_detail_rows(scene: Scene, width: int, height: int) -> Iterator[_DiagnosisRow]:
    """Yield rows with the details that nodes report, starting with the selected node.

    The available rows are shared among the nodes, and a detail is never truncated. The details are
    omitted while a member is down, because those of the other nodes don't explain its failure.
    """
    if any(map(is_member_state, assess_health(scene.view, scene.now).problems)):
        return
    nodes = sorted(filtered_nodes(scene), key=lambda node: node.name != scene.selected)[
        : max(0, height)
    ]
    labels = short_node_labels(scene)
    for node in nodes:
        lead = f"{abbreviate_name(labels[node.name], width // 2)}  "
        lines, room = [""], width - text_width(lead)
        for detail in node_details(scene, node):
            longer = f"{lines[-1]}, {detail}" if lines[-1] else detail
            if text_width(longer) <= room:
                lines[-1] = longer
            elif text_width(detail) <= room and len(lines) < height // len(nodes):
                lines.append(detail)
        for number, line in enumerate(filter(None, lines)):
            yield _DiagnosisRow(
                [(" " * text_width(lead) if number else lead, "title"), (line, "muted")], node.name
            )
