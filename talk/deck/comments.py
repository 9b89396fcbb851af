"""Parser for HTML comments and front matter, which hold presenterm commands and `talk:` settings.

A single-line comment that isn't a command is ignored with a warning, because it might be a typo.
In a Marp deck, such a comment is a speaker note, unless it is one of Marp's directives.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping, Sequence
from contextlib import AbstractContextManager, nullcontext
from difflib import get_close_matches
from typing import Any, Final, TypeGuard

import yaml
from msgspec import Struct

from talk.deck.grammar.tokens import DeckSource, quote_for_error, suggest_keyword
from talk.deck.limits import ALIAS_GROWTH_MAX, CONTROL_CHARACTER, DEPTH_MAX, MISTAKES_MAX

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
IGNORED_COMMANDS: Final = (
    "alignment",
    "font_size",
    "list_item_newlines",
    "new_line",
    "new_lines",
    "newline",
    "newlines",
    "no_footer",
)
"""presenterm commands that are accepted but ignored, because the stage chooses its own layout."""
DECK_SETTINGS: Final = ("duration", "fallback", "intro", "code_url", "node_choice")
"""Settings that apply to the whole deck."""
TALK_SETTINGS: Final = (*DECK_SETTINGS, "stage", "part", "question", "appendix", "keywords", "plan")
"""All keys that a `talk:` comment accepts."""
FRONT_MATTER_KEYS: Final = ("title", "sub_title", "author", "authors", "event", "location", "date")
IGNORED_FRONT_MATTER_KEYS: Final = ("options", "theme")
SUPPORTED_OPTIONS: Final = ("end_slide_shorthand", "implicit_slide_ends")
"""The keys under `options` in the front matter that masterless supports."""
_EXAMPLE_VALUES: Final = {
    "incremental_lists": "true",
    "column_layout": "[1, 1]",
    "column": "0",
    "include": "more.md",
    "speaker_note": "Wait for n7.",
}
VALUELESS_COMMANDS: Final = frozenset(
    {"pause", "end_slide", "reset_layout", "jump_to_middle", "skip_slide"}
)
PLAIN_COMMENT: Final = "comment"
"""The command that stands for a multi-line comment with no meaning."""
MARP: Final = "marp"
"""The front matter key that marks a deck as written for Marp."""
_MARP_DIRECTIVE: Final = re.compile(
    r"fit$|prettier-ignore|markdownlint-|_?(?:theme|style|headingDivider|lang|size|math|paginate"
    r"|header|footer|class|color|transition|background[A-Z][a-z]+):"
)
Value = str | list[str]
ErrorCollector = Callable[[], AbstractContextManager[None]]
"""A context manager factory that either propagates a deck error or records it so that parsing can
continue.
"""


class DeckCommand(Struct, frozen=True):
    """A command that is written as an HTML comment in a slide deck, such as `<!-- pause -->`. Its
    argument is a string or a list of strings.
    """

    name: str
    value: Value = ""
    line: int = 0
    one_line: bool = False
    """Whether this is a `talk:` comment on a single line, which presenterm would reject."""


class DeckSetting(Struct, frozen=True):
    """A key and its value from a `talk:` comment or the front matter."""

    key: str
    value: Value
    line: int

    @property
    def text(self) -> str:
        """The value as a string. List items are joined with commas."""
        return self.value if isinstance(self.value, str) else ", ".join(self.value)


def parse_comment(
    source: DeckSource,
    text: str,
    line: int,
    collect_errors: ErrorCollector = nullcontext,
    *,
    is_marp: bool = False,
) -> list[DeckCommand | DeckSetting]:
    """Parse an HTML comment that starts on `line` into commands and settings."""
    body = text.strip()
    if not body.startswith("<!--"):
        raise source.error(line, f"HTML is not supported: {quote_for_error(body)}; use Markdown")
    inside, end, after = body[4:].partition("-->")
    if not end:
        raise source.error(line, "this comment is never closed; close it with -->")
    if after.strip():
        raise source.error(
            line + (body[:4] + inside).count("\n"),
            f"a comment cannot share a line with other text; move {quote_for_error(after)} to the next line",
        )
    content = inside.strip()
    first = line + inside[: len(inside) - len(inside.lstrip())].count("\n")
    if content.startswith(("vim:", "//", "comment:")) or content in ("{{{", "}}}"):
        return []
    if is_marp and content.partition(":")[0].strip() not in (*COMMANDS, *IGNORED_COMMANDS, "talk"):
        if _MARP_DIRECTIVE.match(content):
            source.warn(first, f"the Marp directive {quote_for_error(content)} is ignored")
            return []
        return [DeckCommand("speaker_note", content, first)]
    if "\n" not in content or content.startswith(("talk:", "speaker_note:")):
        return _parse_command(source, content, first, collect_errors)
    return [DeckCommand(PLAIN_COMMENT, content, first)]


def parse_front_matter(
    source: DeckSource, text: str, collect_errors: ErrorCollector = nullcontext
) -> list[DeckSetting]:
    """Parse the settings in a deck's YAML front matter."""
    known = (*FRONT_MATTER_KEYS, *IGNORED_FRONT_MATTER_KEYS, MARP)
    settings: list[DeckSetting] = []
    for key, value, line in _load_yaml_entries_with_lines(
        source, text, 2, "front matter", top_level=True
    ):
        if key not in known:
            hint = _typo_hint(source, key, known)
            source.warn(line, f"the front matter key {quote_for_error(key)} is ignored{hint}")
        elif key in (*FRONT_MATTER_KEYS, MARP) and not (
            isinstance(value, str) or _is_string_list(value)
        ):
            source.warn(line, f"{key} is ignored, because it is not a single value")
        else:
            with collect_errors():
                settings += _parse_setting(source, key, value, line)
        for option in value if key == "options" and _is_map(value) else ():
            if option not in SUPPORTED_OPTIONS:
                source.warn(line, f"the option {quote_for_error(str(option))} is not supported")
    return settings


