"""Collects garbage between frames, a little at a time, and returns unused memory to the system.

Each fold and each frame leaves objects that the collector has to examine. With its default thresholds,
the collector would delay about every tenth frame by as long as the frame takes to paint.
"""

from __future__ import annotations

import ctypes
import gc
from contextlib import suppress
from typing import Final

YOUNG_MIN: Final = 2_000
"""The number of new objects that triggers a collection, which takes about 1 ms."""
OLDER_AFTER: Final = 10
"""Collections of one generation after which the next older one is collected too."""
OLDEST_AFTER: Final = 50
"""The same threshold for the oldest generation. That collection runs every minute or two, and takes
about 26 ms.
"""


def configure_gc() -> None:
    """Configure the garbage collector so that it doesn't delay frames.

    Objects that exist now are frozen, and the thresholds are raised so that `collect_garbage` runs
    first. There is no collection before the freeze, because it would take 40 ms to free 3,000 small
    objects. At 1,000 facts per second, a full collection takes 37 ms, the default thresholds cost
    3.7% of a core, and 10,000 young objects take 5 to 15 ms.
    """
    gc.freeze()
    gc.set_threshold(20_000, 50, 50)


def collect_garbage() -> None:
    """Collect garbage between two frames, if enough has accumulated."""
    young, middle, old = gc.get_count()
    if young >= YOUNG_MIN:
        generation = 0 if middle < OLDER_AFTER else 1 if old < OLDEST_AFTER else 2
        gc.collect(generation)
        if generation > 0:
            release_free_memory()


def release_free_memory() -> None:
    """Return unused heap pages to the operating system.

    glibc shrinks only the top of its heap. The history keeps replacing compressed views of varying
    sizes, so without this call the process would grow even though the amount of data doesn't. This
    function does nothing if the C library lacks `malloc_trim`, which is specific to glibc.
    """
    with suppress(OSError, AttributeError):
        ctypes.CDLL(None).malloc_trim(0)
