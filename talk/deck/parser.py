"""Parser for decks, which are presenterm-compatible Markdown with `live`, `cue` and `claim` blocks.

The parser splits the text into slides and applies the commands in comments (`talk.deck.comments`).
It reports either the first error or all errors, each with a line number and a suggested correction.
`talk.deck.grammar` parses the blocks, and `talk.deck.slide_draft` assembles each slide. `read_deck`
does no I/O of its own.
"""

from __future__ import annotations

import os
import re
from collections.abc import Callable, Mapping
from contextlib import nullcontext
from functools import cached_property
from itertools import groupby
from pathlib import Path
from typing import Final

from markdown_it.tree import SyntaxTreeNode
from msgspec.structs import replace

from cluster.util.text_files import read_text
from talk.deck.code_attributes import apply_attributes
from talk.deck.comments import (
    DECK_SETTINGS,
    MARP,
    DeckCommand,
    DeckSetting,
    parse_comment,
    parse_front_matter,
    parse_settings,
)
from talk.deck.excerpts import ExcerptError, extract_block, extract_lines, join_excerpts
from talk.deck.grammar.conditions import Measures
from talk.deck.grammar.cue_block import BlockContext
from talk.deck.grammar.tokens import US, DeckSource, quote_for_error
from talk.deck.horizontal_lines import is_plain_presenterm
from talk.deck.inline import RawHtml
from talk.deck.limits import DeckLimitError, DeckSizeLimits, replace_control_chars
from talk.deck.markdown import (
    CONTROL_LANGUAGES,
    FILE,
    code_block_language,
    first_line_number,
    is_fence_closed,
    join_lines,
    parse_content,
    parse_markdown,
    parse_title,
    styled_lines,
)
from talk.deck.model import (
    Block,
    Deck,
    DeckError,
    Say,
    Slide,
    StyledRun,
    diagrams_of,
    is_in_main_sequence,
    line_text,
)
from talk.deck.slide_draft import DeckParseState, SlideDraft
from talk.deck.vocabulary import LIVES, ActionSyntax, DiagramKind
from tui.keymap import PROGRAM

FILE_KEYS: Final = ("path", "language", "cut", "start_line", "end_line")
CHARS_MAX: Final = 250_000
"""Maximum number of characters in one file. A larger file would take seconds to parse."""
BYTES_MAX: Final = 4 * CHARS_MAX + 4
"""Maximum size of a deck's file or of the source of a `file` block, in bytes. Each character and the
byte order mark take up to four bytes.
"""
SLIDES_MAX: Final = 500
CONTROL: Final = re.compile(r"[\x01-\x08\x0b-\x0c\x0e-\x1f\x7f-\x9f]")
_BLANKS: Final = {
    **dict.fromkeys(map(ord, "\xa0\u2007\u202f"), " "),  # These are non-breaking spaces.
    **dict.fromkeys(map(ord, "\xad\u200b\u2060\ufeff"), None),  # These are zero-width characters.
    **dict.fromkeys(map(ord, "\u2028\u2029"), "\n"),
}
INCLUDES_MAX: Final = 64
"""Maximum number of files that a deck can include."""
_SOURCE_CHARS_MIN: Final = 16_000
"""Minimum cost of one search in a source file, in characters. This limits the number of searches.
"""
_FRAME_CHARS: Final = 1_000
"""The layout cost of an empty slide."""
_BUNDLED_SLIDES: Final = Path(__file__).resolve().parents[1] / "slides"
FileLoader = Callable[[str], str]
"""A function that returns the text of an included file, or raises `OSError`."""


def read_deck(
    text: str,
    path: str,
    *,
    measures: Measures | None = None,
    experiment_names: frozenset[str] | None = None,
    load: FileLoader | None = None,
    extra_verbs: Mapping[str, ActionSyntax] | None = None,
    diagrams: Mapping[str, DiagramKind] = LIVES,
) -> Deck:
    """Parse the text of a deck. Raise `DeckError` if the input is invalid.

    `measures` contains the valid measures, and `experiment_names` contains the valid experiment names. Pass
    None for either to accept any name. `load` is the function that reads included files. If it is
    None, the deck can't include files. `extra_verbs` defines additional actions for cues, and
    `diagrams` contains the valid diagrams.
    """
    context = BlockContext(
        DeckSource(path),
        measures,
        experiment_names,
        extra_verbs=extra_verbs or {},
        diagrams=diagrams,
    )
    reader = _DeckParser(context, load)
    reader.read(text, path)
    return reader.build_deck(path)


