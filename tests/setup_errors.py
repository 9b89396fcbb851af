"""The only kind of failure after which CI runs a test again."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager


class SetupError(Exception):
    """A server, a browser or a download that a test needs failed, for example because a port was
    taken. The failure says nothing about masterless.
    """


@contextmanager
def setting_up(subject: str) -> Iterator[None]:
    """Raise any failure of the block as a `SetupError`. The block must not check masterless."""
    try:
        yield
    except SetupError:
        raise
    except Exception as error:
        raise SetupError(f"cannot set up {subject}: {error!r}") from error
