"""Builder that collects the text, blocks and settings of one slide and checks their consistency."""

from __future__ import annotations

import re
from typing import Final

from msgspec.structs import replace

from cluster.values.fault_actions import InvalidFaultError, resolve_nodes
from talk.deck.comments import PLAIN_COMMENT, DeckCommand, DeckSetting
from talk.deck.grammar.claim_block import parse_claim
from talk.deck.grammar.conditions import parse_node_number, parse_room_number
from talk.deck.grammar.cue_block import END, NODES_MAX, ROOMS_MAX, BlockContext, parse_cue
from talk.deck.grammar.live_block import parse_diagram
from talk.deck.grammar.tokens import US, DeckSource, quote_for_error, suggest_keyword
from talk.deck.model import (
    Act,
    Block,
    ClusterSpec,
    Cue,
    DeckClaim,
    DeckError,
    Diagram,
    Hold,
    Predicate,
    Slide,
    StyledRun,
    Wait,
    line_text,
)
from talk.deck.notes import split_paragraphs
from talk.deck.vocabulary import BEAM

STAGES: Final = 7
QUESTIONS_MAX: Final = 99
COLUMNS: Final = 2
TRUE: Final = ("true", "yes", "on")
FALSE: Final = ("false", "no", "off")
_OLD_KEY_PRESS: Final = re.compile(r"(?<!\S)\(Space\b((?:(?!\n\n)[^()])*)\)")
"""Pattern for a key press in the notes of an old deck, such as `(Space.)` or `(Space: heal.)`."""
UNKNOWN: Final = ClusterSpec(nodes=NODES_MAX, rooms=ROOMS_MAX)
"""Placeholder for a cluster requirement that couldn't be parsed. It uses the maximum sizes to avoid
follow-on errors about unknown nodes and rooms.
"""
NumberedLines = list[tuple[int, str]]
"""The lines of a block, as (line number, text) pairs."""


class DeckParseState:
    """The parser state that carries over from one slide to the next: the required cluster, the
    nodes that were added to it, and its rooms.
    """

    def __init__(self) -> None:
        self.need = ClusterSpec()
        self.added = 0
        self.filled: set[str] = set()
        """Names of the rooms that cues have opened."""


