"""Tests that a file is either replaced completely or left unchanged."""

from __future__ import annotations

from pathlib import Path

import pytest

from cluster.util.atomic_files import replace_atomically


def test_file_is_replaced_after_the_write(tmp_path: Path) -> None:
    path = tmp_path / ("n" * 255)
    path.write_text("old")
    with replace_atomically(path) as temporary:
        temporary.write_text("new")
        assert path.read_text() == "old"
    assert (path.read_text(), list(tmp_path.iterdir())) == ("new", [path])


@pytest.mark.parametrize("error", [OSError, KeyboardInterrupt])
def test_failed_write_leaves_only_the_previous_file(
    tmp_path: Path, error: type[BaseException]
) -> None:
    path = tmp_path / "file"
    path.write_text("old")

    def write_half() -> None:
        with replace_atomically(path) as temporary:
            temporary.write_text("ne")
            raise error

    with pytest.raises(error):
        write_half()
    assert (path.read_text(), list(tmp_path.iterdir())) == ("old", [path])
