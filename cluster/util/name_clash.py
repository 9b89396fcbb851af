"""Warns when a package, such as `cluster`, takes the name of a program's own module.

A clash is a warning and not an error, because a program works as long as it doesn't import its own module.
"""

from __future__ import annotations

import os
import sys
import warnings
from importlib.machinery import PathFinder

OWN_PACKAGES = ("cluster", "tui", "talk", "masterless")


def warn_if_hiding(package: str) -> None:
    """Issue a `RuntimeWarning` if `sys.path` has another module with the name of `package`."""
    if sys.orig_argv[1:3] == ["-P", "-m"] and sys.orig_argv[3].split(".")[0] in OWN_PACKAGES:
        return  # This process is a node or a worker, and its parent has already warned.
    program = getattr(sys.modules.get("__main__"), "__file__", None) or ""
    for directory in sys.path:
        hidden = _find_foreign_module(package, directory)
        if hidden is not None and os.path.realpath(hidden) != os.path.realpath(program):
            message = (
                f"`import {package}` returns the {package} package of masterless instead of "
                f"{hidden}. To use that module, rename it or move it into a package of your own."
            )
            warnings.warn(message, RuntimeWarning, stacklevel=1)
            return


def _find_foreign_module(name: str, directory: str) -> str | None:
    """Return the path of a module in `directory`, unless it belongs to a copy of masterless."""
    spec = PathFinder.find_spec(name, [directory])
    if spec is None:
        return None
    path = os.path.abspath(os.path.join(directory, name))
    if spec.origin is None:  # A directory without `__init__.py` might contain only data.
        return path if _contains_python_files(path) else None
    if os.path.exists(os.path.join(directory, "cluster", "util", "name_clash.py")):
        return None
    return spec.origin


def _contains_python_files(path: str) -> bool:
    for directory, subdirectories, files in os.walk(path):
        if any(name.endswith(".py") for name in files):
            return True
        if directory != path:
            subdirectories.clear()  # A deeper search of a data directory could be slow.
    return False
