"""Builds the manual and the talk's hand-out as static web pages, with Zensical.

The pages in docs/ are written in GitHub's Markdown, so that they can also be read in the repository
and with `help`. This module adapts a temporary copy for Zensical, and takes the navigation from the
index, docs/README.md. A link to a missing page or heading fails the build.
"""

from __future__ import annotations

import posixpath
import re
import shutil
import sys
from html import escape
from importlib.metadata import distribution
from importlib.util import find_spec
from itertools import groupby
from pathlib import Path
from threading import Event
from typing import Any, Final

import yaml
from markdown_it import MarkdownIt

from masterless.cli.errors import EXIT_FAILURE, CommandError
from masterless.site.vendor import run_tool, scratch_directory
from tui.help.manual_pages import ROOT, manual_directory, parse_index

HANDOUT: Final = "handout.html"
THEME_FIXES: Final = tuple(Path(__file__).with_name("page").glob("manual.*"))
"""The script and the style sheet that make the theme accessible."""
IMPORTED_PAGES: Final = {"../talk/elixir/MEASURED.md": "reference/elixir-experiments.md"}
"""Pages outside docs/ that the manual links to, each with its path in the site."""
SCENARIO: Final = re.compile(r"^\./demo\.sh sim '(#[^']+)'\n```$", re.MULTILINE)
"""The last line of a code block that opens a shared run. The group is the fragment of its link."""
_LINK: Final = re.compile(r"\[([^\]]*)\]\((\.\./[^)#]*)(#[^)]*)?\)")
_CODE: Final = re.compile(r"(`+).+?\1")
_CONFIG: Final = """
site_name: masterless manual
use_directory_urls: false
theme:
  font: false # A web font would come from another host.
  features: [content.code.copy, navigation.footer, navigation.top, search.highlight]
  palette:
    - {media: "(prefers-color-scheme: light)", scheme: default}
    - {media: "(prefers-color-scheme: dark)", scheme: slate}
extra: {generator: false, homepage: ../index.html}
extra_css: [manual.css]
extra_javascript: [manual.js]
validation: {invalid_links: true, invalid_link_anchors: true}
markdown_extensions: [tables, pymdownx.highlight, pymdownx.superfences, toc: {permalink: true}]
"""


def build_manual(out: Path, stop: Event | None = None) -> None:
    """Write the manual, the hand-out and the theme's licence notices to the directory `out`.
    Raise `CancelledError` if another thread sets `stop`.
    """
    build_pages(out, stop)
    talk = (
        sys.executable,
        str(ROOT / "masterless/__main__.py"),
        "talk",
        "--recorded",
        "--export",
        HANDOUT,
    )
    with scratch_directory() as directory:
        run_tool("export the talk's hand-out", *talk, directory=directory, stop=stop)
        page = (directory / HANDOUT).read_text("utf-8")
    (out / HANDOUT).write_text(with_site_links(page, "../"), "utf-8")


def with_site_links(html: str, root_url: str) -> str:
    """Add links to the rest of the site to an exported page. `root_url` is the path to the site's root."""
    links = f'<a href="{root_url}index.html">Live cluster</a> · <a href="{root_url}manual/index.html">Manual</a>'
    return html.replace(
        "<body>", f'<body>\n<p style="margin: .5rem; text-align: right">{links}</p>', 1
    )


def require_site_extra() -> None:
    """Raise `CommandError` if the package that builds the manual isn't installed."""
    if find_spec("zensical") is None:
        raise CommandError(
            "building the manual requires the package zensical. Install masterless with its "
            "`site` extra, as in `uv tool install '.[site]'`.",
            EXIT_FAILURE,
        )


def build_pages(out: Path, stop: Event | None = None) -> None:
    """Write everything except the hand-out. Raise `CommandError` if a link is broken."""
    require_site_extra()
    with scratch_directory() as project:
        _copy_pages(project / "docs")
        index = (project / "docs" / "README.md").read_text("utf-8")
        config = project / "mkdocs.yml"
        config.write_text(_CONFIG + yaml.safe_dump({"nav": _parse_navigation(index)}), "utf-8")
        build = (sys.executable, "-Pm", "zensical", "build", "--strict", "-f", str(config))
        run_tool("build the manual", *build, directory=project, stop=stop)
        shutil.copytree(project / "site", out, dirs_exist_ok=True)
    # These files need the site's address, which is unknown.
    for name in ("404.html", "sitemap.xml"):
        (out / name).unlink(missing_ok=True)
    (out / "licenses.txt").write_text(_licence_notices(), "utf-8")


