"""The exercise of "Read the code" works."""

from __future__ import annotations

import subprocess
import sys

import pytest

from tests.docs.code_tour import ROOT, excerpts, source_of
from tests.docs.code_tour_breaks import EDITS


@pytest.mark.slow
def test_every_edit_changes_one_place_in_its_function() -> None:
    for path, name, _ in excerpts():
        source = source_of(path, name)
        assert [old for old, _ in EDITS[name] if source.count(old) != 1] == [], name


@pytest.mark.slow
@pytest.mark.sweep
def test_breaking_an_explained_line_fails_a_named_test() -> None:
    command = (sys.executable, "-m", "tests.docs.code_tour_breaks")
    result = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stdout + result.stderr