def open_deck(
    path: str, *, measures: Measures | None = None, experiment_names: frozenset[str] | None = None
) -> Deck:
    """Read and parse a deck file and the files that it includes. Raise `DeckError` on failure."""
    try:
        text = read_deck_text(path)
    except OSError as error:
        raise DeckError(path, 1, _describe_read_error(error)) from None
    return read_deck(
        text, path, measures=measures, experiment_names=experiment_names, load=read_deck_text
    )


def find_deck_errors(
    path: str, *, measures: Measures | None = None, experiment_names: frozenset[str] | None = None
) -> list[DeckError]:
    """Parse a deck file and the files that it includes, and return the errors instead of raising
    them.

    The list contains all errors that a single pass can find, sorted by file and line.
    """
    errors: list[DeckError] = []
    reader = _DeckParser(
        BlockContext(DeckSource(path), measures, experiment_names, errors), read_deck_text
    )
    try:
        reader.read(read_deck_text(path), path)
        reader.build_deck(path)
    except OSError as error:
        errors.append(DeckError(path, 1, _describe_read_error(error)))
    except DeckError as error:
        errors.append(error)
    except DeckLimitError as error:
        errors.append(DeckError(path, error.line, str(error)))
    files = list(dict.fromkeys([path, *(error.path for error in errors)]))
    unique = {str(error): error for error in errors}
    return sorted(unique.values(), key=lambda error: (files.index(error.path), error.line))


def read_deck_text(path: str) -> str:
    """Return the text of a file. Raises OSError."""
    if os.path.isdir(path):
        raise IsADirectoryError(21, "expected a Markdown file, but found a directory", path)
    if os.path.exists(path) and not os.path.isfile(path):
        raise OSError(22, "expected a Markdown file, but found a pipe or a device", path)
    text = _normalize_spaces(read_text(path, BYTES_MAX))
    if Path(path).resolve().parent == _BUNDLED_SLIDES:
        return text.replace("./demo.sh", PROGRAM)  # An installed package has no launcher script.
    return text


def _normalize_spaces(text: str) -> str:
    """Replace Unicode spaces and line separators with ASCII ones, and remove zero-width characters.

    Cues and claims are split into words at ASCII spaces. In text, `&nbsp;` keeps words together.
    """
    return text.translate(_BLANKS)


def _describe_read_error(error: OSError) -> str:
    return f"this file cannot be read: {error.strerror or error}"


