"""Runs a node with a skewed clock: `python -m tests.system.real.wrong_clock FILE NODE_ARGUMENTS...`.

FILE contains the offset in seconds, and can change at any time. The node exits with its parent.
"""

from __future__ import annotations

import runpy
import sys
import time
from pathlib import Path

from cluster.runtime.process import die_with_parent


def main() -> None:
    offset = Path(sys.argv.pop(1))
    right_ns = time.time_ns

    def wrong_ns() -> int:
        return right_ns() + int(offset.read_text()) * 1_000_000_000

    time.time_ns = wrong_ns
    runpy.run_module("cluster", run_name="__main__", alter_sys=True)


if __name__ == "__main__":
    die_with_parent()
    main()
