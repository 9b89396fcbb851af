"""The name of the program, and the parts of it that can open one another."""

from __future__ import annotations

import os
from enum import Enum, auto
from typing import Final

PROGRAM: Final = os.environ.get("MASTERLESS_PROG") or "masterless"
"""The command as the user types it; `demo.sh` sets it."""


class Activity(Enum):
    """The program that the user has chosen to open next. It replaces an exit status."""

    DEMO = auto()
    TALK = auto()
    TUTORIAL = auto()
