"""Returns unused heap memory to the operating system."""

from __future__ import annotations

import ctypes
from contextlib import suppress


def release_free_memory() -> None:
    """Return unused heap pages to the operating system.

    glibc shrinks only the top of its heap. The history keeps replacing compressed views of varying
    sizes, so without this call the process would grow even though the amount of data doesn't. This
    function does nothing if the C library lacks `malloc_trim`, which is specific to glibc.
    """
    with suppress(OSError, AttributeError):
        ctypes.CDLL(None).malloc_trim(0)