class SlideDraft:
    """A slide that is still being parsed."""

    def __init__(self, context: BlockContext, line: int) -> None:
        self.context = context
        self._has_invalid_cue = False
        """Whether a cue had a parse error. If so, name checks are skipped, because that cue might
        define the names.
        """
        self.line = line
        self.path = context.source.path
        self.begun = False
        """Whether the slide has any content, including commands."""
        self.has_content = False
        """Whether the slide has text or a `live`, `cue` or `claim` block."""
        self._titles: list[tuple[StyledRun, ...]] = []
        self._blocks: list[Block] = []
        self._footnotes: list[Block] = []
        self._step = 0
        self._pause_pending = False
        """Whether the next block starts a new step, because it follows an incremental list."""
        self._incremental = False
        self._columns: tuple[int, ...] = ()
        self._widths: tuple[int, int] = (1, 1)
        self._column = 0
        self._lives: list[Diagram] = []
        self._cues: list[Cue] = []
        self._claims: list[DeckClaim] = []
        self._pause_step = 0
        self._notes: dict[int, list[str]] = {}
        """The lines of the notes, by the step that the last pause before them reveals."""
        self._plain_comments: list[tuple[DeckSource, int]] = []
        self._need: ClusterSpec | None = None
        self._settings: dict[str, DeckSetting] = {}
        self._flags: set[str] = set()

    @property
    def _source(self) -> DeckSource:
        return self.context.source

    @property
    def _starting_file(self) -> DeckSource:
        """The file in which the slide starts. After an include, the parser might be reading a
        different file.
        """
        return DeckSource(self.path)

    def mark_started(self, line: int) -> None:
        """Mark the slide as started. The parser calls this for all content, including commands."""
        if not self.begun:
            self.begun, self.line, self.path = True, line, self._source.path

    def _record_content_location(self, line: int) -> None:
        """Record the file and line of the slide's first visible content as the slide's source
        location. Later calls have no effect.
        """
        if not self.has_content:
            self.has_content, self.line, self.path = True, line, self._source.path

    # --- text --------------------------------------------------------------------------------------

    def add_title(self, runs: tuple[StyledRun, ...], line: int, underline: str) -> None:
        """Add a title or subtitle. `underline` is the character below the heading, `=` or `-`."""
        if self.accepts_title:
            self._record_content_location(line)
            self._titles.append(runs)
            return
        text = line_text(runs)
        advice = "end the previous slide with <!-- end_slide -->"
        if underline == "-":
            advice += ", or leave an empty line above the ---"
        if self._lives or self._cues or self._claims:
            raise self._source.error(
                line, f"{quote_for_error(text)} would be a second title; {advice}"
            )
        if not self._titles and underline == "=":
            self._titles.append(runs)
            return
        self._source.warn(
            line, f"{quote_for_error(text)} is shown as a heading; to make it a title, {advice}"
        )
        self.add_blocks([Block("heading", (runs,), line=line)], line)

    @property
    def accepts_title(self) -> bool:
        """Whether the slide has no content yet, apart from at most one title."""
        return not (self._blocks or self._lives or self._cues or len(self._titles) > 1)

    def add_blocks(self, blocks: list[Block], line: int) -> None:
        self._record_content_location(line)
        self._footnotes += [replace(block, step=self._step) for block in blocks if block.footnote]
        blocks = [block for block in blocks if not block.footnote]
        if not blocks:
            return
        if len(self._columns) == COLUMNS and not self._column:
            raise self._source.error(
                line, "this content is not in a column; add <!-- column: 0 --> above it"
            )
        items = self._incremental and any(block.kind in ("item", "number") for block in blocks)
        starts_with_item = items and blocks[0].kind in ("item", "number")
        if self._pause_pending and not starts_with_item:  # An item starts its own step.
            self._step += 1
        column = self._column if len(self._columns) == COLUMNS else 0
        for block in blocks:
            if items and block.kind in ("item", "number"):
                self._step += 1
            self._blocks.append(replace(block, step=self._step, column=column))
            self._step = self._blocks[-1].last_reveal_step
        self._pause_pending = items

    def apply_command(self, item: DeckCommand) -> None:
        value = item.value if isinstance(item.value, str) else ""
        match item.name:
            case "pause":
                self._pause_pending = False
                self._step += 1
                self._pause_step = self._step
            case "incremental_lists":
                self._incremental = self._parse_boolean(value, item.line, item.name)
            case "column_layout":
                self._set_column_layout(item)
            case "column":
                self._select_column(value, item.line)
            case "reset_layout":
                self._columns, self._column = (), 0
            case "jump_to_middle" | "skip_slide":
                self._flags.add(item.name)
            case "speaker_note":
                lines = self._notes.setdefault(self._pause_step, [])
                lines += [line.rstrip() for line in value.strip().split("\n")]
            case name if name == PLAIN_COMMENT:
                self._plain_comments.append((self._source, item.line))
            case _:
                pass

    def _set_column_layout(self, command: DeckCommand) -> None:
        parts = command.value if isinstance(command.value, list) else []
        if not parts or not all(re.fullmatch(r"0*[1-9][0-9]{0,8}", part) for part in parts):
            raise self._source.error(
                command.line,
                "column_layout takes the widths of two columns, as in <!-- column_layout: "
                "[1, 1] -->",
            )
        self._columns = tuple(int(part) for part in parts)
        self._column = 0
        if len(parts) == COLUMNS:
            self._widths = (self._columns[0], self._columns[1])
        else:
            message = "only layouts with two columns are supported; the content uses the full width"
            self._source.warn(command.line, message)

    def _select_column(self, value: str, line: int) -> None:
        if not self._columns:
            self._source.warn(
                line, "no columns are defined; add <!-- column_layout: [1, 1] --> above this line"
            )
            return
        numbers = [str(number) for number in range(len(self._columns))]
        if value not in numbers:
            choices = " or ".join(numbers[:10])
            raise self._source.error(
                line, f"column must be {choices}, not {quote_for_error(value)}"
            )
        if self._column == int(value) + 1:
            raise self._source.error(line, "this column is already selected")
        self._column = int(value) + 1

    def _parse_boolean(self, text: str, line: int, label: str) -> bool:
        if text.lower() not in (*TRUE, *FALSE):
            raise self._source.error(
                line, f"{label} must be true or false, not {quote_for_error(text)}"
            )
        return text.lower() in TRUE

    def add_setting(self, item: DeckSetting) -> None:
        """Record a slide setting: `stage`, `part`, `question`, `appendix`, `keywords` or `plan`."""
        if item.key in self._settings:
            raise self._source.error(item.line, f"{item.key} is set twice on this slide")
        self._settings[item.key] = item

    # --- live, cue and claim blocks ----------------------------------------------------------------

    def add_diagram_block(self, lines: NumberedLines, line: int) -> None:
        self._record_content_location(line)
        source = self._source
        entries = [
            (line_number, words)
            for line_number, text in lines
            if (words := source.tokenize_unquoted(text, line_number))
        ]
        if not entries:
            raise source.error(line, "missing diagram name; add a name such as `cluster`")
        if len(entries) > 1:
            raise source.error(
                entries[1][0],
                "a live block can contain only one diagram; open another ```live block",
            )
        diagram = parse_diagram(
            source, entries[0][1], entries[0][0], self.context.diagrams, self.context.pairs
        )
        self._lives.append(diagram)

    def add_cue(self, lines: NumberedLines, line: int) -> None:
        self._record_content_location(line)
        errors_before = self.context.error_count
        try:
            parsed = parse_cue(self.context, lines, line)
        except DeckError:
            self._has_invalid_cue = True
            raise
        self._has_invalid_cue |= self.context.error_count > errors_before
        if parsed.need is not None:
            if self._need is not None or self._cues:
                raise self._source.error(
                    parsed.need.line,
                    "the `start` line must be the first line of the slide's first cue",
                )
            self._need = parsed.need
        if parsed.cue is None:
            return
        if any(other.alias == parsed.cue.alias for other in self._cues if other.alias):
            raise self._source.error(
                line, f"two cues are named {quote_for_error(parsed.cue.alias)}; rename one of them"
            )
        self._cues.append(parsed.cue)

    def add_claims(self, lines: NumberedLines, line: int) -> None:
        self._record_content_location(line)
        errors_before, claims = self.context.error_count, list[DeckClaim]()
        for line_number, text in lines:
            with self.context.collect_errors():
                if parsed := parse_claim(self.context, text, line_number):
                    claims.append(parsed)
        if not claims and self.context.error_count == errors_before:
            raise self._source.error(
                line, "this claim block is empty; add a claim or remove the block"
            )
        self._claims += claims

    # --- validation --------------------------------------------------------------------------------

    def build_slide(self, number: int, deck_state: DeckParseState) -> Slide:
        """Return the finished slide. Raise `DeckError` if its parts are inconsistent."""
        if self._has_invalid_cue:
            deck_state.need = self._need or UNKNOWN
        else:
            self._check_cue_names()
            self._check_node_and_room_names(deck_state)
        if not self._notes:  # Other tools treat any comment as a speaker note.
            for source, line in self._plain_comments:
                advice = (
                    "start it with `speaker_note: |` to make it a note, or with `//` to keep it"
                )
                source.warn(line, f"this comment is ignored; {advice}")
        title, subtitle, *_ = (*self._titles, (), ())
        settings = self._settings
        plan, appendix = settings.get("plan"), settings.get("appendix")
        notes = {
            step: _convert_old_key_presses("\n".join(lines)) for step, lines in self._notes.items()
        }
        return Slide(
            number,
            line_text(title),
            line_text(subtitle),
            (*self._blocks, *self._footnotes_with_reveal_steps()),
            self._step,
            tuple(self._lives),
            tuple(self._cues),
            tuple(self._claims),
            "\n\n".join(notes.values()),
            self._need,
            self._integer_setting("stage", STAGES),
            self._integer_setting("question", QUESTIONS_MAX),
            appendix is not None
            and self._parse_boolean(str(appendix.value), appendix.line, "appendix"),
            "jump_to_middle" in self._flags,
            self._starting_file.parse_duration_us(str(plan.value), plan.line, "plan") / US["s"]
            if plan
            else 0.0,
            "skip_slide" in self._flags,
            self.line,
            self._widths,
            self.path,
            str(settings["part"].value) if "part" in settings else "",
            note_steps=tuple(step for step, text in notes.items() for _ in split_paragraphs(text)),
            title_runs=title,
            subtitle_runs=subtitle,
            keywords=settings["keywords"].text if "keywords" in settings else "",
        )

    def _footnotes_with_reveal_steps(self) -> list[Block]:
        """Return the footnotes, each set to appear together with the first reference to it."""
        steps = {
            run: block.step
            for block in reversed(self._blocks)
            for runs in (*block.lines, *(cell for row in block.cells for cell in row))
            for run in runs
            if run[1] == "note"
        }
        return [
            replace(note, step=steps.get(note.lines[0][0], note.step)) for note in self._footnotes
        ]

    def _integer_setting(self, key: str, maximum: int) -> int:
        setting = self._settings.get(key)
        if setting is None:
            return 0
        text = str(setting.value)
        if not (text.isascii() and text.isdigit() and len(text) < 4 and 1 <= int(text) <= maximum):
            raise self._starting_file.error(
                setting.line,
                f"{key} must be a number from 1 to {maximum}, not {quote_for_error(text)}",
            )
        return int(text)

    def _key_press_names(self) -> list[str]:
        """Return the names of the cues and holds that wait for a key press."""
        names = [cue.alias for cue in self._cues if cue.alias and cue.trigger.kind == "key"]
        for step in (step for cue in self._cues for step in cue.steps):
            if isinstance(step, Hold) and step.alias:
                if step.alias in names:
                    message = f"two key presses are named {quote_for_error(step.alias)}; rename one of them"
                    raise self._starting_file.error(step.line, message)
                names.append(step.alias)
        return names

    def _check_cue_names(self) -> None:
        cues = [cue.alias for cue in self._cues if cue.alias]
        key_presses = self._key_press_names()
        for claim in self._claims:
            noun, known = ("key press", key_presses) if claim.when == "until" else ("cue", cues)
            if claim.alias and claim.alias != END and claim.alias not in known:
                hint = suggest_keyword(claim.alias, (*known, END))
                with self.context.collect_errors():
                    raise self._starting_file.error(
                        claim.line,
                        f"this slide has no {noun} named {quote_for_error(claim.alias)}; {hint}",
                    )

    def _check_node_and_room_names(self, state: DeckParseState) -> None:
        """Raise `DeckError` if a cue or claim refers to a node or room that can't exist on this
        slide.
        """
        if self._need is not None:
            state.need, state.added = self._need, 0
            state.filled.clear()
        acts = [step for cue in self._cues for step in cue.steps if isinstance(step, Act)]
        for act in acts:
            if act.verb == "add":
                state.added += 1
            with self.context.collect_errors():
                self._check_listed_sides(act, state.need.nodes + state.added)
        state.filled |= {act.args[0] for act in acts if act.verb == "fill"}
        nodes = state.need.nodes + state.added
        cluster_actions = [act for act in acts if act.verb != BEAM]
        references = [(name, act.line) for act in cluster_actions for name in act.targets]
        for condition, line in self._conditions_with_line_numbers():
            references += [(name, line) for name in condition.args if not condition.beam]
        for name, line in dict.fromkeys(references):
            with self.context.collect_errors():
                if parse_node_number(name) > nodes:
                    raise self._starting_file.error(
                        line, f"unknown node {name}; this slide has n1 to n{nodes}"
                    )
                if name not in state.filled and parse_room_number(name) > state.need.rooms:
                    raise self._starting_file.error(
                        line, f"unknown room {name}; this slide has {state.need.rooms} rooms"
                    )

    def _check_listed_sides(self, act: Act, node_count: int) -> None:
        """Raise `DeckError` if a split lists two sides that don't make up the cluster."""
        if act.fault is None or not act.fault.other_side:
            return
        try:
            resolve_nodes(act.fault, [f"n{number + 1}" for number in range(node_count)])
        except InvalidFaultError as error:
            raise self._starting_file.error(act.line, str(error)) from None

    def _conditions_with_line_numbers(self) -> list[tuple[Predicate, int]]:
        conditions = [(claim.predicate, claim.line) for claim in self._claims if claim.predicate]
        for cue in self._cues:
            if cue.trigger.predicate:
                conditions.append((cue.trigger.predicate, cue.line))
            conditions += [
                (step.predicate, step.line) for step in cue.steps if isinstance(step, Wait)
            ]
        return conditions


def _convert_old_key_presses(notes: str) -> str:
    """Rewrite `(Space.)` as `[Space]`, and `(Space: heal.)` as `[Space: heal]`."""

    def convert(match: re.Match[str]) -> str:
        reminder = re.sub(r"[][]", "", match[1]).strip(" \n.,:;")
        return f"[Space: {reminder}]" if reminder else "[Space]"

    return _OLD_KEY_PRESS.sub(convert, notes)
