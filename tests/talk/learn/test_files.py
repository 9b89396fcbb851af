"""Tests of lesson files, export paths and progress files in unusual or damaged states."""

from __future__ import annotations

import pwd
from pathlib import Path

import pytest

from masterless.cli.commands.talk_files import check_writable
from masterless.cli.errors import EXIT_USAGE, CommandError
from masterless.cli.settings import settings
from talk.deck.model import DeckError
from talk.learn.lesson import BUNDLED, open_lessons
from talk.learn.progress import CompletedLessons
from tests.talk.learn.support import TEXT, run_command, short_lesson


def test_directory_lists_only_lessons_in_numeric_order(tmp_path: Path) -> None:
    for name in ("10-c.md", "2-b.MD", "1-a.markdown"):
        (tmp_path / name).write_text(TEXT)
    for name in ("README.md", "._1-a.md", ".#1-a.md", "1-a.md~"):
        (tmp_path / name).write_text("This is not a lesson.")
    assert [lesson.name for lesson in open_lessons(tmp_path)] == ["1-a", "2-b", "10-c"]


def test_own_lesson_does_not_share_progress_with_a_bundled_one(tmp_path: Path) -> None:
    (bundled,) = open_lessons(BUNDLED / "1-saved.md")
    (tmp_path / "1-saved.md").write_text(TEXT)
    (own,) = open_lessons(tmp_path)
    assert bundled.progress_id == "1-saved" != own.progress_id


def test_upper_case_mark_selects_the_correct_answer() -> None:
    assert short_lesson("[x]", "[X]").steps == short_lesson().steps


def test_leading_heading_is_the_title_of_a_step() -> None:
    step = short_lesson("Kill\n===", "# Kill\n").steps[1]
    assert step == short_lesson().steps[1]


def test_every_nested_item_is_part_of_the_feedback() -> None:
    wrong, _ = short_lesson("are left.", "are left.\n    - They suffice.").steps[1].choices
    assert "".join(text for text, _ in wrong.feedback) == "Two replicas are left. They suffice."


def test_misspelled_command_is_reported(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    path = tmp_path / "short.md"
    path.write_text(TEXT.replace("<!-- pause -->", "<!-- puase -->"))
    assert run_command(str(path), "--list") == 0
    assert f"{path}:{TEXT.splitlines().index('<!-- pause -->') + 1}:" in capsys.readouterr().err


@pytest.mark.slow
@pytest.mark.parametrize("argument", ["0", "99", "x", pytest.param("x" * 5_000, id="long")])
def test_unknown_lesson_is_a_usage_error(argument: str) -> None:
    with pytest.raises(CommandError) as caught:
        run_command(argument, "--list")
    assert caught.value.code == EXIT_USAGE


@pytest.mark.slow
@pytest.mark.parametrize("name", ["page.pdf", "missing/page.html", "directory.html"])
def test_export_path_is_rejected_before_recording(
    name: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    (tmp_path / "directory.html").mkdir()
    with pytest.raises(CommandError):
        run_command("1", "--export", str(tmp_path / name))
    assert not capsys.readouterr().out


@pytest.mark.parametrize("content", [b"unknown\n\none\r", "one\r\n".encode("utf-8-sig")])
def test_damaged_or_edited_progress_file_keeps_its_lessons(content: bytes, tmp_path: Path) -> None:
    path = tmp_path / "lessons.txt"
    path.write_bytes(content)
    CompletedLessons(path).add("two")
    assert CompletedLessons(path).names >= {"one", "two"}


@pytest.mark.slow
@pytest.mark.parametrize("content", [b"\xff\x81\none\n", "one\r\n".encode("utf-16")])
def test_progress_file_in_another_encoding_is_reported_and_not_replaced(
    content: bytes,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
) -> None:
    path = tmp_path / "lessons.txt"
    path.write_bytes(content)
    monkeypatch.setattr("talk.learn.progress._default_path", lambda: path)
    completed = CompletedLessons()
    completed.add("two")
    assert (completed.names, path.read_bytes()) == ({"two"}, content)
    run_command("--list")
    assert f"{path}: it is not UTF-8" in capsys.readouterr().err


@pytest.mark.parametrize("home", ["", "/dev/null"])
def test_user_without_a_home_directory_can_take_lessons(
    home: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("HOME", home)
    monkeypatch.delenv("XDG_STATE_HOME", raising=False)
    monkeypatch.delenv("XDG_CONFIG_HOME", raising=False)
    monkeypatch.setattr(pwd, "getpwuid", dict[int, object]().__getitem__)
    assert not settings.__wrapped__().clusters
    completed = CompletedLessons()
    completed.add("one")
    assert completed.names == {"one"}


def test_checking_an_output_path_preserves_a_link_to_a_new_file(tmp_path: Path) -> None:
    link = tmp_path / "page.html"
    link.symlink_to(tmp_path / "target.html")
    check_writable(link)
    assert list(tmp_path.iterdir()) == [link]


def test_error_for_a_missing_directory_has_no_line_number(tmp_path: Path) -> None:
    with pytest.raises(DeckError, match=r"nope(?!:1)"):
        open_lessons(tmp_path / "nope")


def test_ring_is_a_view_of_its_own_in_a_lesson() -> None:
    (lesson,) = open_lessons(BUNDLED / "5-where-keys-live.md")
    assert "ring" in {diagram.kind for slide in lesson.deck.slides for diagram in slide.diagrams}
