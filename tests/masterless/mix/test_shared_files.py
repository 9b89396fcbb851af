"""Tests of the search for files that the nodes wrote to their shared working directory."""

from __future__ import annotations

from pathlib import Path

import pytest

from cluster.values.members import NodeId
from masterless.mix.shared_files import SharedFiles, WorkingDirectory


def write(project: Path, *names: str) -> None:
    for name in names:
        path = project / name
        path.parent.mkdir(parents=True, exist_ok=True)
        with path.open("a") as file:
            file.write("row")


def test_new_and_changed_files_are_found(tmp_path: Path) -> None:
    write(tmp_path, "mix.exs", "shop.db")
    directory = WorkingDirectory(tmp_path, own_paths=[])
    write(tmp_path, "shop.db", "uploads/1")
    assert directory.changed_files([]) == SharedFiles(2, ["shop.db", "uploads/1"])


def test_files_of_tools_and_of_single_nodes_are_ignored(tmp_path: Path) -> None:
    directory = WorkingDirectory(tmp_path, own_paths=[tmp_path / "run.rec", tmp_path / "lab"])
    write(tmp_path, "run.rec", "lab/log", ".git/index", "data/n1@web/wal")
    write(tmp_path, "n1@web.dets", "data/2/wal", "shop-2.db-wal", "lib/shop.ex", "_build/shop.beam")
    assert directory.changed_files([NodeId("n1@web")], ["data/2", f"{tmp_path}/shop-2.db"]) is None


@pytest.mark.parametrize(
    ("content", "is_log"),
    [
        ("\n10:04:05.120 request_id=F1 [info] Sent 200\n", True),
        ("2024-05-06T10:04:05.120+02:00 notice: Started\n", True),
        ('{"time":"2024-05-06","severity":"INFO","message":"Started"}\n', True),
        ("put 1000000000000001\n", False),
        ("", False),
    ],
)
def test_content_distinguishes_a_log_from_data(tmp_path: Path, content: str, is_log: bool) -> None:
    directory = WorkingDirectory(tmp_path, own_paths=[])
    (tmp_path / "shop.log").write_text(content)
    assert (directory.changed_files([]) is None) == is_log
