"""The second row of every screen: the state chip and the verdict, on a bar tinted by the state.

The bar continues in further rows if the leading alarm and its cause don't fit in one.
"""

from __future__ import annotations

import re
from functools import partial
from itertools import product
from typing import Final

from cluster.observe.health.findings import HealthReport, assess_health, cluster_state
from cluster.observe.health.rule import ClusterState
from cluster.observe.health.verdict import brief_verdict, shortest_texts_with_cause
from cluster.observe.view.screen_names import ScreenName
from cluster.observe.view.status_line import StatusLine
from cluster.util.glyphs import SETS, Glyphs
from cluster.util.text_width import text_width
from tui.chrome.links import status_line_links
from tui.draw.frame import ColourRole, Frame
from tui.draw.panel import first_fitting, paint_badge
from tui.draw.wrapping import wrap
from tui.explain.expected import expected_findings
from tui.explain.lasting import has_begun_rebalancing
from tui.scene import Scene, shows_large_picture

ROW: Final = 1
_PAST: Final = "PAST"
_WORD_MIN_WIDTH: Final = 60
"""Terminal width from which the chip names the state. A narrower chip has only the symbol."""
_HEIGHT_PER_ROW: Final = 8
"""Terminal height that each row of the bar requires, so that the panels keep their room."""
_WRAP_COLUMNS: Final = 10
"""Columns that a line break usually leaves empty."""
_CLIENT_FIGURES: Final = frozenset({"node-recovered"})
"""The rules whose notices count the writes of all clients even in a verdict without details."""
_FIRST_SENTENCE: Final = re.compile(r".*?[.:;](?= )")


def _symbol_with_badge_and_bar_colours(
    state: ClusterState, glyphs: Glyphs
) -> tuple[str, ColourRole, ColourRole]:
    """Return how the status bar shows a cluster state such as HEALTHY. The result is a symbol, the
    colour role of the badge and the colour role of the bar.
    """
    match state:
        case "HEALTHY":
            return glyphs.yes, "good", "good.bg"
        case "STARTING" | "RECOVERING":
            return glyphs.joining, "joining", "bar.bg"
        case "NOTICE":
            return "!", "warn", "bar.bg"
        case "DEGRADED" | "NO QUORUM":
            return glyphs.suspect, "warn", "warn.bg"
        case "NO DATA" | "UNVERIFIED":
            return glyphs.silent, "warn", "warn.bg"
        case _:
            return glyphs.dead, "bad", "bad.bg"


