"""A constant of the director from the releases in which a second key press skipped a cue."""

from typing import Final

from cluster.config import SECOND

SKIP_CONFIRM_US: Final = 30 * SECOND
