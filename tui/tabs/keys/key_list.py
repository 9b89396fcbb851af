"""The last panel of the Keys tab: the followed key, and the keys with the most requests.

╭ Busiest keys estimated share of requests ──────────────────────────────────────╮
│ ◆ cart                                               4%  replicas n1 n2 n4     │
│   stock/tea                                         37%  replicas n5 n1 n3     │
│   session/eu-west-1/customer/0000000000… (prefix)   12%  several partitions    │
╰────────────────────────────────────────────────────────────────────────────────╯

An external system has no traces, so its list has only the keys that the user has looked up.
"""

from __future__ import annotations

from typing import Final

from cluster.observe.details.busiest_keys import rank_keys
from cluster.observe.details.key_detail import KEY_TARGET
from cluster.observe.state.system import engine_info
from cluster.observe.view.key_inspection import KeyInspection, KeyLabelKind, ListedKey
from cluster.util.grammar import counted, join_spaced
from cluster.util.printable import truncate_label
from cluster.util.text_width import text_width
from tui.draw.frame import Frame
from tui.draw.panel import Box, RemainingBox, first_fitting, fit, paint_panel
from tui.explain.ring_state import node_labels, shorten
from tui.scene import Scene

_REMARKS: Final[dict[KeyLabelKind, str]] = {
    "whole": "",
    "prefix": " (prefix)",
    "masked": " (binary key)",
}
_SHARE_WIDTH: Final = 6
_REPLICAS_WIDTH_MIN: Final = 35
_SHORT_NAME_WIDTH: Final = 7


def paint_key_list(
    frame: Frame, scene: Scene, area: Box, inspection: KeyInspection
) -> RemainingBox:
    """Paint the list at the bottom of the area, and return the rest of the area."""
    if area.height < 3:
        return area
    ranking = inspection.ranking or rank_keys(
        scene.view, scene.now, suggests=inspection.awaits_choice
    )
    known = {row.key for row in ranking.keys}
    others = dict.fromkeys((inspection.key, *inspection.offered))
    rows = [ListedKey(key) for key in others if key and key not in known]
    rows += ranking.keys

    is_external = engine_info(scene.view) is not None
    height = area.height
    if not inspection.awaits_choice and not is_external:
        height = min(len(rows) + 2, max(4, area.height // 3))
    rest, box = area.split_bottom(height)
    if is_external:
        inner = paint_panel(frame, box, "Keys", subtitle="looked up")
    elif ranking.is_suggestion:
        inner = paint_panel(frame, box, "Recent keys", subtitle="no key stands out")
    else:
        has_shares = any(row.share is not None for row in rows)
        subtitle = "estimated share of requests" if has_shares else "no key stands out"
        inner = paint_panel(frame, box, "Busiest keys", subtitle=subtitle)
    if rows:
        selected = inspection.typing or inspection.key
        if inspection.stored is not None and not inspection.stored.error:
            selected = ""  # The selection is among the stored keys.
        position = next((number for number, row in enumerate(rows) if row.key == selected), None)
        paint_key_rows(frame, scene, inner, rows, position)
    else:
        frame.text(inner.x, inner.y, fit(_empty_list_text(scene), inner.width), "muted")
    return rest


def _empty_list_text(scene: Scene) -> str:
    if engine_info(scene.view) is None:
        offers_list = (
            scene.can("list keys") and scene.takes_keys and scene.inspection.typing is None
        )
        advice = " Press l to list the stored keys." if offers_list else ""
        return f"No request was traced in the last seconds.{advice}"
    return "Press / to look up a key." if scene.takes_keys else "No key was looked up."


def paint_key_rows(
    frame: Frame,
    scene: Scene,
    box: Box,
    rows: list[ListedKey],
    selected: int | None,
    *,
    is_full_width: bool = False,
) -> None:
    """Paint as many rows as fit, including the row at the index `selected`."""
    first = max(0, (selected or 0) - box.height + 1)
    widest = max(text_width(row.label + _REMARKS[row.kind]) for row in rows) + 2
    key_width = min(widest, max(box.width // 2, box.width - _SHARE_WIDTH - _REPLICAS_WIDTH_MIN))
    if is_full_width:
        key_width = box.width
    for y, row in enumerate(rows[first : first + box.height], box.y):
        is_selected = first + y - box.y == selected
        remark = _REMARKS[row.kind]
        cut = shorten if row.kind == "whole" else truncate_label
        name = cut(row.label, max(2, key_width - 2 - len(remark)))
        text = f"{'◆' if is_selected else ' '} {name}"
        end = frame.text(box.x, y, text, "accent" if is_selected else "", bold=is_selected)
        frame.text(end, y, remark, "muted")
        if row.kind == "whole":
            frame.add_hitbox(box.x, y, end - box.x, 1, KEY_TARGET + row.key)
        if row.share is not None:
            x = box.x + key_width + _SHARE_WIDTH
            frame.text_right(x, y, f"{row.share:.0%}")
            replicas = first_fitting(_describe_replicas(scene, row), box.right - x - 2)
            frame.text(x + 2, y, replicas, "muted")


def _describe_replicas(scene: Scene, row: ListedKey) -> tuple[str, ...]:
    if not row.replicas:
        return ("several partitions",)
    labels = node_labels(tuple(scene.view.nodes), _SHORT_NAME_WIDTH)
    short_names = " ".join(labels.get(name, name) for name in row.replicas)
    return (
        f"replicas {join_spaced(row.replicas)}",
        f"replicas {short_names}",
        counted(len(row.replicas), "replica"),
    )
