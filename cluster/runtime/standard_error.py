"""Recognition of a log path that leads to standard error.

The site imports this module through the lab, so it may use only the modules that Pyodide has.
"""

from __future__ import annotations

import os
import stat
from typing import Final

STANDARD_ERROR: Final = 2


def names_standard_error(path: str) -> bool:
    """Return whether a path leads to standard error. The ordinary name of a file doesn't count,
    because that file must still be rotated.
    """
    try:
        is_same = os.path.samestat(os.stat(path), os.fstat(STANDARD_ERROR))
        return is_same and not stat.S_ISREG(os.lstat(path).st_mode)
    except OSError:
        return False
