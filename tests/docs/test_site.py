"""Tests of the manual's web version: links, navigation, search index and embedded simulations."""

from __future__ import annotations

import json
import re
import shutil
from collections import Counter
from html import unescape
from pathlib import Path
from urllib.parse import urlsplit

import pytest
from markdown_it import MarkdownIt

from masterless.cli.errors import CommandError
from masterless.site.manual import HANDOUT, SCENARIO, adapt_for_site, build_pages
from tests.support.example_files import EXAMPLES, OPERATOR_FILES, read_example
from tui.help import manual_pages

DOCS = Path(__file__).parents[2] / "docs"
CONCEPTS = sorted((DOCS / "concepts").glob("*.md"))


@pytest.mark.parametrize("page", CONCEPTS, ids=lambda page: page.stem)
def test_concept_page_links_to_a_live_scenario(page: Path) -> None:
    text = page.read_text("utf-8")
    links = re.findall(
        r'href="\.\./\.\./index\.html(#[^"]+)"', adapt_for_site(text, "concepts/x.md")
    )
    assert links
    assert list(map(unescape, links)) == SCENARIO.findall(text)


def test_link_outside_the_manual_is_imported_or_becomes_text() -> None:
    text = "[A](../../ARCHITECTURE.md) [B](../../talk/elixir/MEASURED.md#x) [C](../missing.md)"
    expected = "A [B](../reference/elixir-experiments.md#x) [C](../missing.md)"
    assert adapt_for_site(text, "concepts/x.md") == expected


def count_blocks(html: str) -> Counter[str]:
    return Counter(re.findall(r"<(h[1-6]|ol|ul|li|tr|pre|img)[ >]", html))


def cell_texts(html: str) -> list[str]:
    cells = re.findall(r"(?s)<t[dh][ >].*?</t[dh]>", html)
    return [unescape(re.sub("<[^>]+>", "", cell)) for cell in cells]


@pytest.mark.slow
@pytest.mark.long
def test_pages_are_complete_and_self_contained(tmp_path: Path) -> None:
    """The build fails on a broken link. Each page is checked with markdown-it, which parses
    Markdown as GitHub does.
    """
    out = tmp_path / "manual"
    build_pages(out)
    parser = MarkdownIt("commonmark").enable("table")
    navigation = (out / "index.html").read_text("utf-8").partition("<article")[0]
    for source in sorted(set(DOCS.rglob("*.md")) - {DOCS / "README.md"}):
        name = source.relative_to(DOCS).with_suffix(".html").as_posix()
        article = (out / name).read_text("utf-8").partition("<article")[2].partition("</article")[0]
        expected = parser.render(source.read_text("utf-8"))
        assert count_blocks(article) == count_blocks(expected), name
        assert cell_texts(article) == cell_texts(expected), name
        assert f'{name}"' in navigation

    targets = set()
    for page in out.rglob("*.html"):
        for tag, url in re.findall(r'<(\w+) [^>]*?(?:href|src)="([^"]*)"', page.read_text("utf-8")):
            parts = urlsplit(url)
            assert tag == "a" or not parts.netloc, (page, url)
            if parts.path and not parts.netloc:
                targets.add((page.parent / parts.path).resolve())
    missing = {path for path in targets if not path.exists()}
    assert missing == {(tmp_path / "index.html").resolve(), (out / HANDOUT).resolve()}
    assert "CLUSTERDOWN" in json.dumps(json.loads((out / "search.json").read_text("utf-8")))
    assert "rxjs" in (out / "licenses.txt").read_text("utf-8")


@pytest.mark.slow
@pytest.mark.parametrize("target", ["absent.md", "other.md#absent"])
def test_broken_link_fails_the_build(
    target: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    docs = tmp_path / "docs"
    docs.mkdir()
    (docs / "README.md").write_text(f"# Index\n\n[Good](other.md#other), [bad]({target})\n")
    (docs / "other.md").write_text("# Other\n")
    monkeypatch.setattr(manual_pages, "INSTALLED_DOCS", docs)
    with pytest.raises(CommandError, match="absent"):
        build_pages(tmp_path / "out")
    assert not (tmp_path / "out").exists()


@pytest.mark.slow
def test_example_files_are_published_unchanged(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    docs, out = tmp_path / "docs", tmp_path / "out"
    shutil.copytree(EXAMPLES, docs / "examples", ignore=shutil.ignore_patterns("shop"))
    (docs / "operations").mkdir()
    (docs / "README.md").write_text("# Index\n\n- [Files](operations/files.md)\n")
    links = "".join(f"- [File](../examples/{name})\n" for name in OPERATOR_FILES)
    (docs / "operations/files.md").write_text(f"# Files\n\n{links}")
    monkeypatch.setattr(manual_pages, "INSTALLED_DOCS", docs)
    build_pages(out)
    page = (out / "operations/files.html").read_text("utf-8")
    for name in OPERATOR_FILES:
        assert f'href="../examples/{name}"' in page
        assert (out / "examples" / name).read_text("utf-8") == read_example(name)


def test_missing_generator_is_named(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("masterless.site.manual.find_spec", lambda _name: None)
    with pytest.raises(CommandError, match="zensical"):
        build_pages(tmp_path)
