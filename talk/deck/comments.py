"""Parses comments and front matter: presenterm's commands, and our `talk:` settings.

As in presenterm, a comment of one line that is no command is an error, and a longer one is a remark.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from contextlib import AbstractContextManager, nullcontext
from typing import Any, Final, TypeGuard

import yaml
from msgspec import Struct

from talk.deck.grammar import DeckSource, instead, shown
from talk.deck.limits import ALIAS_GROWTH_MAX, CONTROL_CHARACTER, DEPTH_MAX

COMMANDS: Final = (
    "pause",
    "end_slide",
    "incremental_lists",
    "column_layout",
    "column",
    "reset_layout",
    "jump_to_middle",
    "include",
    "skip_slide",
    "speaker_note",
)
NO_EFFECT: Final = (
    "alignment",
    "font_size",
    "list_item_newlines",
    "new_line",
    "new_lines",
    "newline",
    "newlines",
    "no_footer",
)
"""presenterm's, about looks that a stage decides itself: read past."""
DECKS: Final = ("duration", "fallback", "intro")
"""Settings of the whole deck."""
TALK: Final = (*DECKS, "stage", "part", "question", "appendix", "plan")
"""All that `talk:` may set."""
FRONT: Final = ("title", "sub_title", "author", "authors", "event", "location", "date")
FRONT_NO_EFFECT: Final = ("options", "theme")
BARE: Final = frozenset({"pause", "end_slide", "reset_layout", "jump_to_middle", "skip_slide"})
Value = str | list[str]
GoingOn = Callable[[], AbstractContextManager[None]]
"""Handles a mistake in one key: raises it, or keeps it so that the next key is read too."""


class DeckCommand(Struct, frozen=True):
    """One command and what it is given: text, or a list of texts."""

    name: str
    value: Value = ""
    line: int = 0
    one_line: bool = False
    """Of `talk:`: presenterm would refuse it."""


class DeckSetting(Struct, frozen=True):
    """One key of a `talk:` comment or of the front matter."""

    key: str
    value: Value
    line: int

    @property
    def text(self) -> str:
        """The value; several are separated by commas."""
        return self.value if isinstance(self.value, str) else ", ".join(self.value)


def comment(
    source: DeckSource, text: str, line: int, going_on: GoingOn = nullcontext
) -> list[DeckCommand | DeckSetting]:
    """The commands and settings of an HTML comment that begins on `line`."""
    body = text.strip()
    if not body.startswith("<!--"):
        raise source.error(line, f"HTML is not shown: {shown(body)}; write Markdown")
    inside, end, after = body[4:].partition("-->")
    if not end:
        raise source.error(line, "this comment is never closed; end it with -->")
    if after.strip():
        raise source.error(
            line + (body[:4] + inside).count("\n"),
            f"a comment stands on lines of its own; move {shown(after)} to the next line",
        )
    said = inside.strip()
    first = line + inside[: len(inside) - len(inside.lstrip())].count("\n")
    if "\n" not in said:
        return _one_line(source, said, first, going_on)
    if said.startswith(("talk:", "speaker_note:")):
        return _parsed(source, said, first, going_on)
    return []


def front_matter(
    source: DeckSource, text: str, going_on: GoingOn = nullcontext
) -> list[DeckSetting]:
    """The keys between the first two `---`."""
    known = (*FRONT, *FRONT_NO_EFFECT)
    return settings_in(source, text, 2, "front matter", known, going_on, loose=True)


def _one_line(
    source: DeckSource, said: str, line: int, going_on: GoingOn
) -> list[DeckCommand | DeckSetting]:
    if said.startswith("vim:") or said in ("{{{", "}}}"):
        return []
    return _parsed(source, said, line, going_on)


def _parsed(
    source: DeckSource, said: str, line: int, going_on: GoingOn
) -> list[DeckCommand | DeckSetting]:
    name, colon, _ = said.partition(":")
    name = name.strip()
    if name == "talk" and colon:
        talk = settings_in(source, said, line, "talk", TALK, going_on)
        return [DeckCommand("talk", line=line, one_line="\n" not in said), *talk]
    if name not in COMMANDS and name not in NO_EFFECT:
        hint = instead(name, (*COMMANDS, "talk"))
        raise source.error(line, f"{shown(said)} is no command; {hint}")
    if name in NO_EFFECT:
        return []
    if name in BARE:
        if colon:
            raise source.error(line, f"{name} stands alone: <!-- {name} -->")
        return [DeckCommand(name, line=line)]
    if not colon:
        raise source.error(line, f"{name} needs a value: <!-- {name}: {_example(name)} -->")
    loaded = _load(source, said, line)
    value = loaded.get(name) if _is_map(loaded) and len(loaded) == 1 else None
    if isinstance(value, str):
        return [DeckCommand(name, value, line)]
    if _is_texts(value):
        return [DeckCommand(name, list(value), line)]
    raise source.error(line, f"{name} is written <!-- {name}: {_example(name)} -->")


