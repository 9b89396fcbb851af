"""The `build_py` step of setuptools, which also copies docs/ to tui/help/manual/."""

from __future__ import annotations

import shutil
from importlib import import_module
from pathlib import Path
from typing import Any

_build_py: Any = import_module("setuptools.command.build_py").build_py


class BuildFiles(_build_py):
    def run(self) -> None:
        # An earlier build might have left modules and pages that have since moved.
        for package in self.packages:
            shutil.rmtree(Path(self.build_lib, *package.split(".")), ignore_errors=True)
        super().run()
        manual = Path(self.build_lib, "tui", "help", "manual")
        for page in _manual_page_paths():
            target = manual / Path(page).relative_to("docs")
            target.parent.mkdir(parents=True, exist_ok=True)
            self.copy_file(page, str(target))

    def get_source_files(self) -> list[str]:
        """Return the files that a source distribution needs for this step."""
        return [*super().get_source_files(), *_manual_page_paths()]


def _manual_page_paths() -> list[str]:
    return sorted(str(path) for path in Path("docs").rglob("*") if path.is_file())
