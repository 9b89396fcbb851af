"""The patterns with which `status --watch` of release 0.1 masked ages and counts in a verdict."""

from __future__ import annotations

import re
from typing import Final

AGES: Final = re.compile(r"\d+ min( \d+ s)?|\d+(\.\d+)? (s|h|days)\b")
COUNTS: Final = re.compile(
    r"[\d,]+( of [\d,]+)?(?= (more )?(hints?|places?|answers/s|operations/s|% of recent)\b)"
)
