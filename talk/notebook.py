"""`talk --export talk.livemd`: a Livebook notebook with the slides' words, what was measured, and Elixir that runs.

The program is the Mix project that the deck's Elixir is cut from. All of it stands in the notebook's setup cell, as data,
so that the nodes which cells start have it too; the first cell after it is the project's `try/setup.exs`. What a slide
shows of `lib/.../heir.ex` is text, and beneath it `try/heir.exs` is a cell, where there is one. Figures that were measured
with the program (`MEASURED.md`) come last.

Livebook reads names of notebooks and sections as they stand, so nothing is escaped there. It takes tables apart and puts
them together again, and forgets what escapes a bar.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path
from textwrap import indent
from typing import Final

from talk.check import DeckReport, SlideReport
from talk.deck.lint import for_readers
from talk.deck.model import Block, Run, Style
from talk.report import total
from talk.stage.claims import bound, found, mark_of

ELIXIR: Final = ("elixir", "ex", "exs")
SHOWN: Final = '<!-- livebook:{"force_markdown":true} -->'
"""Before code that is text, and no cell: Livebook runs Elixir, Erlang and Python."""
BAR: Final = "&#124;"
_SPECIAL: Final = re.compile(r"([\\`*_<>\[\]|])|^(#+ |[-+] |\d+[.)] )")
_STYLED: Final[dict[Style, str]] = {"strong": "**", "em": "*", "code": "`"}


def notebook(report: DeckReport, *, seed: int, notes: bool = False) -> str:
    """The text of a `.livemd` file."""
    deck = report.deck
    project = _project(block for slide in deck.slides for block in slide.blocks)
    parts = [f"# {deck.title or 'A talk'}"]
    if project is not None:
        parts.append(_cell(_program(project)))
    parts.append("## " + (deck.sub_title or "What was claimed, and what was measured"))
    parts.append(
        f"Each claim was measured when this notebook was written: {total(report)}, seed {seed}."
    )
    if project is not None and (project / "try" / "setup.exs").exists():
        parts.append(_cell((project / "try" / "setup.exs").read_text("utf-8")))
    tried: set[Path] = set()
    for slide in report.slides:
        if slide.slide.title != deck.title:  # the first one has nothing else
            parts += _slide(slide, tried, notes=notes)
    if project is not None and (project / "MEASURED.md").exists():
        parts.append(_measured((project / "MEASURED.md").read_text("utf-8")))
    return "\n\n".join(part for part in parts if part) + "\n"


# --- the program -----------------------------------------------------------------------------------


def _project(blocks: Iterable[Block]) -> Path | None:
    """The Mix project of the first Elixir that is cut out of one."""
    cut = (Path(block.file) for block in blocks if block.file and block.language in ELIXIR)
    found = (folder for file in cut for folder in file.parents if (folder / "mix.exs").exists())
    return next(found, None)


def _program(project: Path) -> str:
    """A list of all modules: what `defmodule` returns can be given to other nodes."""
    files = sorted((project / "lib").rglob("*.ex"))
    program = ",\n\n".join(file.read_text("utf-8").strip() for file in files)
    return f"modules = [\n{indent(program, '  ')}\n]"  # verbatim


def _tried(block: Block) -> Path:
    """The place of the cell beneath a piece of Elixir."""
    file = Path(block.file)
    project = next((folder for folder in file.parents if (folder / "mix.exs").exists()), file)
    return project / "try" / f"{file.stem}.exs"


def _cell(code: str) -> str:
    return f"```elixir\n{code.strip()}\n```"


def _measured(text: str) -> str:
    """A document as one section: its headings are one deeper, and what it shows is no cell."""
    return re.sub(r"^#", "##", text.strip(), flags=re.MULTILINE)


# --- slides ----------------------------------------------------------------------------------------


def _slide(report: SlideReport, tried: set[Path], *, notes: bool) -> Iterator[str]:
    slide = report.slide
    yield f"## {slide.title or f'Slide {slide.number}'}"
    yield _escaped(slide.subtitle)
    items: list[str] = []
    for block in slide.blocks:
        if block.kind in ("item", "number"):
            items.append(_item(block))
            continue
        yield "\n".join(items)
        items = []
        yield _block(block)
        cell = _tried(block) if block.file and block.language in ELIXIR else None
        if cell is not None and cell not in tried and cell.exists():
            tried.add(cell)
            yield _cell(cell.read_text("utf-8"))
    yield "\n".join(items)
    yield _claims(report)
    yield for_readers(slide.notes) if notes else ""


def _block(block: Block) -> str:
    lines = [_line(runs) for runs in block.lines]
    match block.kind:
        case "code":
            text = "\n".join("".join(part for part, _ in runs) for runs in block.lines)
            language = "elixir" if block.language in ELIXIR else block.language
            return f"{SHOWN}\n\n```{language}\n{text}\n```"
        case "table":
            return _table(block.rows)
        case "quote":
            return "\n".join(f"> {line}" for line in lines)
        case "heading":
            return f"### {' '.join(lines)}"
        case _:
            return "\n".join(lines)


def _item(block: Block) -> str:
    mark = f"{block.number}." if block.kind == "number" else "*"
    return f"{'  ' * block.depth}{mark} {' '.join(_line(runs) for runs in block.lines)}"


def _line(runs: Sequence[Run]) -> str:
    said = (
        f"{_STYLED[style]}{text if style == 'code' else _escaped(text)}{_STYLED[style]}"
        if style in _STYLED
        else _escaped(text)
        for text, style in runs
    )
    return "".join(said)


def _escaped(text: str) -> str:
    """Text that Markdown reads as text."""
    return _SPECIAL.sub(lambda match: f"\\{match[0]}", text)


def _table(rows: Sequence[Sequence[str]]) -> str:
    if not rows:
        return ""
    cells = [[_escaped(cell).replace("\\|", BAR) or " " for cell in row] for row in rows]
    head, *body = [f"| {' | '.join(row)} |" for row in cells]
    return "\n".join([head, "|" + " --- |" * len(rows[0]), *body])


def _claims(report: SlideReport) -> str:
    if not report.judgements:
        return ""
    rows = [(mark_of(j), j.text, found(j), bound(j)) for j in report.judgements]
    return _table([("", "claim", "measured", "it had to be"), *rows])