def _example(name: str) -> str:
    return {
        "incremental_lists": "true",
        "column_layout": "[1, 1]",
        "column": "0",
        "include": "more.md",
        "speaker_note": "Wait for n7.",
    }[name]


def settings_in(
    source: DeckSource,
    text: str,
    line: int,
    what: str,
    known: Sequence[str],
    going_on: GoingOn,
    *,
    loose: bool = False,
) -> list[DeckSetting]:
    """The settings of a map; `loose`: values of any shape are let through where they are unused."""
    whole = _load(source, text, line)
    loaded = whole if loose or not _is_map(whole) else whole.get(what)
    if loaded in ("", None):
        return []
    if not _is_map(loaded):
        raise source.error(line, f"{what} is written `key: value`, not {shown(str(loaded))}")
    found: list[DeckSetting] = []
    for key, value in loaded.items():
        at = line + _offset(text, str(key))
        with going_on():
            if not isinstance(key, str) or key not in known:
                hint = instead(str(key), known)
                raise source.error(at, f"{what} has no {shown(str(key))}; {hint}")
            found += _setting(source, key, value, at)
    return found


def _setting(source: DeckSource, key: str, value: object, at: int) -> list[DeckSetting]:
    if isinstance(value, str):
        return [DeckSetting(key, value, at)]
    if _is_texts(value):
        return [DeckSetting(key, list(value), at)]
    if key == "options" and _is_map(value):
        return [DeckSetting(key, [f"{name}={on}" for name, on in value.items()], at)]
    if key in FRONT_NO_EFFECT:
        return []
    raise source.error(at, f"{key} is one value, not {shown(str(value))}")


def _offset(text: str, key: str) -> int:
    return next((n for n, said in enumerate(text.split("\n")) if f"{key}:" in said), 0)


class _RejectedYamlError(Exception):
    """The YAML is valid, but a deck can't contain it."""


class _BoundedLoader(yaml.BaseLoader):
    """Rejects deep nesting, aliases that multiply the content, and escaped control characters."""

    def __init__(self, text: str) -> None:
        super().__init__(text)
        self._depth = 0
        self._size_left = ALIAS_GROWTH_MAX * (len(text) + 1)

    def compose_node(self, parent: Any, index: Any) -> Any:
        self._depth += 1
        self._check_depth(self._depth)
        node = super().compose_node(parent, index)
        self._depth -= 1
        if parent is None and node is not None:
            self._check_expanded(node, 1)
        return node

    def _check_depth(self, depth: int) -> None:
        if depth > DEPTH_MAX:
            raise _RejectedYamlError(f"is nested more than {DEPTH_MAX} levels deep")

    def _check_expanded(self, node: yaml.Node, depth: int) -> None:
        """Visit each node as often as aliases repeat it."""
        self._check_depth(depth)
        self._size_left -= 1 + (len(node.value) if isinstance(node, yaml.ScalarNode) else 0)
        if self._size_left < 0:
            raise _RejectedYamlError(
                f"has aliases that make it more than {ALIAS_GROWTH_MAX} times as large"
            )
        if not isinstance(node, yaml.ScalarNode):
            for item in node.value:
                for child in item if isinstance(node, yaml.MappingNode) else (item,):
                    self._check_expanded(child, depth + 1)
        elif control := CONTROL_CHARACTER.search(node.value):
            raise _RejectedYamlError(f"has a control character (U+{ord(control[0]):04X})")


def _load(source: DeckSource, text: str, line: int) -> object:
    """YAML whose scalars stay text: no dates, no sexagesimal numbers, nothing is built."""
    try:
        return yaml.load(text, Loader=_BoundedLoader)
    except _RejectedYamlError as error:
        raise source.error(line, f"this YAML {error}, which a deck doesn't allow") from None
    except yaml.MarkedYAMLError as error:
        at = error.problem_mark.line if error.problem_mark else 0
        why = error.problem or "it cannot be read"
        raise source.error(
            line + at, f"this is not YAML ({why}); put a text with a colon in it in quotes"
        ) from None
    except (
        yaml.YAMLError,
        ValueError,
        OverflowError,
    ):  # `chr` rejects an escape that is too large.
        raise source.error(line, f"this is not YAML: {shown(text)}") from None


def _is_map(value: object) -> TypeGuard[Mapping[object, object]]:
    return isinstance(value, Mapping)


def _is_texts(value: object) -> TypeGuard[Sequence[str]]:
    return isinstance(value, list) and all(isinstance(item, str) for item in value)
