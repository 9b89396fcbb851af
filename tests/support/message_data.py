"""Extracts numbers and node names from a message, so that a test can check them without its wording."""

from __future__ import annotations

import re


def extract_data(message: str) -> list[str]:
    """Return the words of a message that contain a digit, in order."""
    return re.findall(r"\w*\d\w*", message)
