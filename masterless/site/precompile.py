"""Compiles the modules that the page imports. The build runs this module in Pyodide, under Node.js.

Bytecode depends on the Python version, so the build's own Python can't produce it. It shortens
the page's start-up. The files stay in `/cache` for the next build.
"""

from __future__ import annotations

import json
import lzma  # noqa: F401  The worker imports it before it unpacks the app.
import marshal
import sys
from hashlib import sha256
from importlib import import_module
from importlib.machinery import (
    EXTENSION_SUFFIXES,
    ExtensionFileLoader,
    FileFinder,
    SourceFileLoader,
)
from importlib.util import MAGIC_NUMBER
from pathlib import Path
from types import CodeType
from typing import Any, Final

from cluster.util.atomic_files import replace_atomically

CACHE: Final = Path("/cache")
_HEADER: Final = MAGIC_NUMBER + bytes(12)
"""The header of a bytecode file that has no source file (PEP 552)."""
LAZY_MODULES: Final = (
    "encodings.utf_8_sig",
    "masterless.site.tutorial",
    "cluster.experiments.compare.simulated",
    "cluster.experiments.compare.rerun_simulation",
    "tui.sheets.term_sheet",
    "cluster.observe.sources.simulated_keys",
    "textual._styles_cache",
    "textual.widgets._toast",
    "textual.widgets._tooltip",
)
"""Modules that the page imports on first use. Any module that isn't compiled is shipped as source."""


def cached_bytecode(path: str, source: bytes) -> Path:
    """Return the cached bytecode file for a source file, and create it if it is missing or unreadable."""
    target = CACHE / sha256(MAGIC_NUMBER + path.encode() + source).hexdigest()
    try:
        marshal.loads(target.read_bytes()[len(_HEADER) :])
    except (OSError, EOFError, TypeError, ValueError):
        # Level 2 removes docstrings, which Pyodide's own modules read.
        level = 0 if "pyodide/" in path else 2
        code = compile(source, path, "exec", dont_inherit=True, optimize=level)
        with replace_atomically(target) as temporary:  # Builds can run concurrently.
            temporary.write_bytes(_HEADER + marshal.dumps(code))
    return target


class _CachingLoader(SourceFileLoader):
    """Imports the bytecode that the page will get, so that no module is compiled twice."""

    def get_code(self, fullname: str) -> CodeType:  # noqa: ARG002
        bytecode = cached_bytecode(self.path, self.get_data(self.path)).read_bytes()
        return marshal.loads(bytecode[len(_HEADER) :])


def main() -> None:
    """Write `/app/compiled.json`, which maps each source file to its bytecode file in `/cache`, and
    lists the packages that were loaded at the start.
    """
    early = [name.partition(".")[0] for name in sys.modules]
    loaders = (ExtensionFileLoader, EXTENSION_SUFFIXES), (_CachingLoader, [".py"])
    sys.path_hooks.insert(0, FileFinder.path_hook(*loaders))
    sys.path_importer_cache.clear()
    _import_everything()
    specs: list[Any] = [getattr(module, "__spec__", None) for module in list(sys.modules.values())]
    compiled = {
        spec.origin: cached_bytecode(spec.origin, spec.loader.get_data(spec.origin)).name
        for spec in specs
        if spec is not None and str(spec.origin).endswith(".py")
    }
    Path("/app/compiled.json").write_text(json.dumps([compiled, early]))


def _import_everything() -> None:
    from masterless.site.tutorial import load_lessons
    from talk.pictures.code import highlight_syntax
    from tui.tabs.registry import PAINTERS

    for name in ("masterless.site.browser", *PAINTERS.values(), *LAZY_MODULES):
        import_module(name)
    slides = (slide for lesson in load_lessons()[0] for slide in lesson.deck.slides)
    for language in {block.language for slide in slides for block in slide.blocks}:
        highlight_syntax(("x",), language)  # This imports the language's lexer.
