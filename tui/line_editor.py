"""A single-line editor with a cursor, history and completion. It does no I/O.

`:` starts a command and `/` starts a filter. Escape cancels the line, as does Backspace on an empty
line. Up and Down browse the history, and Tab cycles through the completions.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final, Literal

from msgspec import Struct
from msgspec.structs import replace

from cluster.values.key_names import is_text

LineKind = Literal[":", "/"]
LINE_MAX: Final = 200
"""Maximum length of a line, in characters."""
HISTORY_MAX: Final = 100
"""Maximum number of history entries for each kind of line."""


class TypedLine(Struct, frozen=True):
    """The state of the line that the user is typing."""

    kind: LineKind
    text: str = ""
    cursor: int = 0
    """Number of characters before the cursor."""
    completions: tuple[str, ...] = ()
    """The possible completions of the text."""
    completion_index: int = -1
    """Index of the completion that Tab has selected, or -1 for none."""
    history_index: int = 0
    """Position in the history, counted back from the newest entry."""
    draft: str = ""
    """The text that was typed before the user started browsing the history."""
    prompt: str = ""
    """The label before the text, such as "Key to write: ". If it is empty, `kind` is shown."""
    hint: str = ""
    """The instructions beside the text. If they are empty, those of `kind` are shown."""


def insert_text(line: TypedLine, text: str) -> TypedLine:
    """Return the line with `text` inserted at the cursor. Control characters are dropped."""
    text = "".join(filter(is_text, text))[: LINE_MAX - len(line.text)]
    new_text = line.text[: line.cursor] + text + line.text[line.cursor :]
    return TypedLine(line.kind, new_text, line.cursor + len(text))


def apply_edit_key(line: TypedLine, key: str) -> TypedLine | None:
    """Apply an editing key, such as Backspace, and return the updated line. `key` is Textual's name
    for the key. Return None if the key cancels the input.
    """
    text, at = line.text, line.cursor
    match key:
        case "escape":
            return None
        case "backspace" | "ctrl+h" if not text:
            return None
        case "backspace" | "ctrl+h":
            return TypedLine(line.kind, text[: at - 1] + text[at:], at - 1) if at else line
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


def browse_history(line: TypedLine, history: list[str], step: int) -> TypedLine:
    """Replace the line with an older (`step` is 1) or newer (`step` is -1) history entry, and
    return the result. Moving past the newest entry restores the text that the user was typing.
    """
    back = min(max(line.history_index + step, 0), len(history))
    if back == line.history_index:
        return line
    draft = line.text if line.history_index == 0 else line.draft
    text = history[-back] if back else draft
    return TypedLine(line.kind, text, len(text), history_index=back, draft=draft)


def cycle_completion(line: TypedLine, candidates: tuple[str, ...], step: int) -> TypedLine:
    """Return the line with the next (1) or previous (-1) completion, wrapping around at the ends."""
    if line.completion_index >= 0:
        candidates = line.completions
    if not candidates:
        return line
    current = line.completion_index
    index = (current + step if current >= 0 else min(step, 0)) % len(candidates)
    text = candidates[index]
    if len(candidates) == 1:  # A unique completion is accepted, and the next argument can follow.
        return TypedLine(line.kind, f"{text} ", len(text) + 1)
    return replace(
        line, text=text, cursor=len(text), completions=candidates, completion_index=index
    )


Completer = Callable[[str], tuple[str, ...]]
"""Returns the completions of a line."""

ENTERS: Final = ("enter", "ctrl+j")
"""The keys that submit a line. The kernel turns Enter into Ctrl-J if it is typed before the app has
taken over the terminal.
"""


class LineEditor:
    """Edits one line at a time, and keeps a history for each kind of line."""

    def __init__(self, completer: Completer) -> None:
        self.line: TypedLine | None = None
        self.history: dict[LineKind, list[str]] = {":": [], "/": []}
        self._offer = completer

    def open(self, kind: LineKind, text: str = "") -> None:
        self._set_current_line(TypedLine(kind, text, len(text)))

    def handle_key(self, key: str, character: str | None) -> TypedLine | None:
        """Handle a key press. If it submits the line, close the editor and return the line."""
        line = self.line
        if line is None:
            return None
        if key in ENTERS:
            self.line = None
            self._add_to_history(line)
            return line
        if key in ("up", "down"):
            self._set_current_line(
                browse_history(line, self.history[line.kind], 1 if key == "up" else -1)
            )
        elif key in ("tab", "shift+tab"):
            step = 1 if key == "tab" else -1
            self._set_current_line(cycle_completion(line, self._completions(line), step))
        elif character is not None and is_text(character):
            self._set_current_line(insert_text(line, character))
        else:
            self._set_current_line(apply_edit_key(line, key))
        return None

    def paste(self, text: str) -> None:
        if self.line is not None:
            self._set_current_line(insert_text(self.line, text))

    def _completions(self, line: TypedLine) -> tuple[str, ...]:
        return self._offer(line.text) if line.kind == ":" else ()

    def _set_current_line(self, line: TypedLine | None) -> None:
        if line is not None and line.completion_index < 0:
            line = replace(line, completions=self._completions(line))
        self.line = line

    def _add_to_history(self, line: TypedLine) -> None:
        entries = self.history[line.kind]
        if line.text.strip() and entries[-1:] != [line.text]:
            entries.append(line.text)
            del entries[:-HISTORY_MAX]
