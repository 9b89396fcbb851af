"""The recordings, decks, settings and programs of earlier releases still work.

Each directory beside this file is named after a release, and holds files that were made with it.
"""

from __future__ import annotations

import json
import re
from pathlib import Path

import pytest

from tests.compat.support import (
    LATEST,
    RELEASES,
    json_keys,
    masterless,
    missing_keys,
    run_python,
    with_settings,
)

pytestmark = [pytest.mark.slow, pytest.mark.real]

each_release = pytest.mark.parametrize("release", RELEASES, ids=lambda path: path.name)


def export(recording: str, file: Path, *options: object, env: dict[str, str] | None = None) -> str:
    env = env or {"HOME": str(file.parent), "XDG_CONFIG_HOME": str(file.parent)}
    masterless("replay", LATEST / recording, "--export", file, "--size", "80x24", *options, env=env)
    return file.read_text("utf-8")


@each_release
def test_program_reads_its_recording(release: Path) -> None:
    run_python(release / "program_recording.py", release / "killed-n3.rec")


def test_program_reads_a_recording_of_redis() -> None:
    run_python(LATEST / "program_redis.py", LATEST / "redis.rec")


@each_release
@pytest.mark.parametrize("program", ["program_simulator.py", "program_arguments.py"])
def test_program_runs(release: Path, program: str) -> None:
    run_python(release / program)


@pytest.mark.parametrize(
    ("recording", "file", "node"),
    [("killed-n3.rec", "page.html", "n3"), ("redis.rec", "film.cast", "r24701")],
)
def test_recording_is_exported(recording: str, file: str, node: str, tmp_path: Path) -> None:
    assert node in export(recording, tmp_path / file, "--at", 2, "--for", 0.5)


def test_settings_file_has_the_effect_of_its_flags(tmp_path: Path) -> None:
    flags = ("--theme", "light", "--glyphs", "ascii", "--reduced-motion")
    by_file = export("killed-n3.rec", tmp_path / "a.svg", env=with_settings(tmp_path / "home"))
    assert by_file == export("killed-n3.rec", tmp_path / "b.svg", *flags)
    assert by_file != export("killed-n3.rec", tmp_path / "c.svg")


def test_every_claim_of_the_deck_is_verified(tmp_path: Path) -> None:
    masterless("talk", LATEST / "deck.md", "--check", "--json", tmp_path / "report.json")
    report = (tmp_path / "report.json").read_text("utf-8")
    blocks = re.findall(r"```claim\n(.*?)```", (LATEST / "deck.md").read_text("utf-8"), re.DOTALL)
    claims = [line.partition(":")[0] for block in blocks for line in block.splitlines()]
    assert claims
    assert [claim for claim in claims if claim not in report] == []
    assert not missing_keys("talk --json", json_keys(json.loads(report)))
