"""Searches the manual for `help`: its full text, and the generated tables of codes."""

from __future__ import annotations

import re
from collections.abc import Iterator
from fnmatch import fnmatchcase
from typing import Final, NamedTuple

from tui.cli.manual_pages import page_files

_EXCERPT_CHARACTERS: Final = 70
"""The length of an excerpt on each side of the match."""
_HEADING_WEIGHT: Final = 10
"""The number of matches in the text that a match in the heading or the page's name is worth."""
_CODE_PAGES: Final = ("reference/status", "reference/subcodes", "reference/http-api")
"""The generated pages that have tables of codes."""
_SOURCE_PAGE: Final = "reference/rule-tests"
"""The page that only quotes tests. Its results come last, because its headings are long names."""
_PageHeadingText = tuple[str, str, str]


class SearchResult(NamedTuple):
    page: str
    heading: str
    excerpt: str
    score: int


def search_manual(query: str) -> list[SearchResult]:
    """Return the sections that contain `query`, the best first. If no section contains the phrase,
    return the sections that contain all of its words. A word also matches the start of a longer word.
    """
    sections = list(_read_sections())
    words = query.split()
    return _search(sections, [" ".join(words)]) or _search(sections, words) if words else []


def look_up_code(code: str) -> list[SearchResult]:
    """Return the table rows that define a reason code, a subcode or an HTTP error code. The excerpt
    of each result is the whole row. A reason code also gets one result for each section that has
    subcodes for it.
    """
    results = []
    subcodes: dict[tuple[str, str], list[str]] = {}
    for page, heading, row in _read_code_rows():
        declared = _declared_codes(row)
        if "Subcode" in row and row["Code"] == f"`{code}`":
            subcodes.setdefault((page, heading), []).extend(declared)
        if any(fnmatchcase(code, pattern.lower()) for pattern in declared):
            fields = [f"{column}: {cell}." for column, cell in row.items() if column != "Meaning"]
            text = _plain_text(" ".join((row["Meaning"], *fields)))
            results.append(SearchResult(page, heading, text, score=0))
    for (page, heading), names in subcodes.items():
        if names:
            text = f"Subcodes of {code}: {', '.join(dict.fromkeys(names))}."
            results.append(SearchResult(page, heading, text, score=0))
    return results


def code_names() -> Iterator[str]:
    """Yield the codes that `look_up_code` finds. A pattern contributes its fixed part."""
    for _page, _heading, row in _read_code_rows():
        for pattern in _declared_codes(row):
            yield pattern.removesuffix("*")


def _declared_codes(row: dict[str, str]) -> list[str]:
    """Return the codes that a row defines. A code that ends with * is a pattern."""
    return re.findall(r"`([^`]+)`", row.get("Subcode", row["Code"]))


def _read_code_rows() -> Iterator[tuple[str, str, dict[str, str]]]:
    """Yield the page name, the heading and the cells by column, for each row of a table of codes."""
    for page, path in page_files().items():
        if page not in _CODE_PAGES:
            continue
        heading = ""
        columns: list[str] = []
        for line in path.read_text(encoding="utf-8").splitlines():
            cells = line.strip("| ").split(" | ")
            if line.startswith("#"):
                heading = line.lstrip("# ")
            elif not line.startswith("|"):
                columns = []
            elif cells[0] == "Code":
                columns = cells
            elif len(cells) == len(columns):
                yield page, heading, dict(zip(columns, cells, strict=True))


def _search(sections: list[_PageHeadingText], phrases: list[str]) -> list[SearchResult]:
    patterns = [_phrase_pattern(each) for each in phrases]
    results = []
    for page, heading, text in sections:
        scores = [
            _HEADING_WEIGHT * len(p.findall(heading)) + len(p.findall(text)) for p in patterns
        ]
        if all(scores):
            names_page = all(p.search(page.replace("-", " ")) for p in patterns)
            score = sum(scores) + _HEADING_WEIGHT * names_page
            results.append(
                SearchResult(page, heading, _excerpt_around_match(text, patterns[0]), score)
            )
    return sorted(results, key=lambda result: (result.page == _SOURCE_PAGE, -result.score))


def _phrase_pattern(phrase: str) -> re.Pattern[str]:
    """Return a pattern for `phrase` that ignores case, spacing and the hyphens between words. R+W
    matches "R + W", and "exactly once" matches "exactly-once".
    """
    unhyphenated = re.sub(r"(?<=\w)-(?=\w)", " ", phrase)
    tokens = map(re.escape, re.findall(r"\w+|\S", unhyphenated))
    return re.compile(r"(?<![^\W_])" + "[ -]?".join(tokens), re.IGNORECASE)


def _read_sections() -> Iterator[_PageHeadingText]:
    """Yield the page name, the heading and the plain text of each section."""
    for page, path in page_files().items():
        sections: list[list[str]] = [[page]]
        in_code = False
        for line in path.read_text(encoding="utf-8").splitlines():
            if line.lstrip().startswith("```"):
                in_code = not in_code
            elif not in_code and re.match(r"#+ ", line):
                sections.append([line.lstrip("#")])
            elif not in_code and line.lstrip().startswith("|"):
                sections[-1].append(_table_row_text(line))
            else:
                sections[-1].append(line)
        for heading, *lines in sections:
            if lines:
                yield page, _plain_text(heading), _plain_text(" ".join(lines))


def _table_row_text(line: str) -> str:
    """Return a table row as "first cell: second; third.", or an empty string for the header's rule."""
    cells = [
        cell.strip().removesuffix(".") for cell in re.split(r"(?<!\\)\|", line) if cell.strip(" :-")
    ]
    text = ": ".join(filter(None, (*cells[:1], "; ".join(cells[1:]))))
    return text and text.replace("\\|", "|") + "."


def _plain_text(markdown: str) -> str:
    text = re.sub(r"!?\[([^\]]*)\]\([^)]*\)", r"\1", markdown)
    return " ".join(re.sub(r"<!--.*?-->|<a id=[^>]*></a>|\*\*|`", "", text).split())


def _excerpt_around_match(text: str, pattern: re.Pattern[str]) -> str:
    """Return the whole words around the first match, or the start of `text` if it has no match."""
    match = pattern.search(text)
    first, last = match.span() if match else (0, _EXCERPT_CHARACTERS)
    start = text.rfind(" ", 0, max(first - _EXCERPT_CHARACTERS, 0)) + 1
    end = text.find(" ", last + _EXCERPT_CHARACTERS)
    return ("..." if start else "") + (text[start:] if end < 0 else f"{text[start:end]}...")
