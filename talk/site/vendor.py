"""Fetches the site's pinned third-party packages with the user's npm and pip, and caches them."""

from __future__ import annotations

import re
import shutil
import subprocess
import sys
import tarfile
import tempfile
from collections.abc import Callable
from hashlib import sha256
from importlib.util import find_spec
from pathlib import Path
from typing import Final, NamedTuple
from zipfile import ZipFile

from platformdirs import user_cache_path

from tui.cli.errors import EXIT_FAILURE, CommandError

Files = dict[str, bytes]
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


class Pin(NamedTuple):
    tool: str
    name: str
    version: str
    digest: str
    platform: str = ""


def read_pins() -> list[Pin]:
    lines = Path(__file__).with_name("pins.txt").read_text("utf-8").splitlines()
    return [Pin(*line.split()) for line in lines if not line.startswith("#")]


def cache_directory() -> Path:
    return user_cache_path("masterless") / "site"


def require_program(name: str, advice: str) -> str:
    """Return the path of a program. Raise `CommandError` if it isn't installed."""
    if (path := shutil.which(name)) is None:
        raise CommandError(f"building the site requires {name}. {advice}", EXIT_FAILURE)
    return path


def run_tool(purpose: str, *command: str, directory: str) -> None:
    """Run a program. If it fails, raise `CommandError` with the end of its output."""
    result = subprocess.run(
        command, cwd=directory, stdin=subprocess.DEVNULL, capture_output=True, check=False
    )
    if result.returncode != 0:
        lines = (result.stdout + result.stderr).decode(errors="replace").splitlines()
        message = "\n".join((f"cannot {purpose}:", *(line[:200] for line in lines[-20:])))
        raise CommandError(message, EXIT_FAILURE)


def fetch(pin: Pin, report: Callable[[str], None]) -> Files:
    """Return the files of a package. It is downloaded unless the cache has an undamaged copy."""
    path = cache_directory() / pin.digest
    if not (path.is_file() and _is_verified(path, pin)):
        command = _download_command(pin)
        report(f"Fetching {pin.name} {pin.version} with {pin.tool}")
        path.parent.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(dir=path.parent) as directory:
            run_tool(f"fetch {pin.name} with {pin.tool}", *command, directory=directory)
            found = [file for file in Path(directory).iterdir() if _is_verified(file, pin)]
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


def _is_verified(path: Path, pin: Pin) -> bool:
    return sha256(path.read_bytes()).hexdigest() == pin.digest


def _download_command(pin: Pin) -> list[str]:
    if pin.tool == "npm":
        npm = require_program("npm", "Install Node.js, which includes it.")
        return [npm, "pack", "--ignore-scripts", "--loglevel=error", f"{pin.name}@{pin.version}"]
    if find_spec("pip") is not None:
        pip = [sys.executable, "-m", "pip"]
    else:
        pip = [shutil.which("pip3") or require_program("pip", "Install Python's pip package.")]
    target = ["--platform", pin.platform, "--python-version", PYODIDE_PYTHON]
    options = ["--quiet", "--disable-pip-version-check", "--no-deps", "--only-binary=:all:"]
    return [*pip, "download", *options, *target, f"{pin.name}=={pin.version}"]


def licence_notices(packages: dict[Pin, Files]) -> str:
    """Return the licence of each package, as one text."""
    sections = ["This site includes the packages below. The manual's are in manual/licenses.txt.\n"]
    for pin, files in packages.items():
        pattern = r"(.*\.dist-info/(licenses/)?)?LICENSE[^/]*"
        texts = [data.decode() for name, data in files.items() if re.fullmatch(pattern, name)]
        text = PYODIDE_NOTICE if pin.name == "pyodide" else "\n".join(texts)
        assert text, f"{pin.name} has no licence file"
        sections.append(f"==> {pin.name} {pin.version} <==\n\n{text}")
    return "\n".join(sections)
