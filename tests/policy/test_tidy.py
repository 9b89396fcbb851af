"""Repository conventions that the linters don't check."""

from __future__ import annotations

import re
import subprocess
from functools import cache
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
TOP_LEVEL = {
    ".ci",
    ".gitattributes",
    ".gitignore",
    "ARCHITECTURE.md",
    "README.md",
    "cluster",
    "demo.sh",
    "docs",
    "masterless",
    "pyproject.toml",
    "requirements.lock",
    "talk",
    "tests",
    "tui",
}

# The pattern is split so that it doesn't match this file.
MACHINE = re.compile(
    "|".join(
        [
            "/" + "work/",
            "/" + "home/[a-z]",
            "/" + "root/",
            "/" + "Users/",
            "/" + "opt/",
            "py" + r"pi\.org",
            "python" + r"hosted\.org",
            "index" + "-url",
            "extra" + "-index",
            "find" + "-links",
        ]
    )
)


@cache
def files() -> list[Path]:
    """Return all tracked files and the untracked files that are not ignored."""
    if not (ROOT / ".git").exists():
        pytest.skip("not a git checkout")
    listed = subprocess.run(
        ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"],
        cwd=ROOT,
        capture_output=True,
        check=True,
    )
    names = {name for name in listed.stdout.decode().split("\0") if name}
    return sorted(path for name in names if (path := ROOT / name).is_file())


def lines(path: Path) -> list[str]:
    try:
        return path.read_text().splitlines()
    except UnicodeDecodeError:
        return []


def prose(page: Path) -> str:
    """Return a Markdown page without its code blocks."""
    return re.sub(r"^```.*?^```", "", page.read_text(), flags=re.DOTALL | re.MULTILINE)


@pytest.mark.slow
def test_no_file_names_a_machine_or_a_registry() -> None:
    found = [
        f"{path.relative_to(ROOT)}:{number}: {line.strip()[:80]}"
        for path in files()
        for number, line in enumerate(lines(path), 1)
        if MACHINE.search(line)
    ]
    assert found == []


@pytest.mark.slow
def test_top_level_contains_only_the_allowed_entries() -> None:
    top = {path.relative_to(ROOT).parts[0] for path in files()}
    assert top - TOP_LEVEL == set()


@pytest.mark.slow
def test_markdown_links_point_to_existing_files() -> None:
    pages = [path for path in files() if path.suffix == ".md"]
    links = [
        (page, link)
        for page in pages
        for link in re.findall(r"\]\(([^)#]+)(?:#[^)]*)?\)", prose(page))
        if "://" not in link
    ]
    assert len(links) > 10
    assert [
        f"{page.name}: {link}" for page, link in links if not (page.parent / link).exists()
    ] == []


@pytest.mark.slow
def test_markdown_anchors_point_to_existing_headings() -> None:
    def headings(page: Path) -> set[str]:
        found = re.findall(r"^#+ (.+)$", prose(page), re.MULTILINE)
        return {re.sub(r"[^\w -]", "", each.lower()).strip().replace(" ", "-") for each in found}

    links = [
        (page, path, heading)
        for page in files()
        if page.suffix == ".md"
        for path, heading in re.findall(r"\]\(([^):#]*)#([^)]+)\)", page.read_text())
    ]
    assert links
    assert [
        f"{page.name}: {path}#{heading}"
        for page, path, heading in links
        if heading not in headings(page.parent / path if path else page)
    ] == []


@pytest.mark.slow
def test_every_module_has_a_docstring() -> None:
    mute = [
        str(path.relative_to(ROOT))
        for path in files()
        if path.suffix == ".py" and path.name != "__init__.py"
        if not path.read_text().lstrip().startswith('"""')
    ]
    assert mute == []


def test_every_requirement_is_in_the_lock_file() -> None:
    locked = {
        line.partition("==")[0].lower()
        for line in lines(ROOT / "requirements.lock")
        if "==" in line
    }
    text = (ROOT / "pyproject.toml").read_text()
    wanted = {name.lower() for name in re.findall(r'^    "([A-Za-z0-9-]+)>=', text, re.MULTILINE)}
    assert len(wanted) > 10
    assert wanted - locked == set()