def bar_height(scene: Scene, width: int, height: int) -> int:
    """Return the number of rows that show the leading alarm with its cause, or 1 if there is no
    room for them.
    """
    if width < _WORD_MIN_WIDTH:
        return 1
    width -= len(f" X {cluster_state(scene.view, scene.now)} ") + 2
    if scene.walk is not None:
        width -= len(f" {_PAST} ")
    return max(1, len(_wrap(_required_text(scene, width, height // _HEIGHT_PER_ROW), width)))


def _required_text(scene: Scene, width: int, rows: int) -> str:
    texts = shortest_texts_with_cause(scene.view, scene.now)
    return next((text for text in texts if len(_wrap(text, width)) <= rows), "")


def extend_bar(frame: Frame, scene: Scene, screen: ScreenName, rows: int) -> None:
    """Give the bar of a finished screen this many rows, and draw the verdict again."""
    frame.hits = [hit for hit in frame.hits if hit.y != ROW]
    for _ in range(rows - 1):
        frame.insert_row(ROW + 1)
    paint_health_summary(frame, scene, screen, None, "", rows=rows)


def paint_health_summary(
    frame: Frame,
    scene: Scene,
    screen: ScreenName,
    line: StatusLine | None,
    detail: str,
    *,
    rows: int = 1,
) -> None:
    """Draw the status row. `line` replaces the cluster's health summary, and `detail` is shown if
    there is room.
    """
    omitted = expected_findings(scene, screen)
    state = assess_health(scene.view, scene.now, omitted).state
    symbol, role, bar = _symbol_with_badge_and_bar_colours(state, SETS[scene.glyphs])
    for y in range(ROW, ROW + rows):
        frame.text(0, y, " " * frame.width, bg=bar)
    label = f"{symbol} {state}" if frame.width >= _WORD_MIN_WIDTH else symbol
    x = paint_badge(frame, 0, ROW, _PAST, "title") if scene.walk is not None else 0
    if scene.narration is not None and scene.narration.steps_back:
        x = paint_badge(frame, 0, ROW, "EARLIER", "title")
    x = paint_badge(frame, x, ROW, label, role) + 1
    width = max(1, frame.width - x - 1)
    line = line or _verdict_in_rows(scene, screen, width, rows, omitted)
    text = line.text_for_width(width * rows)
    first = _FIRST_SENTENCE.match(text)
    bold = first.end() if first else len(text)
    links = status_line_links(line, width * rows, scene.view, screen)
    begin, end = 0, x
    for y, row in enumerate(_wrap(text, width) if rows > 1 else [text], start=ROW):
        begin = text.find(row, begin)
        title = text[begin:bold][: len(row)]
        end = frame.text(x, y, title, "title", bg=bar, bold=True)
        end = frame.text(end, y, row[len(title) :], bg=bar)
        for start, stop, jump in links:
            if begin <= start < begin + len(row):
                left = x + text_width(text[begin:start])
                frame.add_hitbox(left, y, text_width(text[start:stop]), 1, jump)
        begin += len(row)
    if detail and end + text_width(detail) + 4 <= frame.width:
        frame.text_right(frame.width - 1, ROW, detail, "muted", bg=bar)


def _verdict_in_rows(
    scene: Scene, screen: ScreenName, width: int, rows: int, omitted: frozenset[str]
) -> StatusLine:
    if has_begun_rebalancing(scene):
        return StatusLine("Rebalancing.", "plain")
    is_guided = scene.omits.verdict_details and not (scene.narration and scene.narration.is_alarmed)
    # In the large picture, the figures of other clients would distract from the followed key.
    is_large = shows_large_picture(scene, screen)
    is_brief = is_guided or is_large
    verdict_within = partial(
        brief_verdict,
        scene.view,
        scene.now,
        # The demo's workload opens rooms that the user hasn't asked for.
        show_rooms=screen != "overview" or bool(scene.selection.room) or scene.view.load is None,
        show_rates=not is_brief,
        show_details=rows == 1 and not is_brief,
        omitted=omitted | _CLIENT_FIGURES if is_large else omitted,
        quorums=scene.quorums,
    )
    if rows == 1 and is_guided and scene.narration is not None:
        report = assess_health(scene.view, scene.now, omitted)
        return _with_proof(verdict_within(width), report, scene.narration.proof, width)
    if rows == 1:
        return verdict_within(width)
    least = text_width(_required_text(scene, width, rows))
    line = verdict_within(max(least, rows * width - (rows - 1) * _WRAP_COLUMNS))
    return line if len(_wrap(line.text, width)) <= rows else verdict_within(least)


def _with_proof(
    line: StatusLine, report: HealthReport, proof: tuple[str, ...], width: int
) -> StatusLine:
    """Add the longest measurement that fits. It replaces the findings about a healthy cluster.
    Otherwise, it can displace all findings but the first, unless requests are impaired.
    """
    if report.state == "HEALTHY" and report.tone == "good":
        return StatusLine(text, line.tone) if (text := first_fitting(proof, width)) else line
    ends = [len(line.text)]
    if not report.effect.is_impaired:
        ends += [span.end for span in line.spans[:1]]
    for text, end in product(proof, ends):
        if text_width(f"{line.text[:end]} {text}") <= width:
            spans = tuple(span for span in line.spans if span.end <= end)
            return StatusLine(f"{line.text[:end]} {text}", line.tone, spans=spans)
    return line


def _wrap(text: str, width: int) -> list[str]:
    return wrap(text, width, break_on_hyphens=False)
