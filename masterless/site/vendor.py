"""Fetches the site's pinned third-party packages with the user's npm and pip, and caches them."""

from __future__ import annotations

import os
import re
import shutil
import sys
import tarfile
from collections.abc import Callable, Generator
from concurrent.futures import CancelledError
from contextlib import contextmanager, suppress
from hashlib import sha256
from importlib.util import find_spec
from pathlib import Path
from subprocess import DEVNULL, PIPE, STDOUT, Popen, TimeoutExpired
from tempfile import gettempdir
from threading import Event
from typing import Final, NamedTuple
from zipfile import ZipFile

from platformdirs import user_cache_path

from cluster.lab.processes import CleanupProcess
from masterless.cli.errors import EXIT_FAILURE, CommandError

FilesByPath = dict[str, bytes]
"""File contents by relative path."""
PYODIDE_PYTHON: Final = "3.14"
PYODIDE_NOTICE: Final = """\
Pyodide is distributed under the Mozilla Public License 2.0 (https://mozilla.org/MPL/2.0/). Its source
code, and the notices of the libraries in it, are at https://github.com/pyodide/pyodide.
It contains Python, Copyright (c) 2001 Python Software Foundation, under the licence that is
reproduced below for typing-extensions. This site includes only part of Python's standard library,
and some of it as bytecode.
"""
"""The npm package of Pyodide has no licence file."""
_ERROR_LINES_MAX: Final = 40
_REMOVAL_S: Final = 600.0
"""Longest wait for the removal of a scratch directory, which can have thousands of files."""


class PinnedPackage(NamedTuple):
    tool: str
    name: str
    version: str
    digest: str
    platform: str = ""


def read_pinned_packages() -> list[PinnedPackage]:
    lines = Path(__file__).with_name("pins.txt").read_text("utf-8").splitlines()
    return [PinnedPackage(*line.split()) for line in lines if not line.startswith("#")]


def cache_directory() -> Path:
    return user_cache_path("masterless") / "site"


def require_program_path(name: str, install_hint: str) -> str:
    """Return the path of a program. Raise `CommandError` if it isn't installed."""
    if (path := shutil.which(name)) is None:
        raise CommandError(f"building the site requires {name}. {install_hint}", EXIT_FAILURE)
    return path


@contextmanager
def scratch_directory(parent: Path | None = None) -> Generator[Path]:
    """Create a temporary directory for `run_tool`. At the end, even after `kill -9`, the tools that
    still run in the directory are killed, and the directory is removed.
    """
    path = (parent or Path(gettempdir())).absolute() / f"site-{os.urandom(6).hex()}"
    cleanup = CleanupProcess()
    try:
        cleanup.register_directory(path)
        cleanup.register_processes_by_env(f"TMPDIR={path}")
        path.mkdir(0o700, parents=True)
        yield path
    finally:
        cleanup.close(_REMOVAL_S)


def run_tool(purpose: str, *command: str, directory: Path, stop: Event | None = None) -> None:
    """Run a program in a `scratch_directory`. If it fails, raise `CommandError` with the end of its
    output. Raise `CancelledError` if another thread sets `stop`.
    """
    environment, output = os.environ | {"TMPDIR": str(directory)}, None
    with Popen(
        command, cwd=directory, env=environment, stdin=DEVNULL, stdout=PIPE, stderr=STDOUT
    ) as process:
        try:
            while output is None:
                if stop is not None and stop.is_set():
                    raise CancelledError
                with suppress(TimeoutExpired):
                    output = process.communicate(timeout=0.1)[0].decode(errors="replace")
        finally:
            process.kill()
    if process.returncode != 0:
        report, _, traceback = re.sub(r"\x1b\[[\d;]*m", "", output).partition("Traceback (most")
        lines = (report + traceback[-600:]).splitlines()[-_ERROR_LINES_MAX:]
        message = "\n".join((f"cannot {purpose}:", *(line[:200] for line in lines)))
        raise CommandError(message, EXIT_FAILURE)


def fetch_package(pin: PinnedPackage, on_progress: Callable[[str], None]) -> FilesByPath:
    """Return the files of a package. It is downloaded unless the cache has an undamaged copy."""
    path = cache_directory() / pin.digest
    if not _matches_pinned_hash(path, pin):
        command = _download_command(pin)
        on_progress(f"Fetching {pin.name} {pin.version} with {pin.tool}")
        with scratch_directory(path.parent) as directory:
            run_tool(f"fetch {pin.name} with {pin.tool}", *command, directory=directory)
            found = [file for file in directory.iterdir() if _matches_pinned_hash(file, pin)]
            if not found:
                message = f"the download of {pin.name} {pin.version} does not have its pinned SHA-256 hash. Check which registry {pin.tool} uses."
                raise CommandError(message, EXIT_FAILURE)
            found[0].replace(path)
    if pin.tool == "pip":
        with ZipFile(path) as wheel:
            return {name: wheel.read(name) for name in wheel.namelist() if not name.endswith("/")}
    with tarfile.open(path) as archive:
        return {
            member.name.removeprefix("package/"): file.read()
            for member in archive
            if (file := archive.extractfile(member)) is not None
        }


def _matches_pinned_hash(path: Path, pin: PinnedPackage) -> bool:
    return path.is_file() and sha256(path.read_bytes()).hexdigest() == pin.digest


def _download_command(pin: PinnedPackage) -> list[str]:
    if pin.tool == "npm":
        npm = require_program_path("npm", "Install Node.js, which includes it.")
        return [npm, "pack", "--ignore-scripts", "--loglevel=error", f"{pin.name}@{pin.version}"]
    if find_spec("pip") is not None:
        pip = [sys.executable, "-m", "pip"]
    else:
        pip = [shutil.which("pip3") or require_program_path("pip", "Install Python's pip package.")]
    target = ["--platform", pin.platform, "--python-version", PYODIDE_PYTHON]
    options = ["--quiet", "--disable-pip-version-check", "--no-deps", "--only-binary=:all:"]
    return [*pip, "download", *options, *target, f"{pin.name}=={pin.version}"]


def licence_notices(packages: dict[PinnedPackage, FilesByPath]) -> str:
    """Return the licence of each package, as one text."""
    sections = ["This site includes the packages below. The manual's are in manual/licenses.txt.\n"]
    for pin, files in packages.items():
        pattern = r"(.*\.dist-info/(licenses/)?)?LICENSE[^/]*"
        texts = [data.decode() for name, data in files.items() if re.fullmatch(pattern, name)]
        text = PYODIDE_NOTICE if pin.name == "pyodide" else "\n".join(texts)
        assert text, f"{pin.name} has no licence file"
        sections.append(f"==> {pin.name} {pin.version} <==\n\n{text}")
    return "\n".join(sections)
