"""Tests of the node log: a bounded file, with warnings also on standard error."""

from __future__ import annotations

import asyncio
import errno
import resource
from pathlib import Path
from typing import Never

import pytest

from cluster.facts.envelope import Fact
from cluster.facts.node import MemberChanged
from cluster.runtime import node_log
from cluster.runtime.logger import LOG
from cluster.runtime.node_log import BoundedLogFile
from tests.cluster.protocol.membership.lone_node import member_record
from tests.cluster.runtime.soon import soon


def test_saved_member_is_not_logged_as_alive() -> None:
    def message(via) -> str:
        payload = MemberChanged(member_record("n2"), None, via, "n1")
        return node_log._log_message_for_fact(Fact("n1", 1, 1, 0, 0, payload))

    assert message("gossip").startswith("n2 is alive")
    assert message("boot").startswith("the member list from before the restart has n2 as alive")


def test_full_log_file_is_rotated_with_one_backup(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(node_log, "FILE_BYTES_MAX", 20)
    path = tmp_path / "n1.log"
    ours, theirs = BoundedLogFile(str(path)), BoundedLogFile(str(path))
    for number in range(4):
        ours.write(f"ours {number}")
        theirs.write(f"theirs {number}")
    assert path.read_text() == "ours 3\ntheirs 3\n"
    assert (tmp_path / "n1.log.1").read_text() == "ours 2\ntheirs 2\n"
    path.unlink()
    ours.write("again")
    assert path.read_text() == "again\n"


def test_missing_log_directory_only_loses_lines(tmp_path: Path) -> None:
    folder = tmp_path / "logs"
    folder.mkdir()
    file = BoundedLogFile(str(folder / "n1.log"))
    (folder / "n1.log").unlink()
    folder.rmdir()
    file.write("lost")
    with pytest.raises(FileNotFoundError):
        BoundedLogFile(str(folder / "n1.log"))


def test_warnings_go_to_stderr_and_all_lines_go_to_the_file(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    path = tmp_path / "n1.log"
    with node_log.configure_logging("n1", BoundedLogFile(str(path))):
        LOG.info("n2 is alive")
        LOG.warning("the secret is wrong")
    assert capsys.readouterr().err == "masterless: n1: the secret is wrong\n"
    info, warned = (line.split("  ") for line in path.read_text().splitlines())
    assert info[1:] == ["n1", "n2 is alive"]
    assert warned[1:] == ["n1", "the secret is wrong"]


async def test_file_descriptor_warning_is_rate_limited(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(node_log, "FILES_EVERY_S", 0.001)
    tried = [0]

    def nothing_left(*_: object, **__: object) -> Never:
        tried[0] += 1
        raise OSError(errno.EMFILE, "Too many open files")

    path = tmp_path / "n1.log"
    with node_log.configure_logging("n1", BoundedLogFile(str(path))):
        LOG.info("n2 is alive")
        looking = asyncio.create_task(node_log.warn_on_fd_exhaustion())
        await soon(lambda: "alive" in path.read_text())
        with monkeypatch.context() as patch:
            patch.setattr(node_log.os, "open", nothing_left)
            patch.setattr("builtins.open", nothing_left)
            await soon(lambda: tried[0] > 20)
        looking.cancel()
    (warning,) = capsys.readouterr().err.splitlines()
    assert str(resource.getrlimit(resource.RLIMIT_NOFILE)[0]) in warning
    assert path.read_text().count(warning.removeprefix("masterless: n1: ")) == 1


def test_control_characters_reach_neither_the_file_nor_standard_error(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    with node_log.configure_logging("n1", BoundedLogFile(str(tmp_path / "log"))):
        LOG.warning("%s", "a\x1b[2J\x9b\r\nb")
    for text in ((tmp_path / "log").read_text(), capsys.readouterr().err):
        assert text.endswith("a\\x1b[2J\\x9b\\x0d\n    b\n")
