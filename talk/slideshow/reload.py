"""Reloads a deck when one of its files is saved during a talk.

The reloader polls the size and modification time of the deck's files. It reads the deck only after
two polls agree, so that it doesn't read a file that an editor is still writing. If the new version
has an error, the old version stays on stage and the footer reports the error.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Iterable
from time import monotonic
from typing import Final

from talk.deck.model import Deck, DeckError
from talk.deck.versions import matching_slide_index
from talk.slideshow.performance import RunningTalk

POLL_S: Final = 0.25
FileVersions = dict[str, tuple[int, int, int] | None]
"""The inode, modification time and size of each file, or None if the file can't be examined."""


class DeckReloader:
    """A watcher that reloads a performance's deck when the deck's files change.

    `load_deck` must return the deck or raise `DeckError`.
    """

    def __init__(
        self,
        talk: RunningTalk,
        load_deck: Callable[[], Deck],
        clock: Callable[[], float] = monotonic,
    ) -> None:
        self.on_reload: list[Callable[[], object]] = []
        """Callbacks that run after the performance has switched to a new version."""
        self._performance = talk
        self._load = load_deck
        self._clock = clock
        self._polled_s = clock()
        deck = talk.deck
        self._seen = _file_versions((deck.path, *deck.files))
        self._loaded: FileVersions = {}
        """The versions that were last read. This starts empty, so that the first poll finds an edit
        that was saved while the talk was starting.
        """
        self._failed = False

    def poll(self) -> None:
        """Reload the deck if one of its files has changed. If an action is running or a cluster is
        starting, postpone the reload until that has finished.
        """
        if self._clock() - self._polled_s < POLL_S or self._performance.is_busy:
            return
        self._polled_s = self._clock()
        before, self._seen = self._seen, _file_versions(self._seen)
        if self._seen == before and self._seen != self._loaded:
            self._reload()

    def _reload(self) -> None:
        performance = self._performance
        try:
            deck = self._load()
        except DeckError as error:
            self._failed = True
            self._watch_files((*self._seen, error.path))
            name = os.path.basename(error.path)
            performance.show_notice(f"not reloaded: {name}:{error.line}: {error.sentence}")
            return
        self._watch_files((deck.path, *deck.files))
        if deck == performance.deck and not self._failed:
            return
        self._failed = False
        place = matching_slide_index(performance.deck, performance.director.place, deck)
        performance.replace_deck(deck, place)
        advice = " with warnings; see --lint" if deck.warnings else ""
        performance.show_notice(f"deck reloaded{advice}")
        for callback in self.on_reload:
            callback()

    def _watch_files(self, paths: Iterable[str]) -> None:
        """Set the files to watch. For a file that is already being watched, keep the version that
        was recorded before the deck was read.
        """
        versions = _file_versions(paths)
        self._loaded = self._seen = {
            path: self._seen.get(path, versions[path]) for path in versions
        }


def _file_versions(paths: Iterable[str]) -> FileVersions:
    versions: FileVersions = {}
    for path in paths:
        try:
            status = os.stat(path)
            versions[path] = (status.st_ino, status.st_mtime_ns, status.st_size)
        except (OSError, ValueError):
            versions[path] = None
    return versions
