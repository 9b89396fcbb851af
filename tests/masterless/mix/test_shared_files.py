"""Tests of the search for files that the nodes share only because they run on one machine."""

from __future__ import annotations

import asyncio
import sys
import time
from pathlib import Path

import pytest

from cluster.lab.beam.cluster import is_elixir_installed
from cluster.lab.beam.file_uses import FileUses
from cluster.lab.beam.options import BeamOptions
from cluster.values.members import NodeId
from masterless.mix.session import MixSession
from masterless.mix.shared_files import SharedFiles, SharedFileSearch
from tests.masterless.mix.projects import MIX, NO_BUSY_WAITING, write_project

# Each node stores data in several ways. The reads wait until the other node has written.
STORE = """
outside = System.fetch_env!("OUTSIDE")
me = System.fetch_env!("MASTERLESS_NODE")
peer = if me == "1", do: "2", else: "1"
priv = Application.app_dir(:tiny, "priv")
Enum.each([priv, "#{outside}/listed", "own-#{me}"], &File.mkdir_p!/1)

File.write!("own-#{me}/rows", "row")
File.read!("own-#{me}/rows")
File.write!("#{outside}/never-read.pid", me)
:logger.add_handler(:file, :logger_std_h, %{config: %{file: ~c"#{outside}/shop.log"}})
:logger.error("started")
:logger_std_h.filesync(:file)
{:error, _} = :file.read_file([:invalid, 1.5])

File.write!("#{outside}/listed/#{me}", "row")
File.write!("#{outside}/draft-#{me}", "row")
File.rename!("#{outside}/draft-#{me}", "#{outside}/renamed-#{me}")
File.touch!("#{priv}/row-#{me}")
Enum.find(Stream.interval(20), fn _ -> File.exists?("#{priv}/row-#{peer}") end)
File.ls!("#{outside}/listed")
File.read!("#{outside}/renamed-#{peer}")
"""
# Mix runs this before the tracing starts, so the file is as hidden as that of a NIF.
HOLD_OPEN = """
spawn(fn ->
  {:ok, _} = :file.open("#{System.fetch_env!("OUTSIDE")}.db", [:read, :write, :raw])
  Process.sleep(:infinity)
end)
"""


def search_without_uses(project: Path, *own_paths: Path) -> SharedFileSearch:
    return SharedFileSearch(
        project, lambda: FileUses(project, {}), own_paths=own_paths, exempt_paths=[]
    )


def write(project: Path, *names: str) -> None:
    for name in names:
        path = project / name
        path.parent.mkdir(parents=True, exist_ok=True)
        with path.open("a") as file:
            file.write("row")


def test_new_and_changed_files_are_found(tmp_path: Path) -> None:
    write(tmp_path, "mix.exs", "shop.db")
    search = search_without_uses(tmp_path)
    write(tmp_path, "shop.db", "uploads/1")
    assert search.find([]) == SharedFiles(2, ["shop.db", "uploads/1"])


def test_files_of_tools_and_of_single_nodes_are_ignored(tmp_path: Path) -> None:
    search = search_without_uses(tmp_path, tmp_path / "run.rec", tmp_path / "lab")
    write(tmp_path, "run.rec", "lab/log", ".git/index", "data/n1@web/wal")
    write(tmp_path, "n1@web.dets", "data/2/wal", "shop-2.db-wal", "lib/shop.ex", "_build/shop.beam")
    assert search.find([NodeId("n1@web")], ["data/2", f"{tmp_path}/shop-2.db"]) is None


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
    search = search_without_uses(tmp_path)
    (tmp_path / "shop.log").write_text(content)
    assert (search.find([]) is None) == is_log


@pytest.mark.parametrize(
    ("path", "second_node", "is_shared"),
    [
        ("../shop/row", "read ../shop/row", True),
        ("../shop/row", "list ../shop", True),
        ("_build/priv/row", "read ./_build/priv/row", True),
        ("data/n1@web", "read data/n1@web", True),
        ("../shop/row", "read ../shop", False),
        ("../shop/row", "write ../shop/row", False),
        ("data/first/row", "read data/second/row", False),
        ("../nfs/row", "read ../nfs/row", False),
        ("deps/tzdata/priv/poll", "read deps/tzdata/priv/poll", False),
    ],
)
def test_written_file_is_shared_if_another_node_reads_it(
    tmp_path: Path, path: str, second_node: str, is_shared: bool
) -> None:
    project = tmp_path / "app"
    project.mkdir()
    lists = {NodeId("n1@web"): tmp_path / "first", NodeId("n2@web"): tmp_path / "second"}
    (tmp_path / "first").write_text(f"write {path}\0")
    (tmp_path / "second").write_text(f"{second_node}\0")
    search = SharedFileSearch(
        project, lambda: FileUses(project, lists), own_paths=[], exempt_paths=[tmp_path / "nfs"]
    )
    write(project, path)
    assert (search.find(list(lists)) is not None) == is_shared


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.real
@pytest.mark.skipif(not is_elixir_installed(), reason="NO ELIXIR HERE: mix is not tested")
async def test_real_nodes_report_the_files_that_they_share(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path))
    monkeypatch.setattr("masterless.mix.shared_files.EXAMPLES_MAX", 100)
    project = write_project(tmp_path / "app", STORE)
    (project / "mix.exs").write_text(HOLD_OPEN + MIX)
    environment = {**NO_BUSY_WAITING, "OUTSIDE": str(tmp_path / "outside")}
    session = MixSession(BeamOptions(project, 2, environment=environment, traces_files=True))
    search = SharedFileSearch(project, session.lab.file_uses, own_paths=[], exempt_paths=[])

    def shared_names() -> set[str]:
        files = search.find([])
        return {Path(path).name for path in files.examples} if files else set()

    expected = {"1", "2", "renamed-1", "renamed-2", "row-1", "row-2"}
    if sys.platform == "linux":
        expected.add("outside.db")
    try:
        await session.start()
        deadline = time.monotonic() + 60
        while time.monotonic() < deadline:
            if shared_names() >= expected:
                break
            await asyncio.sleep(0.05)
        assert shared_names() == expected
    finally:
        await session.stop()
