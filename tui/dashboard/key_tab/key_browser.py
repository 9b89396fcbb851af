"""The list of stored keys on the Keys tab. A scan runs once, when the user opens the list."""

from __future__ import annotations

import asyncio
from bisect import bisect_left
from collections.abc import Awaitable, Callable
from typing import Final

from msgspec.structs import replace

from cluster.client.errors import ClientError
from cluster.client.results import KeyList
from cluster.observe.view.key_inspection import StoredKeys
from cluster.observe.view.model import ClusterView

ListKeys = Callable[[ClusterView, Callable[[int, int], None]], Awaitable[KeyList]]
"""Lists all keys, and reports the number of scanned partitions and their total. Raises ClientError."""

_STEP_OF_KEY: Final = {"up": -1, "down": 1, "pageup": -10, "pagedown": 10}


class KeyBrowser:
    """Runs the scan, and narrows its result to the keys that start with the text of the prompt."""

    def __init__(self, list_keys: ListKeys, on_change: Callable[[], None]) -> None:
        self._list_keys = list_keys
        self._changed = on_change
        self._task: asyncio.Task[None] | None = None
        self._prefix = ""
        self.stored: StoredKeys | None = None
        """The list, or None while it is closed."""

    def open(self, view: ClusterView, followed_key: str) -> None:
        """Start a scan. When it ends, `followed_key` is selected if the list has it."""
        self.close()
        self.stored, self._prefix = StoredKeys(), ""
        self._task = asyncio.create_task(self._scan(view, followed_key), name="list keys")

    def close(self) -> None:
        """Discard the list, and cancel its scan."""
        self.stored = None
        if self._task is not None:
            self._task.cancel()

    async def stop(self) -> None:
        self.close()
        if self._task is not None:
            await asyncio.wait([self._task])

    async def _scan(self, view: ClusterView, followed_key: str) -> None:
        try:
            found = await self._list_keys(view, self._on_progress)
        except ClientError as error:
            self._show(StoredKeys(error=error.detail or str(error)))
            return
        keys = tuple(key.encode() if isinstance(key, str) else key for key in found)
        self.stored = StoredKeys(keys=keys, gap=found.detail, unread=tuple(found.unread))
        self._select_matches(followed_key.encode())

    def _on_progress(self, done: int, total: int) -> None:
        self._show(StoredKeys(scanned=done, partitions=total))

    def _show(self, stored: StoredKeys) -> None:
        self.stored = stored
        self._changed()

    def narrow(self, prefix: str) -> None:
        if prefix != self._prefix:
            self._prefix = prefix
            self._select_matches(b"")

    def _select_matches(self, preferred: bytes) -> None:
        if self.stored is None or (keys := self.stored.keys) is None:
            return
        prefix = self._prefix.encode()
        first = bisect_left(keys, prefix)
        end = bisect_left(keys, True, first, key=lambda key: not key.startswith(prefix))
        position = bisect_left(keys, preferred, first, end)
        selected = position if position < end and keys[position] == preferred else first
        self._show(replace(self.stored, first=first, end=end, selected=selected))

    def try_move_selection(self, key: str) -> bool:
        """Handle an arrow or a page key. Return False for any other key, or if the list is closed."""
        stored = self.stored
        if stored is None or key not in _STEP_OF_KEY:
            return False
        selected = min(stored.selected + _STEP_OF_KEY[key], stored.end - 1)
        self._show(replace(stored, selected=max(stored.first, selected)))
        return True
