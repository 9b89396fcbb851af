"""The `build_py` step of setuptools, extended with the files that exist only in an installed copy.

- masterless-stubs/ declares the public API. PEP 561 has no `py.typed` marker for a single module, so
  type checkers would otherwise ignore masterless.py.
- tui/cli/manual/ is a copy of docs/ for `masterless help` and `masterless site`.
"""

from __future__ import annotations

import ast
import shutil
from importlib import import_module
from pathlib import Path
from typing import Any

_build_py: Any = import_module("setuptools.command.build_py").build_py


def make_type_stub(module_source: str) -> str:
    """Return the stub of masterless.py: its lazy imports, `__all__` and public functions."""
    lines = ['"""The public API of masterless. The build generates this file."""']
    for node in ast.parse(module_source).body:
        match node:
            case ast.If(test=ast.Name(id="TYPE_CHECKING")):
                lines += [
                    ast.unparse(child)
                    for child in node.body
                    if isinstance(child, ast.ImportFrom) and child.module != "cluster.version"
                ]
            case ast.Assign(targets=[ast.Name(id="__all__")]):
                lines.append(ast.unparse(node))
            case ast.FunctionDef(name=name) if not name.startswith("_"):
                node.body = [ast.Expr(ast.Constant(...))]
                lines.append(ast.unparse(node))
            case _:
                pass
    lines += ["VERSION: str", "__version__: str"]
    return "\n".join(lines) + "\n"


class BuildFiles(_build_py):
    def run(self) -> None:
        # An earlier build might have left modules and pages that have since moved.
        for package in self.packages:
            shutil.rmtree(Path(self.build_lib, *package.split(".")), ignore_errors=True)
        super().run()
        stubs = Path(self.build_lib, "masterless-stubs")
        manual = Path(self.build_lib, "tui", "cli", "manual")
        stubs.mkdir(parents=True, exist_ok=True)
        source = Path("masterless.py").read_text(encoding="utf-8")
        (stubs / "__init__.pyi").write_text(make_type_stub(source), encoding="utf-8")
        for page in _manual_page_paths():
            target = manual / Path(page).relative_to("docs")
            target.parent.mkdir(parents=True, exist_ok=True)
            self.copy_file(page, str(target))

    def get_source_files(self) -> list[str]:
        """Return the files that a source distribution needs for this step."""
        return [*super().get_source_files(), *_manual_page_paths()]


def _manual_page_paths() -> list[str]:
    return sorted(map(str, Path("docs").rglob("*.*")))
