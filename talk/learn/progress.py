"""The list of completed lessons, which is kept in the user's state directory."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Final

from platformdirs import user_state_path

from cluster.util.text_files import NotUtf8Error, read_text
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
        self.encoding_error: NotUtf8Error | None = None
        """The error of the latest read, if the file is not UTF-8. Such a file is never replaced."""
        self.names = self._read_names()

    def reload(self) -> None:
        """Add the lessons that another tutorial has completed since the file was read."""
        self.names |= self._read_names()

    def _read_names(self) -> frozenset[str]:
        if self._path is None:
            return frozenset()
        self.encoding_error = None
        try:
            return frozenset(read_text(self._path, _BYTES_MAX).splitlines())
        except NotUtf8Error as error:
            self.encoding_error = error
        except OSError:
            pass
        return frozenset()

    def add(self, name: str) -> None:
        if name in self.names:
            return
        self.reload()
        self.names |= {name}
        if self._path is None or self.encoding_error is not None:
            return
        with suppress(OSError, ValueError):
            self._path.parent.mkdir(parents=True, exist_ok=True)
            overwrite_text_file(self._path, "".join(f"{each}\n" for each in sorted(self.names)))
            self._on_saved()
