"""The Keys tab: what each node stores for one key, that key's history, and a list of other keys.

`value_panel` draws the copies, and `key_list` draws the busiest keys. The History panel adds what the
trace still holds about the key. During and after a conflict, `fork_panel` takes the place of both lists.
On request, `stored_list` draws the stored keys above the busiest keys.
"""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from cluster.observe.details.key_detail import key_history
from cluster.observe.state.masters import architecture_of
from cluster.observe.state.system import engine_info
from cluster.observe.view.followed_key import FollowedKey
from cluster.observe.view.key_inspection import KeyInspection, KeyReadResult
from cluster.observe.view.key_operation import KeyOperation
from cluster.observe.wording.key_operations import describe_operation
from cluster.observe.wording.quorums import quorum_rule
from cluster.util.grammar import join_spaced
from cluster.util.printable import truncate_label
from tui.chrome.layout import body_box
from tui.chrome.painter import paint_chrome
from tui.draw.frame import ColourRole, Frame
from tui.draw.panel import Box, RemainingBox, paint_panel, paste_with_click_targets
from tui.draw.wrapping import wrap
from tui.explain.followed import highlighted_key
from tui.explain.fork_picture import ForkPicture, fork_picture
from tui.explain.ring_state import ring_state
from tui.explain.time_of_day import format_clock
from tui.panels.parts import TONE_ROLE
from tui.panels.spotlight import spotlight
from tui.scene import Scene
from tui.tabs.keys.external import paint_keys_screen
from tui.tabs.keys.fork_panel import lay_out_fork, paint_fork_panel
from tui.tabs.keys.key_list import paint_key_list
from tui.tabs.keys.stored_list import paint_stored_keys
from tui.tabs.keys.value_panel import render_value_panel

_FORK_BESIDE_FROM: Final = 136
"""Width from which a low window has the fork beside the cards."""
_TWO_LISTS_HEIGHT_MIN: Final = 12
_ERROR_HEIGHT: Final = 4
_OUTCOME_ROLES: Final = {"ok": "good", "failed": "bad", "unknown": "warn"}


