"""The panels of step mode that list the choices, explain the selected one and show the replicas."""

from __future__ import annotations

from collections import Counter
from itertools import zip_longest
from typing import Final, NamedTuple

from cluster.observe.details.key_detail import format_context
from cluster.sim.stepping.steps import CLIENT, MessageKind, StepMessage, StepState
from cluster.util.glyphs import SETS
from cluster.util.grammar import counted
from cluster.util.text_width import text_width
from tui.actions.data import suggested_key, write_offer
from tui.actions.model import OFFER_TARGET
from tui.chrome.footer import format_key_label
from tui.draw.frame import Button, Frame
from tui.draw.panel import Box, fit, paint_badge, paint_panel
from tui.draw.wrapping import wrap
from tui.scene import Scene
from tui.step_mode import CHOICE_TARGET, StepModeView

HOW_TO_START: Final = (
    "Press o for a suggested write or w for your own, or type :get KEY or :probe n1 n2. "
    "A read or a write goes through the selected node, if it is running."
)
_PURPOSES: Final[dict[MessageKind, str]] = {
    "request": "The client asks {to} to run this operation.",
    "reply": "{by} reports the outcome to the client.",
    "forward": "{by} passes the request on to {to}.",
    "result": "{by} returns the outcome of a forwarded request.",
    "write": "{by} asks {to} to store this version.",
    "ack": "{by} reports whether it stored the write.",
    "read": "{by} asks {to} for its version of the key.",
    "value": "{by} returns its version of the key.",
    "repair": "A read found {to} outdated, so {by} sends it this version.",
    "hint": "{by} hands over a write that it kept for {to}.",
    "ping": "{by} checks whether {to} is alive.",
    "ping-ack": "{by} reports that the probed node is alive.",
    "ping-req": "{by} asks {to} to ping a node on its behalf.",
    "nack": "{by} reports that its own ping got no ack either.",
    "heartbeat": "{by} asserts that it is still the master.",
    "heartbeat-ack": "{by} responds to the master's heartbeat.",
    "vote-request": "{by} asks {to} for its vote.",
    "vote": "{by} grants or denies its vote.",
    "gossip": "{by} spreads membership changes.",
    "other": "This message belongs to background work.",
}


class _MenuRow(NamedTuple):
    text: str
    role: str = ""
    suffix: str = ""
    choice: int | None = None
    button: Button | None = None


def _message_row(message: StepMessage, menu_index: int | None) -> _MenuRow:
    state = "held" if message.fate == "held" else "blocked" if message.behind else ""
    text = f"{message.sender} → {message.receiver}  {message.kind if menu_index is None else message.label}"
    return _MenuRow(text, "muted" if menu_index is None else "", state, menu_index)


def _message_and_timer_rows(steps: StepModeView) -> list[_MenuRow]:
    state = steps.state
    rows = [_message_row(message, index) for index, message in enumerate(state.messages)]
    rows += [_MenuRow("TIMERS", "muted")] * bool(state.timers)
    for index, timer in enumerate(state.timers, len(state.messages)):
        rows.append(_MenuRow(timer.label, "", f"+{timer.remaining_us / 1e6:.2f} s", index))
    if not state.background:
        return rows
    heading = _MenuRow(
        counted(len(state.background), "unrelated message"),
        "muted",
        "g shows",
        button=Button("gossip"),
    )
    if not steps.shows_background:
        return [*rows, heading]
    repeats = Counter(_message_row(message, None) for message in state.background)
    others = (row._replace(text=f"{n}x {row.text}") if n > 1 else row for row, n in repeats.items())
    return [heading._replace(suffix="g hides"), *others, *rows]


def paint_next_step_menu(frame: Frame, scene: Scene, steps: StepModeView, box: Box) -> None:
    """Draw the messages in flight and the timers. The list scrolls to keep the selection in view."""
    rows, height = _message_and_timer_rows(steps), max(0, box.height - 2)
    if not scene.takes_keys:
        rows = [row._replace(suffix="") if row.button else row for row in rows]
    position = next((i for i, row in enumerate(rows) if row.choice == steps.selected), 0)
    first = 0 if steps.shows_background and not steps.selected else max(0, position + 1 - height)
    hidden = len(rows) - height
    legend = [[(f"{hidden} more", "notice")]] if hidden > 0 else []
    status = (
        format_key_label("↑↓ choose", scene)
        if steps.pending_items and scene.surface != "web page"
        else ""
    )
    area = paint_panel(
        frame, box, "In flight", status=[status], status_role="accent", legend=legend
    )
    if not steps.pending_items:
        text = HOW_TO_START if scene.takes_keys else "No message is waiting."
        rows[:0] = [
            _MenuRow(line, button=Button("menu") if scene.takes_keys else None)
            for line in wrap(text, max(10, area.width))
        ]
    for y, row in enumerate(rows[first : first + area.height], area.y):
        selected = row.choice == steps.selected
        bg = "selected.bg" if selected else ""
        frame.text(area.x - 1, y, SETS[scene.glyphs].here * selected, "title", bg=bg)
        frame.text(area.x, y, " " * (area.width + 1), bg=bg)
        room = area.width - len(row.suffix) - bool(row.suffix)
        text = fit(row.text if len(row.text) <= room else row.text.replace("  ", " ", 1), room)
        frame.text(area.x, y, text, "title" if selected else row.role, bg=bg, bold=selected)
        frame.text_right(
            area.right, y, row.suffix, "warn" if row.suffix.isalpha() else "muted", bg=bg
        )
        if row.choice is not None:
            frame.add_hitbox(area.x, y, area.width, 1, f"{CHOICE_TARGET}{row.choice}")
        elif row.button is not None:
            frame.add_hitbox(area.x, y, area.width, 1, row.button)


