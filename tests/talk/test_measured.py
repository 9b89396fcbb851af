"""The measurements that ship with the Elixir project are a copy of a section of the manual."""

import os
import re
from pathlib import Path

ROOT = Path(__file__).parents[2]


def test_notebook_measurements_match_the_benchmarks_page() -> None:
    page = (ROOT / "docs/reference/benchmarks.md").read_text("utf-8")
    section = re.search(r"^## Elixir experiments\n.*?(?=^## |\Z)", page, re.MULTILINE | re.DOTALL)
    assert section is not None
    expected = re.sub(r"^#", "", section[0].strip(), flags=re.MULTILINE) + "\n"
    copy = ROOT / "talk/elixir/MEASURED.md"
    if os.environ.get("UPDATE_GOLDEN"):
        copy.write_text(expected, "utf-8")
    assert copy.read_text("utf-8") == expected, "run this test with UPDATE_GOLDEN=1"