def paint(scene: Scene, width: int, height: int) -> Frame:
    frame = Frame(width, height)
    paint_chrome(frame, scene, "key")
    if engine_info(scene.view) is not None and ring_state(scene).table is None:
        selection = replace(scene.selection, partition=None)
        paint_keys_screen(frame, replace(scene, selection=selection), body_box(width, height))
        return frame
    seen = scene.inspection
    if not seen.key:
        seen = replace(seen, key=highlighted_key(scene))
    body = body_box(width, height)
    if seen.stored is not None:
        if body.height < _TWO_LISTS_HEIGHT_MIN:
            paint_stored_keys(frame, scene, body, seen.stored)
            return frame
        rows = _ERROR_HEIGHT if seen.stored.error else body.height - max(4, body.height // 4)
        stored_box, busiest_box = body.split_top(rows)
        paint_stored_keys(frame, scene, stored_box, seen.stored)
        paint_key_list(frame, scene, busiest_box, seen)
        return frame
    fork = fork_picture(scene.view, seen, scene.now, is_brief=scene.step_picture.explains_siblings)
    if fork is not None and _try_paint_fork(frame, scene, body, seen, fork):
        return frame
    comparison = fork.comparison[0] if fork is not None and fork.resolved_at is None else ""
    values = render_value_panel(scene, body, seen, has_vectors=True, comparison=comparison)
    paste_with_click_targets(frame, values, body.x, body.y)
    _, body = body.split_top(values.height)
    body = paint_key_list(frame, scene, body, seen)
    body = _paint_last_operation(frame, scene, body, seen.key)
    body = _paint_quorums(frame, scene, body)
    if seen.readings and body.height >= len(seen.readings) + 5:
        body, bottom = body.split_bottom(len(seen.readings) + 2)
        _paint_reads(frame, bottom, seen.readings)
    _paint_history(frame, scene, body, seen)
    return frame


def _try_paint_fork(
    frame: Frame, scene: Scene, area: Box, inspection: KeyInspection, fork: ForkPicture
) -> bool:
    """Draw the cards and the fork, and return True. Draw nothing if the fork doesn't fit."""
    values = render_value_panel(scene, area, inspection, has_vectors=False)
    _, rest = area.split_top(values.height)
    layout = lay_out_fork(fork, rest)
    if layout is None and area.width >= _FORK_BESIDE_FROM:
        cards, rest = area.split_left(area.width * 2 // 5)
        values = render_value_panel(scene, cards, inspection, has_vectors=False)
        layout = lay_out_fork(fork, rest)
    if layout is None:
        return False
    frame.pictures.add("fork")
    paste_with_click_targets(frame, values, area.x, area.y)
    if scene.step_picture.explains_siblings:
        paint_fork_panel(frame, scene, rest, layout)
        spotlight(frame, scene, "siblings", rest)
        return True
    spare, _ = rest.split_bottom(layout.height)
    spare = _paint_last_operation(frame, scene, spare, inspection.key)
    spare = _paint_quorums(frame, scene, spare)
    paint_fork_panel(frame, scene, spare._replace(height=spare.height + layout.height), layout)
    return True


def _paint_line(
    frame: Frame, box: Box, row: int, text: str, role: ColourRole = "", column: int = 0
) -> None:
    """Write one line of a panel, shortened to the panel's width."""
    if row < box.height and box.width - column > 1:
        frame.text(box.x + column, box.y + row, truncate_label(text, box.width - column), role)


def _paint_last_operation(frame: Frame, scene: Scene, area: Box, key: str) -> RemainingBox:
    """Draw the result of the user's last operation, if that operation was on this key and no write has
    followed it. Return the part of the area that is still free.
    """
    operation = scene.own_requests.latest
    if operation is None or operation.key != key or operation.at > scene.now or area.height < 3:
        return area
    if _has_later_write(scene.view.followed, operation):
        return area
    lines = wrap(describe_operation(operation, 200), max(10, area.width - 4))[:3]
    box, rest = area.split_top(len(lines) + 2)
    inner = paint_panel(
        frame, box, "Your last operation", status=(format_clock(scene, operation.at, 0),)
    )
    role = "bad" if operation.missed else _OUTCOME_ROLES.get(operation.outcome, "")
    for row, line in enumerate(lines):
        _paint_line(frame, inner, row, line, role)
    return rest


def _has_later_write(followed: FollowedKey, operation: KeyOperation) -> bool:
    if followed.key != operation.key or operation.outcome == "pending":
        return False
    later = [write.node for write in followed.writes if write.began >= operation.at]
    own = [operation.node] if operation.is_write else []
    return bool(later) and later != own


def _paint_quorums(frame: Frame, scene: Scene, area: Box) -> RemainingBox:
    """Draw what the user's quorums guarantee, and return the part of the area that is still free."""
    if not scene.can("write") or (rule := quorum_rule(scene.view, scene.quorums)) is None:
        return area
    lines = wrap(rule.explanation, max(10, area.width - 4))
    is_chosen = bool(scene.quorums.r or scene.quorums.w)
    if area.height < len(lines) + (2 if is_chosen else 10):  # The defaults yield to other panels.
        return area
    box, rest = area.split_top(len(lines) + 2)
    example = "" if is_chosen else " r=1 w=1"
    status = (f":quorum{example} changes them",) if scene.takes_keys else ()
    inner = paint_panel(frame, box, "Your quorums", subtitle=rule.label, status=status)
    for row, line in enumerate(lines):
        _paint_line(frame, inner, row, line, "" if rule.quorums_overlap else "warn")
    return rest


def _paint_history(frame: Frame, scene: Scene, box: Box, inspection: KeyInspection) -> None:
    if box.height < 3 or engine_info(scene.view) is not None:
        return
    key = inspection.key
    view = scene.view
    has_master = architecture_of(view) != "masterless"
    events = (
        key_history(
            inspection.copies, view.trace, key, scene.now, view.followed, has_master=has_master
        )
        if key
        else []
    )
    hidden = max(0, len(events) - (box.height - 2))
    inner = paint_panel(
        frame,
        box,
        "History",
        subtitle="newest last",
        legend=[[("Only a sample of operations is traced.", "faint")]],
    )
    if not events:
        _paint_line(frame, inner, 0, "The recent trace has no operation on this key.", "muted")
        if scene.can("write") and scene.takes_keys:
            _paint_line(frame, inner, 1, "Press w to write a key of your own.", "muted")
    events = events[hidden:]
    for row, event in enumerate(events):
        _paint_line(frame, inner, row, format_clock(scene, event.at, 3), "faint")
        _paint_line(frame, inner, row, event.text, TONE_ROLE[event.tone], 14)


def _paint_reads(frame: Frame, box: Box, readings: tuple[KeyReadResult, ...]) -> None:
    subtitle = f"what a client gets now via {readings[0].through}"
    inner = paint_panel(frame, box, "Reads", subtitle=subtitle)
    for row, reading in enumerate(readings):
        _paint_line(frame, inner, row, f"R={reading.r}" if reading.r else "default quorum", "muted")
        role = "" if reading.status in (200, 404) else "warn"
        _paint_line(frame, inner, row, _describe_read(reading), role, 16)


def _describe_read(reading: KeyReadResult) -> str:
    if reading.has_equal_siblings:
        return f"siblings with equal values, from {join_spaced(reading.replicas)}"
    if result := {200: "one value", 300: "siblings", 404: "not found"}.get(reading.status):
        return f"{result}, from {join_spaced(reading.replicas)}"
    return f"HTTP {reading.status}: {reading.detail}" if reading.status else "no response"
