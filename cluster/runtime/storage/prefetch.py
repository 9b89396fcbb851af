"""Loading of the data file into the operating system's cache at startup.

LMDB maps the file without read-ahead, which suits lookups. However, a starting node scans every key,
and after a reboot, that scan would wait for the disk once per page.
"""

from __future__ import annotations

import os
from contextlib import suppress
from pathlib import Path
from typing import Final

CHUNK_BYTES: Final = 1 << 20


def prefetch(file: Path) -> None:
    """Read a file sequentially, up to half of the machine's memory.

    Errors are ignored, because the file might not exist yet, and an unreadable page might be unused.
    """
    chunk = bytearray(CHUNK_BYTES)
    memory_bytes = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE")
    with suppress(OSError), file.open("rb", buffering=0) as opened:
        for _ in range(memory_bytes // 2 // CHUNK_BYTES):
            if not opened.readinto(chunk):
                break