def _copy_pages(docs: Path) -> None:
    """Copy the manual to `docs`, and adapt each page. The copy is writable even if the original is not."""
    source = manual_directory()
    paths = filter(Path.is_file, source.rglob("*"))
    files = {path.relative_to(source).as_posix(): path for path in paths}
    files |= {name: ROOT / path.removeprefix("../") for path, name in IMPORTED_PAGES.items()}
    files |= {path.name: path for path in THEME_FIXES}
    for name, path in files.items():
        target = docs / name
        target.parent.mkdir(parents=True, exist_ok=True)
        if name.endswith(".md"):
            target.write_text(adapt_for_site(path.read_text("utf-8"), name), "utf-8")
        else:
            shutil.copyfile(path, target)


def adapt_for_site(markdown: str, page_path: str) -> str:
    """Adapt the page at the path `page_path` in the manual. A command that opens a shared run gets a link
    to the live cluster, and a link to a source file becomes plain text.
    """
    top = "../" * page_path.count("/")

    def replace_link(link: re.Match[str]) -> str:
        label, target, fragment = link.groups("")
        path = posixpath.normpath(posixpath.join(posixpath.dirname(page_path), target))
        if path in IMPORTED_PAGES:
            return f"[{label}]({top}{IMPORTED_PAGES[path]}{fragment})"
        return label if path.startswith("../") else link[0]

    def add_button(command: re.Match[str]) -> str:
        link = f'<a class="md-button md-button--primary" href="{top}../index.html{escape(command[1])}">'
        return f"{command[0]}\n\n<p>{link}Run this scenario in your browser</a></p>"

    markdown = _indent_lists(_unescape_code_in_tables(markdown))
    return SCENARIO.sub(add_button, _LINK.sub(replace_link, markdown))


def _unescape_code_in_tables(text: str) -> str:
    """Remove the backslash that GitHub requires before a pipe in a table's code. Zensical would show it."""
    lines = text.split("\n")
    for token in MarkdownIt().enable("table").parse(text):
        if token.type == "tr_open" and token.map is not None:
            row = token.map[0]
            lines[row] = _CODE.sub(lambda code: code[0].replace("\\|", "|"), lines[row])
    return "\n".join(lines)


def _indent_lists(text: str) -> str:
    """Rewrite lists for Zensical's parser, which requires four spaces for each level, and an empty
    line before a list and after an item that has several blocks.
    """
    lines = text.split("\n")
    indents = [0] * len(lines)
    separated: set[int] = set()
    for token in MarkdownIt().parse(text):
        if token.map is None:
            continue
        first, end = token.map
        if token.type.endswith("_list_open") and token.level == 0:
            separated.add(first)
        elif token.type == "list_item_open":
            for number in range(first + 1, end):
                indents[number] += 3 - len(token.info + token.markup)
            if any(not line.strip() for line in lines[first:end]):
                separated |= {first, end}
    return "\n".join(
        "\n" * (number in separated) + " " * indents[number] + line
        for number, line in enumerate(lines)
    )


def _parse_navigation(index_markdown: str) -> list[dict[str, Any]]:
    """Return the navigation tree, with the parts and the topics of `index_markdown`."""
    sections: list[dict[str, Any]] = []
    for part, in_part in groupby(parse_index(index_markdown), lambda entry: entry.part):
        items: list[dict[str, Any]] = []
        for topic, entries in groupby(in_part, lambda entry: entry.topic):
            pages = [{entry.title: entry.path} for entry in entries]
            items += [{topic: pages}] if topic else pages
        sections.append({part: items})
    return [
        {"Contents": "README.md"},
        *sections,
        {"Hand-out of the talk": HANDOUT},
        {"Live cluster": "../index.html"},
    ]


def _licence_notices() -> str:
    """Return the licences of the theme, its scripts and the icons that the pages use."""
    paths = [
        path
        for path in distribution("zensical-ui").files or ()
        if path.name.startswith("LICENSE") and path.parent.name not in ("fontawesome", "simple")
    ]
    return "\n".join(f"==> {path} <==\n\n{path.read_text('utf-8')}" for path in paths)
