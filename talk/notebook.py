"""`talk --export talk.livemd`: export the slides, their measurements and runnable Elixir as a
Livebook notebook.

The Elixir program is the Mix project that the deck's code excerpts come from. The notebook's setup
cell contains the whole program as data, so that it can be loaded on the nodes that other cells
start. The next cell is the project's `try/setup.exs`. An excerpt of `lib/.../heir.ex` appears as
plain code, followed by `try/heir.exs` as a runnable cell if that file exists. The measurements in
`MEASURED.md` come last.

Livebook reads notebook and section titles literally, so they aren't escaped. Livebook also rewrites
tables and drops backslashes before vertical bars, so table cells use an HTML entity instead.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path
from textwrap import indent
from typing import Final

from cluster.util.text_files import read_text
from talk.check import DeckReport, SlideReport
from talk.deck.markdown import join_lines
from talk.deck.model import Block, Style, StyledRun
from talk.deck.notes import split_paragraphs
from talk.deck.parser import BYTES_MAX
from talk.deck.titles import deck_title, with_heading_as_title
from talk.report import summary_line
from talk.results import texts_by_source, written_results
from talk.transcript import Section, slide_contents

ELIXIR: Final = ("elixir", "ex", "exs")
FORCE_MARKDOWN: Final = '<!-- livebook:{"force_markdown":true} -->'
"""Marker that stops Livebook from turning the next Elixir, Erlang or Python block into a runnable
cell.
"""
BAR: Final = "&#124;"
_SPECIAL: Final = re.compile(r"^(\d+)(?=[.)] )|[\\`*_<>\[\]|]|^(?:#+ |[-+] )")
_NEEDS_ENTITY: Final = re.compile(r"~(?=~)|&(?=#?\w+;)")
"""Pattern for the start of struck-through text or of an HTML entity."""
_STYLED: Final[dict[Style, str]] = {"strong": "**", "em": "*", "code": "`", "strike": "~~"}


def render_notebook(report: DeckReport, *, seed: int, with_notes: bool = False) -> str:
    """Return the contents of the `.livemd` notebook for a checked deck.

    Raise `OSError` if a file of the Mix project can't be read.
    """
    deck = report.deck
    project = _find_mix_project(block for slide in deck.slides for block in slide.blocks)
    parts = [f"# {deck_title(deck)}"]  # Livebook shows titles verbatim, so they aren't escaped.
    if project is not None:
        parts.append(_code_cell(_elixir_modules_source(project)))
    parts.append("## " + (deck.sub_title or "Claims and measurements"))
    if deck.slides[0].is_generated_title:
        parts += map(_format_block, deck.slides[0].blocks)
    parts.append(
        f"Each claim was measured when this notebook was written: {summary_line(report)}, seed {seed}."
    )
    if project is not None and (project / "try" / "setup.exs").exists():
        parts.append(_code_cell(read_text(project / "try" / "setup.exs", BYTES_MAX)))
    used_scripts: set[Path] = set()
    for slide in report.slides:
        if not slide.slide.is_generated_title:
            parts += _slide_markdown_parts(slide, deck.parts, used_scripts, with_notes=with_notes)
    if project is not None and (project / "MEASURED.md").exists():
        parts.append(_demote_headings(read_text(project / "MEASURED.md", BYTES_MAX)))
    return "\n\n".join(part for part in parts if part) + "\n"


# --- the program -----------------------------------------------------------------------------------


def _find_mix_project(blocks: Iterable[Block]) -> Path | None:
    """Return the directory of the Mix project that contains the first Elixir excerpt, or None."""
    files = (Path(block.file) for block in blocks if block.file and block.language in ELIXIR)
    folders = (folder for file in files for folder in file.parents)
    return next((folder for folder in folders if (folder / "mix.exs").exists()), None)


def _elixir_modules_source(project: Path) -> str:
    """Return Elixir code that defines all of a project's modules and collects them in a list.

    The notebook uses the list to send the modules' bytecode to other nodes.
    """
    files = sorted((project / "lib").rglob("*.ex"))
    program = ",\n\n".join(read_text(file, BYTES_MAX).strip() for file in files)
    return f"modules = [\n{indent(program, '  ')}\n]"


def _example_script_path(block: Block) -> Path:
    """Return the path of the example script for an Elixir code excerpt.

    The notebook shows this script as a runnable cell below the excerpt.
    """
    file = Path(block.file)
    return (_find_mix_project([block]) or file) / "try" / f"{file.stem}.exs"


def _code_cell(code: str) -> str:
    return f"```elixir\n{code.strip()}\n```"


def _demote_headings(text: str) -> str:
    """Convert a Markdown document to a notebook section by demoting its headings one level."""
    return re.sub(r"^#", "##", text.strip(), flags=re.MULTILINE)


# --- slides ----------------------------------------------------------------------------------------


def _slide_markdown_parts(
    report: SlideReport, agenda: Sequence[str], used_scripts: set[Path], *, with_notes: bool
) -> Iterator[str]:
    slide = with_heading_as_title(report.slide)
    yield f"## {slide.title or f'Slide {slide.number}'}"
    yield _escape_markdown(slide.subtitle)
    results = texts_by_source(written_results(report))
    for content in slide_contents(slide, agenda, results, {}, with_notes=with_notes):
        if isinstance(content, Section):
            escaped = content._replace(items=[_escape_markdown(item) for item in content.items])
            yield f"**{_escape_markdown(content.title)}**" if content.title else ""
            yield "\n".join(escaped.marked_items("*"))
        elif isinstance(content, tuple):
            yield from _block_parts(content, used_scripts)
        elif isinstance(content, str):
            yield from map(_note_to_markdown, split_paragraphs(content))


def _note_to_markdown(paragraph: str) -> str:
    """Escape a paragraph of the notes. As in the handout, only text in backticks has a style."""
    parts = re.split(r"(`[^`]+`)", paragraph)
    return "".join(
        part if index % 2 else _escape_markdown(part) for index, part in enumerate(parts)
    )


def _block_parts(blocks: Iterable[Block], used_scripts: set[Path]) -> Iterator[str]:
    items: list[str] = []
    for block in blocks:
        if block.kind in ("item", "number"):
            items.append(_format_list_item(block))
            continue
        yield "\n".join(items)
        items = []
        yield _format_block(block)
        cell = _example_script_path(block) if block.file and block.language in ELIXIR else None
        if cell is not None and cell not in used_scripts and cell.exists():
            used_scripts.add(cell)
            yield _code_cell(read_text(cell, BYTES_MAX))
    yield "\n".join(items)


def _format_block(block: Block) -> str:
    links = iter(block.links)
    lines = [_line_to_markdown(runs, links) for runs in block.lines]
    match block.kind:
        case "code":
            text = "\n".join("".join(part for part, _ in runs) for runs in block.lines)
            language = "elixir" if block.language in ELIXIR else block.language
            fence = max(["``", *re.findall("`+", text)], key=len) + "`"
            return f"{FORCE_MARKDOWN}\n\n{fence}{language}\n{text}\n{fence}"
        case "table":
            return _format_table(block.rows)
        case "rule":
            return "---"
        case "quote":
            return "\n".join(f"> {line}" for line in lines)
        case "heading":
            return f"### {' '.join(lines)}"
        case _:
            return "\n".join(lines)


def _format_list_item(block: Block) -> str:
    mark = f"{block.number}." if block.kind == "number" else "*"
    text = _line_to_markdown(join_lines(block.lines), iter(block.links))
    return f"{'    ' * block.depth}{mark} {text}"


def _line_to_markdown(runs: Sequence[StyledRun], urls: Iterator[str]) -> str:
    """Convert styled text to Markdown. Each run with the style `link` consumes one URL."""
    parts: list[str] = []
    for text, style in runs:
        if style == "link" and (url := next(urls, "")):
            parts.append(f"[{_escape_markdown(text)}](<{url}>)")
        else:
            mark = _STYLED.get(style, "")
            parts.append(f"{mark}{text if style == 'code' else _escape_markdown(text)}{mark}")
    return "".join(parts)


def _escape_markdown(text: str) -> str:
    """Escape the characters that Markdown would interpret as markup."""
    text = _NEEDS_ENTITY.sub(lambda match: f"&#{ord(match[0])};", text)
    # The backslash follows the number of a would-be list item, because it can't escape a digit.
    return _SPECIAL.sub(lambda match: f"{match[1]}\\" if match[1] else f"\\{match[0]}", text)


def _format_table(rows: Sequence[Sequence[str]]) -> str:
    if not rows:
        return ""
    cells = [[_escape_markdown(cell).replace("\\|", BAR) or " " for cell in row] for row in rows]
    head, *body = [f"| {' | '.join(row)} |" for row in cells]
    return "\n".join([head, "|" + " --- |" * len(rows[0]), *body])
