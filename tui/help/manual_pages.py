"""Finds the pages of the manual by name, in a checkout and in an installed copy.

The name of a page is its path under docs/ without the extension, such as `concepts/rooms`.
An address is the name of a page, optionally followed by `#` and the anchor of a heading.
"""

from __future__ import annotations

import posixpath
import re
from collections import Counter
from pathlib import Path
from typing import Final, NamedTuple

ROOT: Final = Path(__file__).resolve().parents[2]
PACKAGES: Final = ("cluster", "tui", "talk")
INSTALLED_DOCS: Final = Path(__file__).with_name("manual")
"""The folder into which the build copies docs/."""
INDEX: Final = "index"
"""The name of docs/README.md."""


class IndexEntry(NamedTuple):
    """A page as docs/README.md lists it."""

    part: str
    """The heading above the entry, such as "Guide"."""
    topic: str
    """The first cell of the entry's table row, or an empty string for a list item."""
    title: str
    path: str


def parse_index(markdown: str) -> list[IndexEntry]:
    """Return the pages in the lists and tables of the manual's index, in their order."""
    entries: list[IndexEntry] = []
    part = ""
    for line in markdown.splitlines():
        if line.startswith("#"):
            part = line.lstrip("# ")
        elif item := re.match(r"\| (.+?) \||- |\d+\. ", line):
            for title, path in re.findall(r"\[([^\]]+)\]\(([^)]+)\)", line):
                entries.append(IndexEntry(part, item[1] or "", title, path))
    return entries


def page_name(relative_path: str) -> str:
    """Return the name of the page at a path relative to docs/."""
    folder, stem = posixpath.split(posixpath.normpath(relative_path).removesuffix(".md"))
    return (folder or INDEX) if stem == "README" else posixpath.join(folder, stem)


def manual_directory() -> Path:
    return INSTALLED_DOCS if INSTALLED_DOCS.is_dir() else ROOT / "docs"


def page_files() -> dict[str, Path]:
    """Return a mapping from each manual page's full name to its file. Top-level pages come first."""
    docs = manual_directory()
    paths = sorted(docs.rglob("*.md"), key=lambda path: (path.parent, path.name))
    return {page_name(path.relative_to(docs).as_posix()): path for path in paths}


def heading_anchor(heading: str) -> str:
    """Return the URL fragment (anchor) that GitHub generates for a heading."""
    return re.sub(r"[^\w -]", "", heading.lower()).strip().replace(" ", "-")


def find_section(markdown: str, anchor: str) -> str:
    """Return the section with this anchor and its subsections, or an empty string if there is none."""
    section: list[str] = []
    level, in_code = 0, False
    for line in markdown.splitlines():
        in_code ^= line.lstrip().startswith("```")
        heading = None if in_code else re.match(r"(#+) (.+)", line)
        if heading and section and len(heading[1]) <= level:
            break
        if heading and not section and heading_anchor(heading[2]) == anchor:
            level = len(heading[1])
        if level:
            section.append(line)
    return "\n".join(section).rstrip()


def full_names_by_short_name() -> dict[str, str]:
    """Return a mapping from short names of manual pages to their full names. A short name is the
    part after the last slash. Short names that several pages share are omitted.
    """
    stems = {name: posixpath.basename(name) for name in page_files()}
    counts = Counter(stems.values())
    return {stem: name for name, stem in stems.items() if counts[stem] == 1}


def resolve_page_link(source: str, target: str) -> str | None:
    """Resolve a Markdown link to the name of a manual page. `source` is the page that contains the
    link. Return None if `target` is not a manual page.
    """
    files = page_files()
    is_folder_index = source != INDEX and source in files and files[source].stem == "README"
    folder = source if is_folder_index else posixpath.dirname(source)
    name = page_name(posixpath.join(folder, target))
    return name if target.endswith(".md") and name in files else None
