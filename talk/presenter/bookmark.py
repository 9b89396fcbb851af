"""The position of a running talk, which is kept in the user's state directory in case of a crash.

Quitting a finished talk removes the file.
If the file can't be read or written, the talk runs without it.
"""

from __future__ import annotations

import os
from contextlib import suppress
from hashlib import sha256
from pathlib import Path
from typing import Annotated, Final

import msgspec
from msgspec import Meta, Struct
from platformdirs import user_state_path

from cluster.runtime import clock
from cluster.util.input_limits import read_file
from cluster.util.undecodable import UNDECODABLE
from talk.deck.model import Deck, is_in_main_sequence
from talk.slideshow.app import ResumePoint, SlideshowApp
from talk.slideshow.backends.rehearsal_format import slide_names
from tui.dashboard.saving import overwrite_text_file

AGE_MAX_S: Final = 3600
"""Seconds after a crash for which the talk can be resumed."""
_BYTES_MAX: Final = 65_536


class _Position(Struct, frozen=True):
    slide_name: str
    slide_index: Annotated[int, Meta(ge=0)]
    """The index to resume at if no slide has that name any more."""
    elapsed_s: Annotated[int, Meta(ge=0, le=10**9)]
    pid: Annotated[int, Meta(gt=0, lt=2**31)]
    token: Annotated[str, Meta(pattern=r"^([a-z0-9-]{14})?$")]
    has_quit: bool = False
    """Whether the speaker ended the talk, as opposed to a crash."""


class Bookmark:
    """The saved position in one deck.

    `has_explicit_start` says that the speaker has chosen the first slide. In that case, only a talk
    that has crashed can be resumed.
    """

    def __init__(self, deck: Deck, *, has_explicit_start: bool = False) -> None:
        self.resume_point: ResumePoint | None = None
        """The point at which the previous talk was interrupted, if it was."""
        self.token = ""
        """The presenter view's token. Reusing it after a crash lets open views reconnect."""
        self._path: Path | None = None
        self._saved: tuple[int, int] | None = None
        name = sha256(os.fsencode(os.path.realpath(deck.path))).hexdigest()[:16]
        # A user without a home directory causes RuntimeError.
        with suppress(OSError, RuntimeError, ValueError, *UNDECODABLE):
            self._path = user_state_path("masterless") / "talks" / f"{name}.json"
            position = msgspec.json.decode(read_file(self._path, _BYTES_MAX), type=_Position)
            if position.has_quit and has_explicit_start:
                return
            age_s = clock.now() / 1e6 - self._path.stat().st_mtime
            names, slide_index = slide_names(deck.slides), position.slide_index
            if position.slide_name in names:
                slide_index = names.index(position.slide_name)
            if slide_index < len(names) and age_s < AGE_MAX_S and not _is_running(position.pid):
                self.resume_point = ResumePoint(slide_index, position.elapsed_s)
                self.token = position.token

    def update(self, app: SlideshowApp) -> None:
        """Save the live slide and the elapsed time whenever one of them has changed."""
        place, elapsed_s = app.performance.director.place, app.elapsed_s
        is_undecided = app.resume_offer is not None
        if self._path is None or place <= 0 or is_undecided or self._saved == (place, elapsed_s):
            return
        self._saved = (place, elapsed_s)
        name = slide_names(app.performance.deck.slides)[place]
        position = _Position(name, place, elapsed_s, os.getpid(), self.token, app.has_quit)
        with suppress(OSError):
            self._path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
            self._path.touch(mode=0o600)
            overwrite_text_file(self._path, msgspec.json.encode(position).decode())

    def on_quit(self, app: SlideshowApp) -> None:
        """Discard the token, but keep the position of an unfinished talk, in case of a wrong key."""
        if self._path is not None:
            with suppress(OSError):
                self._path.unlink()
        remaining = app.performance.deck.slides[app.performance.director.place + 1 :]
        if any(map(is_in_main_sequence, remaining)):
            self.token, self._saved = "", None
            self.update(app)


def _is_running(pid: int) -> bool:
    """Return whether another process of this user has the ID `pid`."""
    try:
        os.kill(pid, 0)
    except OSError:
        return False
    return pid != os.getpid()
