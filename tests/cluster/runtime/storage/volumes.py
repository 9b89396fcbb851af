"""File systems that disappear with the process that has mounted them."""

from __future__ import annotations

import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest


def mounted(path: Path, script: str, *options: str) -> Iterator[Path]:
    """Yield the file system that `script` mounts at `path`, its `$0`. `options` are for `unshare`."""
    if not shutil.which("unshare"):
        pytest.skip("unshare is not installed")
    script += " && echo mounted && exec cat"
    command = ["unshare", *options, "--mount", "sh", "-c", script, path]
    with subprocess.Popen(
        command, cwd=path, stdin=subprocess.PIPE, stdout=subprocess.PIPE
    ) as holder:
        assert holder.stdout is not None
        if not holder.stdout.readline():
            pytest.skip("this user can't mount the file system")
        yield Path(f"/proc/{holder.pid}/root{path}")
