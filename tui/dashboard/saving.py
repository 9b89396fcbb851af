"""Saves screenshots and recordings from the dashboard.

Files go into the working directory, are named after the time that they show, and never overwrite an
existing file. Each is written under a temporary name first, so a full disk leaves no partial file.
A failure is shown as a notice, and the dashboard keeps running.
"""

from __future__ import annotations

import asyncio
import os
import stat
from collections.abc import Callable, Generator
from contextlib import contextmanager, suppress
from pathlib import Path
from time import localtime, strftime
from typing import TYPE_CHECKING, Final

from cluster.observe.view.model import ClusterView
from cluster.util.atomic_files import replace_atomically
from cluster.util.output_files import OutputKind, check_replaceable, with_checksum
from cluster.util.quantities import format_stopwatch
from tui.keymap import PROGRAM

if TYPE_CHECKING:
    from cluster.observe.recording.live_buffer import LiveBuffer

PIECES_PER_STEP: Final = 64
"""Number of pieces of the live buffer, about 1 MB, that are written before yielding to the event
loop.
"""
ALREADY_RECORDED: Final = "This is already a recording."
DEFAULT_PERMISSIONS: Final = 0o666
"""The permissions of a new file, from which the umask is subtracted."""
PRIVATE_PERMISSIONS: Final = 0o600
TRIES: Final = 100
"""Limit on the numbered names that are tried for one file."""


class SavingError(Exception):
    """A file could not be written."""


def create_unique_file(stem: str, extension: str, directory: Path | None = None) -> Path:
    """Create an empty file that only its owner can access, and return its path. The name is
    `stem.extension`. If that name is taken, a number is added, as in `stem-2.extension`. Raises
    SavingError on failure.
    """
    folder = Path.cwd() if directory is None else directory
    for number in range(1, TRIES):
        path = folder / (f"{stem}.{extension}" if number == 1 else f"{stem}-{number}.{extension}")
        try:
            os.close(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600))
        except FileExistsError:
            continue
        except OSError as error:
            raise SavingError(f"Cannot create a file in {folder}: {error.strerror}") from None
        return path
    raise SavingError(f"{folder} already has {TRIES - 1} files named like {stem}.{extension}.")


def save_text(stem: str, extension: str, text: str, directory: Path | None = None) -> Path:
    """Write text to a new file and return its path. Raises SavingError."""
    path = create_unique_file(stem, extension, directory)
    with _fill_unique_file(path) as part:
        part.write_text(text, encoding="utf-8", errors="replace")
    return path


def is_device(path: Path) -> bool:
    """Return whether a path is a character device, such as a terminal or /dev/null."""
    try:
        return stat.S_ISCHR(path.stat().st_mode)
    except OSError:
        return False


def overwrite_text_file(path: Path, text: str, permissions: int = DEFAULT_PERMISSIONS) -> None:
    """Write text to `path`, replacing an existing file atomically where possible. Raises OSError.

    The file gets no more than `permissions`, before it has any content.
    """
    path = Path(os.path.realpath(path))  # A symbolic link is followed, not replaced.
    if is_device(path):
        path.write_text(text, encoding="utf-8", errors="replace")
        return
    mode = stat.S_IMODE(path.stat().st_mode) if path.exists() else None
    if mode is not None and not os.access(path.parent, os.W_OK):
        # No temporary file can replace it.
        if mode & ~permissions:
            path.chmod(mode & permissions)
        path.write_text(text, encoding="utf-8", errors="replace")
        return
    with replace_atomically(path) as temporary:
        temporary.touch(permissions, exist_ok=False)
        temporary.write_text(text, encoding="utf-8", errors="replace")
        if mode is not None:
            temporary.chmod(mode & permissions)


def write_output(
    path: Path, text: str, kind: OutputKind, permissions: int = DEFAULT_PERMISSIONS
) -> None:
    """Write a file that the user has named, unless that would destroy another file. Raises OSError."""
    check_replaceable(path, kind)
    overwrite_text_file(path, with_checksum(text, kind), permissions)


def export_permissions(recording: Path) -> int:
    """Return the permissions for an export, which is private unless every user can read its source."""
    path = recording.resolve()
    is_public = path.stat().st_mode & stat.S_IROTH and all(
        folder.stat().st_mode & stat.S_IXOTH for folder in path.parents
    )
    return DEFAULT_PERMISSIONS if is_public else PRIVATE_PERMISSIONS


@contextmanager
def _fill_unique_file(path: Path) -> Generator[Path]:
    """Yield a private temporary file, which replaces the empty file from `create_unique_file`.

    On failure, both files are removed, and an OSError is raised as SavingError.
    """
    try:
        with replace_atomically(path) as part:
            part.touch(0o600, exist_ok=False)
            yield part
    except BaseException as error:
        with suppress(OSError):
            path.unlink()
        if isinstance(error, OSError):
            reason = error.strerror or error
            raise SavingError(f"{path} could not be written: {reason}") from None
        raise


async def save_recording_file(
    buffer: LiveBuffer,
    view: ClusterView,
    title: str,
    file_stem: str,
    now: int,
    directory: Path | None = None,
) -> Path:
    """Write a live buffer to a new `.rec` file and return its path. Raises SavingError."""
    from cluster.observe.recording.writer import Writer, build_header

    path = create_unique_file(file_stem, "rec", directory)
    with _fill_unique_file(path) as part, part.open("wb") as file:
        writer = Writer(file, build_header(view, title, now))
        for number, piece in enumerate(buffer.iter_records(), 1):
            writer.write_record(piece)
            if number % PIECES_PER_STEP == 0:
                await asyncio.sleep(0)
        writer.finish_file()
    return path


class CaptureSaver:
    """Saves screenshots (`S`) and recordings (`R`), and reports the result as a notice."""

    def __init__(self, show_notice: Callable[[str], None]) -> None:
        self._show_notice = show_notice
        self._saving: asyncio.Task[None] | None = None

    def save_screenshot(self, svg: str, screen: str, time_us: int) -> None:
        try:
            path = save_text(f"masterless-{_file_timestamp(time_us)}-{screen}", "svg", svg)
        except SavingError as error:
            self._show_notice(str(error))
        else:
            self._show_notice(f"Saved the screenshot as ./{path.name}")

    def save_recording(
        self, buffer: LiveBuffer | None, view: ClusterView, name: str, now: int
    ) -> None:
        """Save the in-memory event history to a recording file, in the background."""
        if buffer is None:
            self._show_notice(ALREADY_RECORDED)
        elif self._saving is not None and not self._saving.done():
            self._show_notice("Still saving…")
        elif not buffer.count:
            self._show_notice("There is nothing to save yet.")
        else:
            self._saving = asyncio.create_task(
                self._write_recording(buffer, view, name, now), name="save"
            )

    async def wait_until_saved(self) -> None:
        """Wait until a running save has finished."""
        if self._saving is not None:
            await asyncio.wait([self._saving])

    async def _write_recording(
        self, buffer: LiveBuffer, view: ClusterView, title: str, now: int
    ) -> None:
        try:
            path = await save_recording_file(
                buffer, view, title, f"masterless-{_file_timestamp(now)}", now
            )
        except SavingError as error:
            self._show_notice(str(error))
        else:
            length = format_stopwatch((buffer.end_us - buffer.begin_us) // 1_000_000)
            self._show_notice(f"Saved {length} as ./{path.name}. Open it with {PROGRAM} replay.")


def _file_timestamp(time_us: int) -> str:
    return strftime("%Y%m%d-%H%M%S", localtime(time_us / 1e6))
