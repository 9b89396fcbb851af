"""Tests of the search for files that the nodes wrote to their shared working directory."""

from __future__ import annotations

from pathlib import Path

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
    assert directory.changed_files([NodeId("n1@web")]) is None
