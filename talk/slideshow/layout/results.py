"""Layout of what a slide measures: its claims with their values, and the caption of its cues."""

from __future__ import annotations

from typing import Final

from cluster.util.text_width import pad_to_width, text_width
from talk.deck.model import DeckClaim, Predicate
from talk.pictures.bars import BEAM_ROLE, MODEL_ROLE, Bar
from talk.pictures.slide import shows_claim_values
from talk.slideshow.claims import (
    ClaimResult,
    format_measurement,
    format_short_value,
    status_style,
    status_symbol,
)
from talk.slideshow.evidence import REPORTS
from talk.slideshow.layout.lines import Line, Span, blank_lines, centred, indented, wrap
from talk.slideshow.layout.scene import SlideScene
from talk.slideshow.measures import MEASURES
from tui.draw.frame import CellStyle
from tui.draw.panel import first_fitting, fit

CLAIMS_MAX: Final = 8
CAPTION_MAX: Final = 2
"""Maximum number of lines in a caption."""
VALUE_WIDTH: Final = 24
"""Cells that are reserved for a measured value, so that a claim doesn't move when it arrives."""
VALUE_MIN: Final = 16
"""Minimum width of a measured value beside its claim, in cells."""
ROOMY_WIDTH: Final = 94
"""Width from which a blank row separates the claims from the caption."""
_URGENCY: Final = {"broken": 0, "unknown": 1, "pending": 2, "held": 3}


def claims_to_display(stage: SlideScene) -> list[ClaimResult]:
    """Return the claims to list on the slide.

    If a diagram already shows a claim, the claim is listed only
    if it failed or its outcome is unknown. No claims are listed while the slide shows
    code in place of the diagram.
    """
    if stage.live is None and stage.slide.alternates_code_and_diagram:
        return []
    return [
        result
        for result in stage.results
        if result.state in ("broken", "unknown") or not _is_shown_by_diagram(stage, result.claim)
    ]


def _is_shown_by_diagram(stage: SlideScene, claim: DeckClaim) -> bool:
    """An `until` claim describes what the audience is looking at, if there is a diagram."""
    if claim.when == "until" and stage.live is not None:
        return True
    return bool(claim.pair) or shows_claim_values(stage.live)


def _would_give_away_result(result: ClaimResult) -> bool:
    """Return whether a claim is about something that hasn't started to happen."""
    return result.state == "pending" and not result.deadline


def claim_bars(stage: SlideScene) -> tuple[Bar, ...]:
    """Return a bar for the measured value of each claim on the slide. In a bar chart, the colour
    shows whether BEAM nodes were measured. Beside another diagram, it shows the claim's state.
    """
    is_chart = stage.live is not None and stage.live.kind == "bars"
    results = [result for result in stage.results if result.claim.when != "until"]
    totals = {_total_text(result) for result in results}
    common_total = totals.pop() if len(totals) == 1 else ""
    return tuple(
        Bar(
            result.text,
            result.measured.value if result.measured and result.measured.total else None,
            result.unit or common_total,
            _source_role(predicate) if is_chart else status_style(result),
            result.measured.total if result.measured and common_total and not result.unit else 0,
        )
        for result in results
        if (predicate := result.claim.predicate) is not None
    )


def _source_role(predicate: Predicate) -> str:
    return BEAM_ROLE if predicate.beam else MODEL_ROLE


def _total_text(result: ClaimResult) -> str:
    """Return what a claim's value is a part of, such as "of 12 rooms", or an empty string."""
    measured, predicate = result.measured, result.claim.predicate
    if measured is None or predicate is None or measured.total <= 1:
        return ""
    if MEASURES[predicate.measure].noun:  # The total is only the size of the sample.
        return ""
    return f"of {measured.total:,} {measured.total_unit}"


def lay_out_claims(
    stage: SlideScene, width: int, *, limit: int = CLAIMS_MAX, stacked: bool = False
) -> list[Line]:
    """Lay out at most `limit` claims with their values. If there are more claims than that, failed
    claims take priority.

    The claims form a centred table. If `stacked` is set or the table doesn't fit, each value is
    placed below its claim instead.
    """
    claims = claims_to_display(stage)
    omitted = max(0, len(claims) - limit)
    if omitted:
        claims = sorted(claims, key=lambda result: _URGENCY[result.state])[:limit]
    text_column = max((text_width(result.text) for result in claims), default=0)
    is_table = not stacked and text_column + 4 + VALUE_MIN <= width
    value_max = width - 2 - (text_column + 2 if is_table else 0)
    values = [_format_value(result, stage.scene.now, value_max) for result in claims]
    value_column = max([VALUE_WIDTH, *map(text_width, values)])
    has_gap = bool(claims and stage.caption) and is_table and width >= ROOMY_WIDTH
    lines = blank_lines(1 if has_gap else 0)
    for result, value in zip(claims, values, strict=True):
        ink = CellStyle(status_style(result), bold=True)
        mark = Span(status_symbol(result, ascii_only=stage.scene.glyphs == "ascii") + " ", ink)
        if _would_give_away_result(result):
            lines += blank_lines(1 if is_table else 2)  # The diagram keeps its size.
        elif is_table:
            text = Span(pad_to_width(result.text, text_column + 2), CellStyle("title"))
            lines.append([mark, text, Span(value, ink)])
        else:
            lines.append([mark, Span(fit(result.text, width - 2), CellStyle("title"))])
            lines.append([Span("  " + value, ink)])
    if omitted:
        lines.append([Span(f"  and {omitted} more", CellStyle("muted"))])
    table_width = text_column + 4 + value_column if is_table else text_column + 2
    return lines if stacked else indented(lines, (width - max(table_width, value_column + 2)) // 2)


def _format_value(result: ClaimResult, now: int, width: int) -> str:
    """Return the most detailed form of a claim's measured value that fits in `width`."""
    full = format_measurement(result, now)
    short = format_short_value(result)
    if result.state == "pending":
        return first_fitting([full, short and f"{short} so far"], width) or fit("waiting", width)
    is_predicted = result.is_predicted_failure
    variants = [full, f"{short}, as predicted" if short and is_predicted else short, short]
    if short and _should_hide_details(result):
        variants = variants[1:]
    return first_fitting(variants, width) or fit(full, width)


def _should_hide_details(result: ClaimResult) -> bool:
    """Return whether the details of a passed claim would only distract the audience.

    Such details are the number of reports that were searched for an event, and the time that it
    took to measure a duration. The presenter view and the handout still show them.
    """
    if result.state != "held" or result.measured is None:
        return False
    is_timed_duration = result.unit in ("s", "ms") and result.claim.when == "within"
    return is_timed_duration or result.measured.total_unit == REPORTS


def lay_out_caption(
    stage: SlideScene, width: int, *, max_lines: int = CAPTION_MAX, centre: bool = True
) -> list[Line]:
    """Lay out the caption in quotation marks, in at most `max_lines` lines.

    If a scripted step is taking too long, a warning about that step replaces the caption.
    """
    if not stage.late and not stage.caption:
        return []
    text, role = (stage.late, "suspect") if stage.late else (f"“{stage.caption}”", "accent")
    lines = wrap([[(" ".join(text.split()), "")]], width - 1, CellStyle(role))
    if len(lines) > max_lines:
        lines = [*lines[: max_lines - 1], [*lines[max_lines - 1], Span("…", CellStyle(role))]]
    return centred(lines, width) if centre else lines
