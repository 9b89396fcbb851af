"""Counts runs of frequent packets with a regular expression, which is faster than a Python loop."""

from __future__ import annotations

import re
from typing import Final

from masterless.adapters.erlang.tap.sampling import Shape

FREQUENT_PACKETS: Final = 200
"""Number of packets of one shape in an interval above which compiling a pattern pays off."""
RUN_BYTES_MIN: Final = 256
PACKET_BYTES_MAX: Final = 4_096
PREFIXES_MAX: Final = 8


class RunCounter:
    """The frequent packets of one stream in one interval, by their length field and header."""

    def __init__(self) -> None:
        self._known: dict[bytes, tuple[Shape, int]] = {}
        self._pattern: re.Pattern[bytes] | None = None

    def learn(self, header: bytes, size: int, shape: Shape) -> None:
        if shape.packets < FREQUENT_PACKETS or len(self._known) == PREFIXES_MAX:
            return
        prefix = (size - 4).to_bytes(4) + header
        if prefix not in self._known and len(prefix) <= size <= PACKET_BYTES_MAX:
            self._known[prefix] = (shape, size)
            self._pattern = None

    def count_run(self, data: bytes, at: int) -> int:
        """Count the known packets from `at` on, and return their end. If one of them is due to be
        sampled, count nothing.
        """
        if not self._known:
            return at
        self._pattern = self._pattern or self._compile()
        prefixes = self._pattern.findall(data, at)
        counts = [(known, prefixes.count(prefix)) for prefix, known in self._known.items()]
        for (shape, _), count in counts:
            if count and shape.packets + count > shape.next_sample:
                return at
        for (shape, size), count in counts:
            shape.packets += count
            shape.bytes += count * size
            at += count * size
        return at

    def _compile(self) -> re.Pattern[bytes]:
        """Return a pattern that matches a known packet and captures its prefix, or else matches all
        remaining data, which ends the search.
        """
        prefixes: list[bytes] = []
        packets: list[bytes] = []
        for prefix in sorted(self._known):
            _, size = self._known[prefix]
            prefixes.append(re.escape(prefix))
            packets.append(b"%b.{%d}" % (re.escape(prefix), size - len(prefix)))
        return re.compile(
            b"(?=(%b))(?:%b)|.+" % (b"|".join(prefixes), b"|".join(packets)), re.DOTALL
        )
