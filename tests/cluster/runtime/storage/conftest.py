"""A small file system for the tests of a full disk."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.cluster.runtime.storage.volumes import mounted


@pytest.fixture
def volume(tmp_path: Path) -> Iterator[Path]:
    """Yield an empty file system of 6 MiB, which disappears with the process that has mounted it."""
    yield from mounted(tmp_path, 'mount -t tmpfs -o size=6m volume "$0"', "--map-root-user")
