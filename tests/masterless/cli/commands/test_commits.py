"""Tests of the `commits` command."""

import json
import os
from pathlib import Path

import lmdb
import pytest

import masterless


def directory_with(commits: int, path: Path) -> str:
    with lmdb.open(str(path)) as database:
        for number in range(commits):
            with database.begin(write=True) as transaction:
                transaction.put(b"key", b"%d" % number)
    return str(path)


def contents(directory: Path) -> dict[Path, bytes]:
    return {path: path.read_bytes() for path in directory.rglob("*") if path.is_file()}


def test_each_directory_is_counted_and_stays_unchanged(tmp_path, capsys) -> None:
    old, new = directory_with(2, tmp_path / "old"), directory_with(12, tmp_path / "new")
    before = contents(tmp_path)
    assert masterless.main(["commits", old, new]) == 0
    rows = [line.split()[1:] for line in capsys.readouterr().out.splitlines()[1:]]
    assert rows == [["2", old], ["12", new]]
    assert masterless.main(["commits", old, "--json"]) == 0
    assert json.loads(capsys.readouterr().out) == {
        "directories": [{"path": old, "node": None, "commits": 2}]
    }
    assert contents(tmp_path) == before


@pytest.mark.parametrize("data", [None, b"", b"no database" * 1_000])
def test_directory_without_a_database_is_an_error(data, tmp_path, capsys) -> None:
    if data is not None:
        (tmp_path / "data.mdb").write_bytes(data)
    before = contents(tmp_path)
    assert masterless.main(["commits", str(tmp_path)]) == 1
    output = capsys.readouterr()
    assert (output.out, str(tmp_path) in output.err) == ("", True)
    assert contents(tmp_path) == before


def test_truncated_copy_gets_no_count(tmp_path, capsys) -> None:
    directory = directory_with(12, tmp_path / "copy")
    os.truncate(tmp_path / "copy/data.mdb", 8_192)
    assert masterless.main(["commits", directory]) == 1
    assert capsys.readouterr().out == ""


def test_name_of_the_directory_need_not_be_text(tmp_path, capsys) -> None:
    directory = tmp_path / os.fsdecode(b"caf\xe9")
    Path(directory_with(3, tmp_path / "copy")).rename(directory)
    assert masterless.main(["commits", str(directory), "--json"]) == 0
    assert json.loads(capsys.readouterr().out)["directories"][0]["commits"] == 3
