"""Recognizes heartbeats, by their tag or because a process keeps repeating the same message."""

from __future__ import annotations

import re
from collections import OrderedDict
from collections.abc import Hashable
from typing import Final, NamedTuple

from cluster.config import SECOND
from masterless.adapters.erlang.tap.fates import Sighting
from masterless.adapters.erlang.tap.text import MORE

TAGS: Final = re.compile(r":(hb|heart_?beat\w*|keep_?alive\w*)")
REPEATS_MIN: Final = 3
"""Number of equal messages in a row from which they count as heartbeats."""
INTERVAL_MIN_US: Final = SECOND // 20
"""The shortest average interval of a heartbeat. A faster repetition is a flood."""
SERIES_MAX: Final = 5_000


class _Series(NamedTuple):
    content: str
    began_at: int
    length: int


class HeartbeatDetector:
    def __init__(self) -> None:
        self._series: OrderedDict[Hashable, _Series] = OrderedDict()

    def is_heartbeat(self, message: Sighting, tag: str, content: str) -> bool:
        """Judge a message by its tag and its content as text. Messages must be passed in order."""
        signal = message.signal
        if signal.kind not in ("send", "cast"):
            return False
        if TAGS.fullmatch(tag):
            return True
        is_shortened = MORE in content or "…" in content or "<<_::" in content
        if is_shortened or signal.sender is None:
            return False
        key = (signal.sender, message.stream.receiver, signal.receiver, tag)
        series = self._series.pop(key, None)
        if series is None or series.content != content:
            series = _Series(content, message.at, length=0)
        self._series[key] = series._replace(length=series.length + 1)
        if len(self._series) > SERIES_MAX:
            self._series.popitem(last=False)
        is_slow = message.at - series.began_at >= series.length * INTERVAL_MIN_US
        return series.length + 1 >= REPEATS_MIN and is_slow
