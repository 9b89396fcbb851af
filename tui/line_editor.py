"""Editor of one typed line: text, cursor, history and completion. Pure.

`:` begins a command, `/` a filter. Escape gives a line up, and so does erasing past its beginning;
up and down walk through what was entered before; tab walks through what the line may become.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final, Literal

from msgspec import Struct
from msgspec.structs import replace

LineKind = Literal[":", "/"]
LINE_MAX: Final = 200
"""Characters. More than a terminal row shows nobody types by hand."""
HISTORY_MAX: Final = 100
"""Lines remembered of each kind."""


class TypedLine(Struct, frozen=True):
    """The line on the last row while something is typed."""

    kind: LineKind
    text: str = ""
    cursor: int = 0
    """Characters before it."""
    offered: tuple[str, ...] = ()
    """What the text may become."""
    place: int = -1
    """Which of `offered` tab has chosen; -1: none."""
    back: int = 0
    """How many entries back in the history."""
    draft: str = ""
    """What was typed before the history was walked into."""
    prompt: str = ""
    """The label before the text, such as "Key to write: ". If it is empty, `kind` is shown."""
    hint: str = ""
    """The instructions beside the text. If they are empty, those of `kind` are shown."""


def typed(line: TypedLine, text: str) -> TypedLine:
    """After more characters (or what was pasted; line ends are left out)."""
    text = "".join(c for c in text if c.isprintable())[: LINE_MAX - len(line.text)]
    whole = line.text[: line.cursor] + text + line.text[line.cursor :]
    return TypedLine(line.kind, whole, line.cursor + len(text))


def edited(line: TypedLine, key: str) -> TypedLine | None:
    """After a key (as Textual names it) that edits or moves. None: the line is given up."""
    text, at = line.text, line.cursor
    match key:
        case "escape":
            return None
        case "backspace" | "ctrl+h":
            return (
                TypedLine(line.kind, text[: at - 1] + text[at:], at - 1) if at else _emptied(line)
            )
        case "delete":
            return TypedLine(line.kind, text[:at] + text[at + 1 :], at)
        case "ctrl+u":
            return TypedLine(line.kind, text[at:], 0)
        case "ctrl+w":
            kept = text[:at].rstrip()
            kept = kept[: kept.rfind(" ") + 1]
            return TypedLine(line.kind, kept + text[at:], len(kept))
        case "left" | "right":
            return replace(line, cursor=min(len(text), max(0, at + (1 if key == "right" else -1))))
        case "home" | "ctrl+a":
            return replace(line, cursor=0)
        case "end" | "ctrl+e":
            return replace(line, cursor=len(text))
        case _:
            return line


def _emptied(line: TypedLine) -> TypedLine | None:
    return line if line.text else None


def walked(line: TypedLine, history: list[str], step: int) -> TypedLine:
    """After up (1) or down (-1): an earlier or later entry, at last what was being typed."""
    back = min(max(line.back + step, 0), len(history))
    if back == line.back:
        return line
    draft = line.text if line.back == 0 else line.draft
    text = history[-back] if back else draft
    return TypedLine(line.kind, text, len(text), back=back, draft=draft)


def completed(line: TypedLine, offered: tuple[str, ...], step: int) -> TypedLine:
    """After tab (1) or shift+tab (-1): the next thing it may become, the first after the last."""
    if line.place >= 0:
        offered = line.offered
    if not offered:
        return line
    place = (line.place + step) % len(offered) if line.place >= 0 else 0 if step > 0 else -1
    place %= len(offered)
    text = offered[place]
    if len(offered) == 1:  # nothing else is possible: go on with what comes after it
        return TypedLine(line.kind, f"{text} ", len(text) + 1)
    return replace(line, text=text, cursor=len(text), offered=offered, place=place)


Offer = Callable[[str], tuple[str, ...]]
"""What a line may become."""

ENTERS: Final = ("enter", "ctrl+j")
"""The second is what an Enter becomes that was typed before the terminal was ours: until then the
kernel makes a line feed of it."""


class LineEditor:
    """At most one line at a time; a history for each kind."""

    def __init__(self, offer: Offer) -> None:
        self.line: TypedLine | None = None
        self.history: dict[LineKind, list[str]] = {":": [], "/": []}
        self._offer = offer

    def open(self, kind: LineKind, text: str = "") -> None:
        self._show(TypedLine(kind, text, len(text)))

    def key(self, key: str, character: str | None) -> TypedLine | None:
        """A key was pressed. Answers with the line if it was entered; then none is open."""
        line = self.line
        if line is None:
            return None
        if key in ENTERS:
            self.line = None
            self._remember(line)
            return line
        if key in ("up", "down"):
            self._show(walked(line, self.history[line.kind], 1 if key == "up" else -1))
        elif key in ("tab", "shift+tab"):
            step = 1 if key == "tab" else -1
            self._show(completed(line, self._possible(line), step))
        elif character is not None and character.isprintable():
            self._show(typed(line, character))
        else:
            self._show(edited(line, key))
        return None

    def paste(self, text: str) -> None:
        if self.line is not None:
            self._show(typed(self.line, text))

    def _possible(self, line: TypedLine) -> tuple[str, ...]:
        return self._offer(line.text) if line.kind == ":" else ()

    def _show(self, line: TypedLine | None) -> None:
        if line is not None and line.place < 0:
            line = replace(line, offered=self._possible(line))
        self.line = line

    def _remember(self, line: TypedLine) -> None:
        entered = self.history[line.kind]
        if line.text.strip() and entered[-1:] != [line.text]:
            entered.append(line.text)
            del entered[:-HISTORY_MAX]