def paint_write_button(frame: Frame, scene: Scene, row: Box) -> None:
    """Draw a button that sends the suggested write, in the middle of a row."""
    if not scene.can("write") or not scene.is_interactive or scene.frozen:
        return
    offer = write_offer(scene, suggested_key(scene))
    label = fit(offer.label, row.width - 2)
    x = row.x + (row.width - text_width(label) - 2) // 2
    end = paint_badge(frame, x, row.y, label, "accent")
    frame.add_hitbox(x, row.y, end - x, 1, OFFER_TARGET + offer.id)


def paint_selection_details(frame: Frame, steps: StepModeView, box: Box) -> None:
    """Draw the content of the selected message, or the effect of the selected timer."""
    choice, details = steps.selected_item, ()
    if choice in steps.concealed:
        area = paint_panel(frame, box, "Message")
        texts = ["The lesson asks you to predict this message."]
    elif isinstance(choice, StepMessage):
        transport = "over TCP" if choice.tcp else "over UDP"
        area = paint_panel(frame, box, "Message", subtitle=f"{choice.kind}, {transport}")
        purpose = _PURPOSES[choice.kind].format(by=choice.sender, to=choice.receiver)
        details, texts = choice.details, [purpose, _explain_delivery_semantics(choice)]
        if choice.behind:
            texts.reverse()
    elif choice is not None:
        area = paint_panel(frame, box, "Timer", subtitle=choice.label)
        texts = [
            f"In {choice.remaining_us / 1e6:.2f} s, {choice.effect}.",
            "Enter advances time to that moment.",
            "Earlier timers fire too, and the listed messages keep waiting.",
        ]
    else:
        area = paint_panel(frame, box, "Message")
        texts = ["No message is waiting."]
    rows: list[tuple[str, str]] = []
    for name, value in details:
        lines = wrap(value, max(10, area.width - 10), max_lines=3)
        rows += zip_longest([name], lines, fillvalue="")
    for y, (name, value) in enumerate(rows[: area.height], area.y):
        frame.text(area.x, y, name, "muted")
        frame.text(area.x + 10, y, fit(value, area.width - 10))
    paragraphs = [wrap(text, max(10, area.width)) for text in texts]
    y = area.y + len(rows) + (0 < len(rows) < area.height - sum(map(len, paragraphs)))
    for lines, role in zip(paragraphs, ("", "muted", "muted"), strict=False):
        if y + len(lines) <= area.bottom:
            frame.write_lines(area.x, y, lines, role)
            y += len(lines)


def _explain_delivery_semantics(message: StepMessage) -> str:
    if message.behind:
        return f'TCP delivers in order, so it waits behind "{message.behind}".'
    if CLIENT in (message.sender, message.receiver):
        return "Dropping it closes the client's connection."
    if message.tcp:
        return "A drop closes the connection, and a hold blocks it."
    return "Neither node notices if it is dropped."


def replica_panel_height(state: StepState, box: Box) -> int:
    """Return the height of the Replicas panel at the bottom of `box`."""
    rows, limit = len(state.replicas) + 2, box.height // 2
    with_forecast = rows + len(wrap(state.forecast, max(10, box.width - 4))) * bool(state.forecast)
    return (with_forecast if with_forecast <= limit else min(rows, limit)) * bool(state.replicas)


def paint_replicas(frame: Frame, scene: Scene, state: StepState, box: Box) -> None:
    """Draw what each replica has on disk, and what a read would do. A narrow panel omits the versions."""
    replicas, glyphs = state.replicas, SETS[scene.glyphs]
    newest = sum(replica.newest for replica in replicas)
    verb = "has" if newest == 1 else "have"
    stored = any(replica.context for replica in replicas)
    count = f"{newest} of {len(replicas)}"
    area = paint_panel(
        frame,
        box,
        f"Replicas of {fit(state.key, 16)}" if state.key else "Replicas",
        subtitle="value and version vector" if box.width >= 64 else "what each node has on disk",
        status=(f"{count} {verb} the newest value", f"{count} newest") if stored else (),
        status_role="good" if newest == len(replicas) else "warn",
    )
    values = [fit(" | ".join(r.values) or "no value", area.width // 4) for r in replicas]
    contexts = [replica.context for replica in replicas]
    versions = [fit(format_context(each, contexts), area.width // 4) for each in contexts]
    value_x = area.x + max((len(r.node) for r in replicas), default=0) + 2
    version_x = value_x + max(map(text_width, values), default=0) + 2
    note_x = version_x + (max(map(len, versions), default=0) + 2) * (area.width >= 60)
    for y, replica, value, version in zip(range(area.y, area.bottom), replicas, values, versions, strict=False):  # fmt: skip
        frame.text(area.x, y, replica.node, "title", bold=True)
        frame.text(value_x, y, value, "title" if replica.values else "muted")
        frame.text(version_x, y, version * (note_x > version_x), "muted")
        mark, word = (glyphs.yes, "newest") if replica.newest else (glyphs.suspect, "outdated")
        note = ", ".join(filter(None, (word * stored, replica.note)))
        if len(note) + 2 > area.right - note_x:
            note = replica.note
        text = fit(f"{mark} {note}" if stored else note, area.right - note_x)
        frame.text(note_x, y, text, "good" if replica.newest else "warn")
    lines = wrap(state.forecast, max(10, area.width))
    if len(replicas) + len(lines) <= area.height:
        frame.write_lines(area.x, area.bottom - len(lines), lines)
