"""Only the owner can access a node's data and log, whatever the umask and the earlier modes are."""

from __future__ import annotations

import os
import stat
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from cluster.runtime import node_log
from cluster.runtime.node_log import BoundedLogFile
from cluster.runtime.storage.copy_stamp import write_stamp
from cluster.runtime.storage.datadir import StoreError, mark_directory_stale
from cluster.runtime.storage.store import Store

ROOT = Path(__file__).parents[3]


@pytest.fixture(autouse=True)
def permissive_umask() -> Iterator[None]:
    previous = os.umask(0)
    yield
    os.umask(previous)


def mode(path: Path) -> int:
    return stat.S_IMODE(path.stat().st_mode)


def exposed_files(directory: Path) -> list[str]:
    return [file.name for file in directory.iterdir() if mode(file) != 0o600]


def open_and_close(data: Path) -> None:
    Store(data, "n1", "test", 8).close()


def test_new_data_directory_and_its_files_are_private(tmp_path: Path) -> None:
    data = tmp_path / "parent" / "n1"
    open_and_close(data)
    write_stamp(data, 1)
    mark_directory_stale(data)
    assert (mode(data), exposed_files(data)) == (0o700, [])
    assert mode(data.parent) == 0o777


@pytest.mark.slow
def test_crash_trace_and_its_copy_are_private(tmp_path: Path) -> None:
    # `CrashTrace` would replace the fault handler of the test process.
    program = """
import pathlib, sys
from cluster.runtime.storage.crash_trace import CrashTrace
from cluster.runtime.storage.datadir import CRASH_TRACE_FILE
data = pathlib.Path(sys.argv[1])
CrashTrace(data).close()
(data / CRASH_TRACE_FILE).write_text("trace" * 100)
CrashTrace(data).close()
"""
    subprocess.run([sys.executable, "-c", program, tmp_path], cwd=ROOT, check=True)
    assert (tmp_path / "crash-trace.old").exists()
    assert exposed_files(tmp_path) == []


@pytest.mark.parametrize(("is_owner", "expected"), [(True, 0o2700), (False, 0o2775)])
def test_existing_files_are_tightened_but_a_directory_only_by_its_owner(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, is_owner: bool, expected: int
) -> None:
    open_and_close(tmp_path)
    (tmp_path / "data.mdb.damaged").touch()
    for file in tmp_path.iterdir():
        file.chmod(0o664)
    tmp_path.chmod(0o2775)
    if not is_owner:
        monkeypatch.setattr(os, "geteuid", lambda: os.getuid() + 1)
    open_and_close(tmp_path)
    assert (mode(tmp_path), exposed_files(tmp_path)) == (expected, [])


def test_shared_directory_and_the_files_of_its_other_users_stay_unchanged(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    tmp_path.chmod(0o1777)
    open_and_close(tmp_path)
    assert mode(tmp_path) == 0o1777
    (tmp_path / "lock.theirs").touch()
    monkeypatch.setattr(os, "geteuid", lambda: os.getuid() + 1)
    open_and_close(tmp_path)
    assert exposed_files(tmp_path) == ["lock.theirs"]


def test_unrelated_files_keep_their_modes(tmp_path: Path) -> None:
    (tmp_path / "locksmiths.html").touch()
    open_and_close(tmp_path)
    assert exposed_files(tmp_path) == ["locksmiths.html"]


@pytest.mark.parametrize("name", ["lock", "lock.mdb", "probe", "crash-trace", "stamp.json"])
def test_unrelated_file_with_the_name_of_a_nodes_file_is_kept(tmp_path: Path, name: str) -> None:
    (tmp_path / name).write_text("mine")
    tmp_path.chmod(0o755)
    with pytest.raises(StoreError) as raised:
        open_and_close(tmp_path)
    assert raised.value.kind == "foreign-files"
    assert {file.name: file.read_text() for file in tmp_path.iterdir()} == {name: "mine"}
    assert mode(tmp_path) == 0o755


def test_directory_whose_data_was_removed_still_opens(tmp_path: Path) -> None:
    open_and_close(tmp_path)
    (tmp_path / "data.mdb").unlink()
    (tmp_path / "node.json").unlink()
    open_and_close(tmp_path)
    assert (tmp_path / "data.mdb").exists()


def test_only_the_link_to_the_data_file_is_followed(tmp_path: Path) -> None:
    data, moved, other = tmp_path / "n1", tmp_path / "moved.mdb", tmp_path / "other"
    open_and_close(data)
    (data / "data.mdb").rename(moved)
    moved.chmod(0o644)
    other.touch()
    (data / "data.mdb").symlink_to(moved)
    (data / "link").symlink_to(other)
    open_and_close(data)
    assert (mode(moved), mode(other)) == (0o600, 0o666)


def test_store_opens_although_no_mode_can_be_changed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def deny(*_arguments: object, **_keywords: object) -> None:
        raise PermissionError

    (tmp_path / "data.mdb.old").touch()
    tmp_path.chmod(0o777)
    monkeypatch.setattr(os, "fchmod", deny)
    monkeypatch.setattr(os, "chmod", deny)
    open_and_close(tmp_path)
    assert exposed_files(tmp_path) == ["data.mdb.old"]


def test_log_and_its_rotated_copy_are_private(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(node_log, "FILE_BYTES_MAX", 10)
    (tmp_path / "log").touch()
    (tmp_path / "log.1").touch()
    tmp_path.chmod(0o755)
    log = BoundedLogFile(str(tmp_path / "log"))
    assert exposed_files(tmp_path) == []
    for _ in range(3):
        log.write("a line")
    assert (mode(tmp_path), exposed_files(tmp_path)) == (0o755, [])


def test_log_leaves_a_pipe_unchanged(tmp_path: Path) -> None:
    os.mkfifo(pipe := tmp_path / "pipe", 0o666)
    with open(os.open(pipe, os.O_RDONLY | os.O_NONBLOCK), "rb") as reader:
        BoundedLogFile(str(pipe)).write("a line")
        assert reader.read1() == b"a line\n"
    assert mode(pipe) == 0o666


@pytest.mark.slow
@pytest.mark.parametrize("stream", ["stdout", "stderr"])
def test_log_leaves_the_file_of_a_redirected_stream_unchanged(tmp_path: Path, stream: str) -> None:
    program = f"from cluster.runtime.node_log import *; BoundedLogFile('/dev/{stream}').write('x')"
    with open(output := tmp_path / "output", "wb") as file:
        subprocess.run([sys.executable, "-c", program], cwd=ROOT, check=True, **{stream: file})
    assert (output.read_text(), mode(output)) == ("x\n", 0o666)