class _DeckParser:
    """Reads one deck and the files that it includes."""

    def __init__(self, context: BlockContext, load: FileLoader | None) -> None:
        self._context = context
        self._load = load
        self._settings: dict[str, DeckSetting] = {}
        self._front: dict[str, DeckSetting] = {}
        self._front_titles: dict[str, tuple[StyledRun, ...]] = {"title": (), "sub_title": ()}
        self._slides: list[Slide] = []
        self._draft = SlideDraft(context, 1)
        self._deck_state = DeckParseState()
        self._include_stack: list[str] = []
        self._included = 0
        self._main_text = ""
        self._files: list[str] = []
        self._budget = DeckSizeLimits()
        self._slide_limit_reported = False
        """Whether the error about too many slides has already been reported."""

    # --- files -------------------------------------------------------------------------------------

    def read(self, text: str, path: str) -> None:
        """Read the main file. Raises `DeckError`."""
        self._main_text = text
        try:
            self._read_file(text, path)
        except DeckLimitError as error:
            raise self._context.source.error(error.line, str(error)) from None

    def _read_file(self, text: str, path: str) -> None:
        source, text = self._context.source, _normalize_spaces(text)
        if len(text) > CHARS_MAX:
            raise source.error(1, f"this file is longer than {CHARS_MAX:,} characters")
        if (control := CONTROL.search(text)) is not None:
            line = text.count("\n", 0, control.start()) + 1
            name = f"U+{ord(control[0]):04X}"
            raise source.error(line, f"this line contains a control character ({name}); remove it")
        self._include_stack.append(os.path.normpath(path))
        for node in parse_markdown(text, self._budget).children:
            with self._context.collect_errors():
                self._parse_node(node)
        self._include_stack.pop()

    def _include_file(self, include_path: str, line: int) -> None:
        outer = self._context
        path = os.path.normpath(os.path.join(os.path.dirname(outer.source.path), include_path))
        self._included += 1
        if path in self._include_stack:
            raise outer.source.error(line, f"{quote_for_error(include_path)} includes itself")
        if self._included > INCLUDES_MAX:
            raise outer.source.error(line, f"a deck can include at most {INCLUDES_MAX} files")
        text = self._load_include(path, include_path, line)
        self._context = replace(outer, source=DeckSource(path, outer.source.warnings))
        self._draft.context = self._context
        self._read_file(text, path)
        self._context = self._draft.context = outer

    def _load_include(self, resolved_path: str, path_in_deck: str, line: int) -> str:
        """Return the text of an included file. `path_in_deck` is its path as written in the deck."""
        source = self._context.source
        if self._load is None:
            raise source.error(
                line, "this deck cannot include files, because it was not loaded from a file"
            )
        self._files.append(resolved_path)
        try:
            return self._load(resolved_path)
        except OSError as error:
            raise source.error(
                line, f"{quote_for_error(path_in_deck)}: {_describe_read_error(error)}"
            ) from None

    # --- Markdown nodes ----------------------------------------------------------------------------

    def _parse_node(self, node: SyntaxTreeNode) -> None:
        source, line = self._context.source, first_line_number(node)
        is_file_block = node.type == "fence" and code_block_language(node) == FILE
        if is_file_block or node.type == "front_matter":
            self._count_yaml_toward_limit(node.content, line)
        if node.type not in ("front_matter", "hr"):
            self._draft.mark_started(line)
        match node.type:
            case "front_matter":
                self._parse_front_matter(node, line)
            case "hr":
                if line == 1 and not self._slides and len(self._include_stack) == 1:
                    raise source.error(
                        1, "the front matter that begins here is not closed; close it with ---"
                    )
                if self._dashes_draw_line:
                    self._draft.mark_started(line)
                    self._draft.add_blocks([Block("rule", (), line=line)], line)
                else:
                    self._end_slide(line)
            case "heading" if node.markup in ("=", "-"):
                self._add_title(join_lines(styled_lines(source, node)), line, node.markup)
            case "fence" if code_block_language(node) in CONTROL_LANGUAGES:
                self._parse_control_block(node, line)
            case "fence" if is_file_block and "path:" in node.content:
                block = apply_attributes(source, self._parse_code_excerpt(node, line), node.info)
                self._draft.add_blocks([block], line)
            case _:
                self._add_content(node)

    def _count_yaml_toward_limit(self, text: str, line: int) -> None:
        self._budget.count_usage("yaml", len(re.findall(r"[][{},:?]|-\s", text)), line)

    def _add_content(self, node: SyntaxTreeNode) -> None:
        """Add the blocks of a Markdown node to the slide, and process any comments between the
        blocks.
        """
        content = parse_content(self._context.source, node)
        for _, group in groupby(content, type):
            items = list(group)
            if blocks := [item for item in items if isinstance(item, Block)]:
                self._draft.mark_started(blocks[0].line)
                self._draft.add_blocks(blocks, blocks[0].line)
            for item in items:
                if isinstance(item, RawHtml):
                    self._read_comment(item)

    def _read_comment(self, comment: RawHtml) -> None:
        self._count_yaml_toward_limit(comment.text, comment.line)
        context = self._context
        for item in parse_comment(
            context.source, *comment, context.collect_errors, is_marp=self._is_marp
        ):
            with context.collect_errors():
                self._apply_directive(item)

    def _parse_code_excerpt(self, node: SyntaxTreeNode, line: int) -> Block:
        """Return a code block with the excerpt that a `file` block selects."""
        source, content = self._context.source, node.content
        parsed = parse_settings(
            source, content, line + 1, FILE, FILE_KEYS, nullcontext, top_level=True
        )
        settings = {setting.key: setting for setting in parsed}
        path_setting = settings.get("path", DeckSetting("path", "", line))
        value = path_setting.text
        path = os.path.normpath(os.path.join(os.path.dirname(source.path), value))
        error_line = settings.get("cut", path_setting).line
        names = settings["cut"].value if "cut" in settings else ""
        searches = 1 if isinstance(names, str) else max(1, len(names))
        self._budget.count_usage("source", searches * _SOURCE_CHARS_MIN, line)
        text = self._load_include(path, value, path_setting.line)
        self._budget.count_usage("source", searches * max(0, len(text) - _SOURCE_CHARS_MIN), line)
        try:
            parts = _select_excerpt_lines(text, settings)
        except ExcerptError as error:
            raise source.error(error_line, f"{value} {error}") from None
        self._budget.count_usage("lines", len(parts), line)
        self._budget.count_usage("characters", sum(map(len, parts)), line)
        extension = os.path.splitext(path)[1].removeprefix(".")
        return Block(
            "code",
            tuple(((replace_control_chars(row), "code"),) for row in parts),
            language=settings["language"].text if "language" in settings else extension,
            line=line,
            file=path,
        )

    def _add_title(self, text: tuple[StyledRun, ...], line: int, underline: str) -> None:
        if self._has_option("implicit_slide_ends") and not self._draft.accepts_title:
            self._end_slide(line)
            self._draft.mark_started(line)
        try:
            self._draft.add_title(text, line, underline)
        except DeckError as error:
            # Recover by assuming that the author forgot to end the previous slide.
            with self._context.collect_errors():
                raise error
            self._end_slide(line)
            self._draft.mark_started(line)
            self._draft.add_title(text, line, underline)

    def _parse_front_matter(self, node: SyntaxTreeNode, line: int) -> None:
        source = self._context.source
        if len(self._include_stack) > 1:
            raise source.error(line, "an included file cannot have front matter")
        for setting in parse_front_matter(source, node.content, self._context.collect_errors):
            self._front[setting.key] = setting
            if setting.key in self._front_titles:
                self._front_titles[setting.key] = parse_title(source, setting.text, setting.line)

    def _parse_control_block(self, node: SyntaxTreeNode, line: int) -> None:
        source, name = self._context.source, code_block_language(node)
        if node.info.strip() != name:
            raise source.error(
                line, f"unexpected text after ```{name}; put all parameters inside the block"
            )
        if not is_fence_closed(node):
            raise source.error(line, f"this {name} block is never closed; close it with ```")
        lines = [(line + 1 + n, text) for n, text in enumerate(node.content.split("\n"))]
        match name:
            case "live":
                self._draft.add_diagram_block(lines, line)
            case "cue":
                self._draft.add_cue(lines, line)
            case _:
                self._draft.add_claims(lines, line)

    def _apply_directive(self, item: DeckCommand | DeckSetting) -> None:
        source = self._context.source
        if isinstance(item, DeckCommand):
            match item.name:
                case "end_slide":
                    self._end_slide(item.line)
                case "include":
                    if not isinstance(item.value, str):
                        raise source.error(
                            item.line, "`include` takes one file, as in <!-- include: more.md -->"
                        )
                    self._include_file(item.value, item.line)
                case _:
                    self._draft.apply_command(item)
        elif item.key in DECK_SETTINGS:
            if self._slides or self._draft.has_content:
                raise source.error(
                    item.line, f"{item.key} applies to the whole deck; set it before any slide"
                )
            self._settings[item.key] = item
        else:
            self._draft.add_setting(item)

    # --- assembling slides and the deck ------------------------------------------------------------

    def _end_slide(self, line: int) -> None:
        draft, self._draft = self._draft, SlideDraft(self._context, line + 1)
        if len(self._slides) >= SLIDES_MAX:
            if self._slide_limit_reported:
                return
            self._slide_limit_reported = True
            raise self._context.source.error(line, f"a deck can have at most {SLIDES_MAX} slides")
        number = len(self._slides) + 1 + self._has_title_slide
        with self._context.collect_errors():
            slide = draft.build_slide(number, self._deck_state)
            self._slides.append(slide)
            try:
                self._budget.count_usage("layout", _estimate_layout_cost(slide))
            except DeckLimitError as error:
                raise self._context.source.error(slide.line, str(error)) from None

    def _has_option(self, name: str) -> bool:
        return "options" in self._front and f"{name}=true" in self._front["options"].value

    @cached_property
    def _dashes_draw_line(self) -> bool:
        """Whether `---` is a horizontal line. The front matter must have been read."""
        if self._is_marp or self._has_option("end_slide_shorthand"):
            return False
        text = _normalize_spaces(self._main_text)
        return is_plain_presenterm(text, self._include_stack[0], self._load)

    @property
    def _is_marp(self) -> bool:
        return MARP in self._front and self._front[MARP].text.lower() == "true"

    @property
    def _has_title_slide(self) -> bool:
        """Whether a title slide is generated automatically.

        As in presenterm, a title slide is generated if the front matter contains metadata. A Marp
        deck has its own title slide.
        """
        return not self._is_marp and any(
            key not in ("options", "theme", MARP) for key in self._front
        )

    def build_deck(self, path: str) -> Deck:
        source = self._context.source
        if self._draft.begun:
            self._end_slide(self._draft.line)
        if not self._slides and not self._has_title_slide and not self._context.error_count:
            raise source.error(1, "the deck is empty; add at least one slide")
        seconds = self._setting_in_seconds("duration")
        fallback = self._settings["fallback"].text if "fallback" in self._settings else ""
        node_choice = self._settings.get("node_choice")
        front = {key: self._front[key].text for key in self._front if key != "options"}
        front |= {key: line_text(runs) for key, runs in self._front_titles.items()}
        intro = (self._build_title_slide(front),) if self._has_title_slide else ()
        title = front.get("title", "") or next((s.title for s in self._slides if s.title), "")
        author = front.get("author", "") or front.get("authors", "")
        return Deck(
            title,
            self._with_code_url([*intro, *self._slides]),
            front.get("sub_title", ""),
            author,
            seconds,
            fallback,
            path,
            tuple(dict.fromkeys(source.warnings)),
            tuple(dict.fromkeys(self._files)),
            node_choice=node_choice.text if node_choice else "",
        )

    def _with_code_url(self, slides: list[Slide]) -> tuple[Slide, ...]:
        """Add the `code_url` setting, if any, to the first and last slides of the main sequence."""
        setting = self._settings.get("code_url")
        main = [index for index, slide in enumerate(slides) if is_in_main_sequence(slide)]
        if setting is not None and (url := setting.text.strip()):
            runs: tuple[StyledRun, ...] = (("Code: ", ""), (url, "link"))
            for index in {*main[:1], *main[-1:]}:
                slide = slides[index]
                block = Block("text", (runs,), line=slide.line, links=(url,))
                slides[index] = replace(slide, blocks=(*slide.blocks, block))
        return tuple(slides)

    def _setting_in_seconds(self, key: str) -> float:
        if (setting := self._settings.get(key)) is None:
            return 0.0
        return self._context.source.parse_duration_us(setting.text, setting.line, key) / US["s"]

    def _build_title_slide(self, front_matter: Mapping[str, str]) -> Slide:
        below = (
            front_matter.get("author", ""),
            front_matter.get("authors", ""),
            ", ".join(front_matter[key] for key in ("event", "date") if front_matter.get(key)),
            front_matter.get("location", ""),
        )
        words = tuple(Block("text", (((text, ""),),), line=1) for text in below if text)
        return Slide(
            1,
            front_matter.get("title", ""),
            front_matter.get("sub_title", ""),
            words,
            centred=True,
            seconds=self._setting_in_seconds("intro"),
            line=1,
            path=self._context.source.path,
            title_runs=self._front_titles["title"],
            subtitle_runs=self._front_titles["sub_title"],
        )