def _typo_hint(source: DeckSource, word: str, known_keywords: Sequence[str]) -> str:
    """Return a suggestion to append to a warning if `word` resembles a known keyword."""
    if len(source.warnings) >= MISTAKES_MAX:
        return ""
    similar = get_close_matches(word, known_keywords, n=1, cutoff=0.7)
    return f"; did you mean {similar[0]}?" if similar else ""


def _parse_command(
    source: DeckSource, content: str, line: int, collect_errors: ErrorCollector
) -> list[DeckCommand | DeckSetting]:
    name, colon, _ = content.partition(":")
    name = name.strip()
    if name == "talk" and colon:
        talk = parse_settings(source, content, line, "talk", TALK_SETTINGS, collect_errors)
        return [DeckCommand("talk", line=line, one_line="\n" not in content), *talk]
    if name not in COMMANDS and name not in IGNORED_COMMANDS:
        hint = _typo_hint(source, name, (*COMMANDS, "talk"))
        source.warn(
            line, f"the comment {quote_for_error(content)} is not a command and is ignored{hint}"
        )
        return []
    if name in IGNORED_COMMANDS:
        return []
    if name in VALUELESS_COMMANDS:
        if colon:
            source.warn(line, f"this comment is ignored, because {name} takes no value")
            return []
        return [DeckCommand(name, line=line)]
    example = f"<!-- {name}: {_EXAMPLE_VALUES[name]} -->"
    if not colon:
        raise source.error(line, f"{name} needs a value: {example}")
    loaded = _load_yaml(source, content, line)
    value = loaded.get(name) if _is_map(loaded) and len(loaded) == 1 else None
    if isinstance(value, str):
        return [DeckCommand(name, value, line)]
    if _is_string_list(value):
        return [DeckCommand(name, list(value), line)]
    raise source.error(line, f"invalid value for {name}; write {example}")


def parse_settings(
    source: DeckSource,
    text: str,
    line: int,
    section: str,
    known_keys: Sequence[str],
    collect_errors: ErrorCollector,
    *,
    top_level: bool = False,
) -> list[DeckSetting]:
    """Parse a YAML mapping into settings, and reject keys that aren't in `known_keys`.

    By default, the settings are read from under the key that `section` names. If `top_level` is set, they
    are read from the top level.
    """
    settings: list[DeckSetting] = []
    for key, value, line_number in _load_yaml_entries_with_lines(
        source, text, line, section, top_level=top_level
    ):
        with collect_errors():
            if key not in known_keys:
                hint = suggest_keyword(key, known_keys)
                raise source.error(
                    line_number, f"unknown {section} setting {quote_for_error(key)}; {hint}"
                )
            settings += _parse_setting(source, key, value, line_number)
    return settings


