"""Tests of `talk --save-elixir`."""

from __future__ import annotations

import tomllib
from pathlib import Path

import pytest

import masterless
from masterless.cli.commands.talk_deck import BUNDLED_DECK
from masterless.cli.commands.talk_project import PROJECT, project_files
from talk.deck.model import Say
from talk.deck.parser import open_deck


def test_project_is_saved_with_its_tests_and_never_overwritten(tmp_path: Path) -> None:
    folder = tmp_path / "quiz"
    assert masterless.main(["talk", "--save-elixir", str(folder)]) == 0
    assert list(folder.glob("test/*_test.exs"))
    assert (folder / "mix.exs").read_text() == (PROJECT / "mix.exs").read_text()
    (folder / "mix.exs").write_text("edited")
    assert masterless.main(["talk", "--save-elixir", str(folder)]) == 1
    assert (folder / "mix.exs").read_text() == "edited"


@pytest.mark.slow
def test_readme_and_slides_name_the_kernel_settings_of_the_release() -> None:
    lines = (PROJECT / "rel" / "vm.args.eex").read_text().splitlines()
    flags = [line for line in lines if line.startswith("-kernel ")]
    assert len(flags) == 2
    readme = (PROJECT / "README.md").read_text().splitlines()
    (command,) = (line for line in readme if line.startswith("iex "))
    slides = open_deck(str(BUNDLED_DECK)).slides
    assert all(flag in command for flag in flags)
    tick_time, overlaps = (flag.removeprefix("-kernel ") for flag in flags)
    assert tick_time in slides[25].subtitle
    assert overlaps.removesuffix(" false") in slides[13].subtitle


@pytest.mark.slow
def test_talk_warns_against_overlapping_partitions_and_never_recommends_them() -> None:
    slides = open_deck(str(BUNDLED_DECK)).slides
    assert "Mnesia" in slides[13].cue_steps(Say)[-1].text
    for slide in slides:
        assert "prevent_overlapping_partitions" not in slide.notes or "OTP's advice" in slide.notes


def test_package_data_includes_every_project_file() -> None:
    settings = tomllib.loads((PROJECT.parents[1] / "pyproject.toml").read_text())
    patterns = settings["tool"]["setuptools"]["package-data"]["talk"]
    packaged = {path for pattern in patterns for path in PROJECT.parent.glob(pattern)}
    assert {PROJECT / path for path in project_files()} <= packaged