def _estimate_layout_cost(slide: Slide) -> int:
    """Estimate the work needed to check that a slide fits the screen. That check renders the slide
    once for each combination of diagram and caption.
    """
    captions = len(slide.cue_steps(Say))
    size = sum(
        sum(len(text) + 1 for runs in block.lines for text, _ in runs)
        + sum(len(cell) + 1 for row in block.rows for cell in row)
        for block in slide.blocks
    )
    return max(1, len(diagrams_of(slide))) * max(1, captions) * (_FRAME_CHARS + size)


def _select_excerpt_lines(text: str, settings: Mapping[str, DeckSetting]) -> tuple[str, ...]:
    """Return the lines that a `file` block selects. Raise `ExcerptError` if the selection is invalid."""
    if "cut" in settings:
        value = settings["cut"].value
        return join_excerpts(
            [extract_block(text, name) for name in ([value] if isinstance(value, str) else value)]
        )
    numbers = [settings[key].text if key in settings else "" for key in ("start_line", "end_line")]
    if not all(number.isdecimal() or not number for number in numbers):
        raise ExcerptError(
            f"needs numbers for start_line and end_line, not “{numbers[0]}” and “{numbers[1]}”"
        )
    first, last = (int(number[:9] or 0) for number in numbers)
    return extract_lines(text, first or 1, last)