def _load_yaml_entries_with_lines(
    source: DeckSource, text: str, line: int, section: str, *, top_level: bool
) -> list[tuple[str, object, int]]:
    """Return the key, the value and the line number of each entry in a YAML mapping."""
    document = _load_yaml(source, text, line)
    loaded = document if top_level or not _is_map(document) else document.get(section)
    if loaded in ("", None):
        return []
    if not _is_map(loaded):
        raise source.error(
            line, f"{section} must contain `key: value` pairs, not {quote_for_error(str(loaded))}"
        )
    return [
        (str(key), value, line + _key_line_offset(text, str(key))) for key, value in loaded.items()
    ]


def _parse_setting(
    source: DeckSource, key: str, value: object, line_number: int
) -> list[DeckSetting]:
    if isinstance(value, str):
        return [DeckSetting(key, value, line_number)]
    if _is_string_list(value):
        return [DeckSetting(key, list(value), line_number)]
    if key == "options" and _is_map(value):
        return [DeckSetting(key, [f"{name}={on}" for name, on in value.items()], line_number)]
    if key in IGNORED_FRONT_MATTER_KEYS:
        return []
    raise source.error(
        line_number, f"{key} must be a single value, not {quote_for_error(str(value))}"
    )


def _key_line_offset(text: str, key: str) -> int:
    return next((n for n, content in enumerate(text.split("\n")) if f"{key}:" in content), 0)


class _RejectedYamlError(Exception):
    """Raised for valid YAML that decks don't allow, such as very deep nesting."""


class _SizeLimitedYamlLoader(yaml.BaseLoader):
    """A YAML loader that guards against malicious input.

    The loader rejects deep nesting, aliases that expand to too much content, and escaped control
    characters.
    """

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
            self._check_alias_expansion(node, 1)
        return node

    def _check_depth(self, depth: int) -> None:
        if depth > DEPTH_MAX:
            raise _RejectedYamlError(f"is nested more than {DEPTH_MAX} levels deep")

    def _check_alias_expansion(self, node: yaml.Node, depth: int) -> None:
        """Reject a YAML node that would be too large or too deeply nested after its aliases are
        expanded.
        """
        self._check_depth(depth)
        self._size_left -= 1 + (len(node.value) if isinstance(node, yaml.ScalarNode) else 0)
        if self._size_left < 0:
            raise _RejectedYamlError(
                f"expands to more than {ALIAS_GROWTH_MAX} times its size through aliases"
            )
        if not isinstance(node, yaml.ScalarNode):
            for item in node.value:
                for child in item if isinstance(node, yaml.MappingNode) else (item,):
                    self._check_alias_expansion(child, depth + 1)
        elif control := CONTROL_CHARACTER.search(node.value):
            raise _RejectedYamlError(f"has a control character (U+{ord(control[0]):04X})")


def _load_yaml(source: DeckSource, text: str, line: int) -> object:
    """Load YAML with all scalars as strings, so that no dates, base-60 numbers or objects are
    constructed.
    """
    try:
        return yaml.load(text, Loader=_SizeLimitedYamlLoader)
    except _RejectedYamlError as error:
        raise source.error(line, f"the YAML {error}") from None
    except yaml.MarkedYAMLError as error:
        line_number = error.problem_mark.line if error.problem_mark else 0
        reason = error.problem or "syntax error"
        raise source.error(
            line + line_number, f"invalid YAML ({reason}); put text that contains a colon in quotes"
        ) from None
    except (yaml.YAMLError, ValueError, OverflowError):  # `chr` rejects a very large escape.
        raise source.error(line, f"invalid YAML: {quote_for_error(text)}") from None


def _is_map(value: object) -> TypeGuard[Mapping[object, object]]:
    return isinstance(value, Mapping)


def _is_string_list(value: object) -> TypeGuard[Sequence[str]]:
    return isinstance(value, list) and all(isinstance(item, str) for item in value)
