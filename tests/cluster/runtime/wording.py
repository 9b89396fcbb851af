"""Golden files that pin the wording of messages, one message per line.

After rewording a message, run its test with `UPDATE_GOLDEN=1` to rewrite the file, and review the diff.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Iterable
from pathlib import Path

import pytest


def error_text(error_type: type[Exception], function: Callable[..., object], *args: object) -> str:
    """Call a function that must raise this error, and return the error's message."""
    with pytest.raises(error_type) as raised:
        function(*args)
    return str(raised.value)


def assert_wording(golden: Path, messages: Iterable[str], directory: Path) -> None:
    """Check that the messages, without duplicates, match the golden file. That file has the
    placeholder DIR instead of the path of `directory`.
    """
    lines = list(dict.fromkeys(text.strip().replace(str(directory), "DIR") for text in messages))
    if os.environ.get("UPDATE_GOLDEN"):
        golden.write_text("".join(f"{line}\n" for line in lines))
    assert lines == golden.read_text().splitlines()
