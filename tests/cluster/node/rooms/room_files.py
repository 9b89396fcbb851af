"""Loads room files into the test's process, and lists the invalid files that a node must reject."""

from __future__ import annotations

import logging
from pathlib import Path
from typing import Final

from cluster.node.rooms.json_room import CallbackRunner
from cluster.node.rooms.quiz import BEHAVIOURS
from cluster.runtime.rooms.files import load_room_types, read_source

_CLASS: Final = b"import cluster.node.rooms.json_room as j\nclass A(j.JsonRoom): "

INVALID_ROOM_FILES: Final[list[tuple[bytes | None, str, str]]] = [
    (b"x = = 1", "rooms-raised", " 1: invalid syntax"),
    (b"\nimport nothing_like_it", "rooms-raised", " 2: ModuleNotFoundError"),
    (b"open('/nothing/like/it')", "rooms-raised", " 1: FileNotFoundError"),
    (b"from cluster.node.rooms.json_room import JsonRoom", "no-room-class", "JsonRoom"),
    (_CLASS + b"name = 'quiz'", "duplicate-room-kind", "'quiz'"),
    (_CLASS + b"pass", "bad-room-class", "A "),
    (_CLASS + b"name = 5", "bad-room-class", " 5"),
    ("x = 1".encode("utf-16"), "not-utf-8", "UTF-8"),
    ("x = 1".encode("utf-16-le"), "not-utf-8", "UTF-8"),
    ("x = 'Käse'".encode("cp1252"), "not-utf-8", "UTF-8"),
    ("# coding: latin-1\nx = 'Käse'".encode("latin-1"), "not-utf-8", "UTF-8"),
    (None, "rooms-unreadable", "No such file"),
]
"""Each case has the file's content (None if the file is missing), the expected error kind, and a
value that the message must contain.
"""


def load_rooms(path: Path, run_callback: CallbackRunner = lambda method: method()) -> None:
    """Register every `JsonRoom` class of a file. Its rooms run in this process, not in a worker."""

    def log_line(line: str) -> None:
        logging.getLogger("masterless").info("rooms: %s", line)

    BEHAVIOURS.update(load_room_types(path, read_source(path), run_callback, log_line))
