"""The list of completed lessons, which is kept in the user's state directory."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Final

from platformdirs import user_state_path

from cluster.input_limits import read_file
from cluster.text_files import decode_text, has_encoding_mark
from tui.dashboard.saving import overwrite_text_file

_BYTES_MAX: Final = 65_536


def _default_path() -> Path | None:
    try:
        return user_state_path("masterless") / "lessons.txt"
    except RuntimeError:  # The user has no home directory.
        return None


class CompletedLessons:
    """The set of completed lessons, stored in a file with one lesson name per line.

    If the file can't be read or written, lessons are remembered only until the tutorial exits.
    """

    def __init__(
        self, path: Path | None = None, on_saved: Callable[[], None] = lambda: None
    ) -> None:
        """`on_saved` is called after the file was written, for a caller that must copy it elsewhere."""
        self._on_saved = on_saved
        self._path = path or _default_path()
        self.names = self._read_names()

    def reload(self) -> None:
        """Add the lessons that another tutorial has completed since the file was read."""
        self.names |= self._read_names()

    def _read_names(self) -> frozenset[str]:
        if self._path is None:
            return frozenset()
        with suppress(OSError, ValueError):
            data = read_file(str(self._path), _BYTES_MAX)
            text = decode_text(data) if has_encoding_mark(data) else data.decode(errors="replace")
            return frozenset(text.splitlines())  # A damaged line matches no lesson.
        return frozenset()

    def add(self, name: str) -> None:
        if name in self.names:
            return
        self.reload()
        self.names |= {name}
        if self._path is None:
            return
        with suppress(OSError, ValueError):
            self._path.parent.mkdir(parents=True, exist_ok=True)
            overwrite_text_file(self._path, "".join(f"{each}\n" for each in sorted(self.names)))
            self._on_saved()
