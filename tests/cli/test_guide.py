"""The command's own help: manuals, misspelled words, and what Tab completes."""

from __future__ import annotations

import os
import shutil
import subprocess
from pathlib import Path

import pytest

import masterless
from cluster.lab.directory import tell_windows
from tui.cli.guide import as_called, pages


def said(capsys: pytest.CaptureFixture[str], *words: str) -> str:
    assert masterless.main(list(words)) == 0
    return capsys.readouterr().out


def refused(capsys: pytest.CaptureFixture[str], *words: str) -> str:
    with pytest.raises(SystemExit) as ended:
        masterless.main(list(words))
    assert ended.value.code == 2
    return capsys.readouterr().err


def test_each_page_of_the_manual_is_shown_in_the_terminal(
    capsys: pytest.CaptureFixture[str],
) -> None:
    listed = said(capsys, "help")
    assert {"rooms", "dashboard", "writing"} <= set(pages())
    for name in pages():
        assert f"\n  {name} " in listed
    assert "named processes" in said(capsys, "help", "rooms")
    assert "usage: masterless status" in said(capsys, "help", "status")


@pytest.mark.wording
def test_links_between_pages_name_what_shows_the_other_page() -> None:
    text = "As [the dashboard](../../tui/DASHBOARD.md#keys) says; [here](#x), `./demo.sh up`."
    shown = "As the dashboard (`masterless help dashboard`) says; here, `masterless up`."
    assert as_called(text, "masterless") == shown


@pytest.mark.wording
def test_a_misspelled_word_is_answered_with_the_right_one(
    capsys: pytest.CaptureFixture[str],
) -> None:
    assert "did you mean status?" in refused(capsys, "stauts", "7400")
    assert "did you mean status?" in refused(capsys, "STATUS", "7400")
    assert "did you mean --watch?" in refused(capsys, "status", "7400", "--wacth")
    assert masterless.main(["help", "room1"]) == 2
    assert "did you mean room" in capsys.readouterr().err


@pytest.mark.parametrize("shell", ["bash", "zsh", "fish"])
def test_each_shell_reads_its_completion(
    shell: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    script = tmp_path / "completion"
    script.write_text(said(capsys, "completion", shell))
    assert "--reduced-motion" in script.read_text() or "reduced-motion" in script.read_text()
    if shutil.which(shell) is None:
        pytest.skip(f"no {shell} here")
    subprocess.run([shell, "-n", str(script)], check=True, timeout=60)


def test_files_and_folders_are_completed(capsys: pytest.CaptureFixture[str]) -> None:
    script = said(capsys, "completion", "bash")
    assert "_shtab_masterless_up___data_COMPGEN=_shtab_compgen_dirs" in script
    assert "_shtab_masterless_status___password_file_COMPGEN=_shtab_compgen_files" in script


def test_bash_completes_an_address_beyond_its_colon(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    """It takes a colon for the end of a word."""
    if shutil.which("bash") is None:
        pytest.skip("no bash here")
    program = tmp_path / "masterless"
    program.write_text("#!/bin/sh\necho 127.0.0.1:7400 127.0.0.1:8500\n")
    program.chmod(0o755)
    typed = "COMP_WORDS=(masterless status 127.0.0.1 : 7) COMP_CWORD=4; "
    ask = '$(complete -p masterless | sed "s/.*-F //; s/ .*//") masterless 7 :; '
    script = said(capsys, "completion", "bash") + typed + ask + 'echo "${COMPREPLY[@]}"'
    path = f"{tmp_path}:{os.environ['PATH']}"
    ran = subprocess.run(
        ["bash", "-c", script], capture_output=True, text=True, check=True, env={"PATH": path}
    )
    assert ran.stdout == "7400\n"


def test_addresses_of_running_clusters_are_completed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path))
    lab = tmp_path / "masterless-1-2"
    lab.mkdir()
    tell_windows(lab, ["127.0.0.1:7400", "127.0.0.1:7401"])
    assert said(capsys, "completion", "addresses").split()[-2:] == [
        "127.0.0.1:7400",
        "127.0.0.1:7401",
    ]
