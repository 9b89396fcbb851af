"""Finds the imports of the project's code that would fail in a built site."""

from __future__ import annotations

import ast
import gzip
import json
import lzma
from collections.abc import Iterator
from importlib.machinery import FrozenImporter
from io import BytesIO
from pathlib import Path
from zipfile import ZipFile

from masterless.site.runtime import ROOT, UNUSED


def shipped_sources(site: Path) -> set[str]:
    """Return the source path of each module that the page has, as source or as bytecode."""
    (assets,) = site.glob("assets/*")
    index, _, _ = lzma.decompress((assets / "app.bin").read_bytes()).partition(b"\n")
    library = gzip.decompress((assets / "python_stdlib.zip.bin").read_bytes())
    with ZipFile(BytesIO(library)) as archive:
        names = (*json.loads(index), *archive.namelist())
    return {name.removesuffix("c") for name in names if name.endswith((".py", ".pyc"))}


def omitted_imports(shipped: set[str]) -> dict[str, list[str]]:
    """Return the omitted modules that each shipped file of the project imports, even on first use."""
    found: dict[str, list[str]] = {}
    for name in sorted(shipped):
        if (ROOT / name).exists():
            modules = _imported_modules(ast.parse((ROOT / name).read_bytes()))
            if omitted := [module for module in modules if _is_omitted(module, shipped)]:
                found[name] = omitted
    return found


def _imported_modules(node: ast.AST) -> Iterator[str]:
    if isinstance(node, ast.Import):
        yield from (alias.name for alias in node.names)
    elif isinstance(node, ast.ImportFrom) and node.module:
        yield node.module
        for alias in node.names:
            if ROOT.joinpath(*node.module.split("."), f"{alias.name}.py").exists():
                yield f"{node.module}.{alias.name}"
    elif not (isinstance(node, ast.If) and ast.unparse(node.test) == "TYPE_CHECKING"):
        for child in ast.iter_child_nodes(node):
            yield from _imported_modules(child)


def _is_omitted(module: str, shipped: set[str]) -> bool:
    stem = module.replace(".", "/")
    paths = (f"{stem}.py", f"{stem}/__init__.py")
    is_available = FrozenImporter.find_spec(module) or not shipped.isdisjoint(paths)
    return not is_available and any(map(UNUSED.match, paths))
