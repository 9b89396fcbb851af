"""Using a removed (retired) Python name raises an error that names its replacement, and the list of
removed names doesn't grow.
"""

from __future__ import annotations

from hashlib import sha256
from pkgutil import resolve_name

import pytest

from cluster.compat.errors import RemovedError
from cluster.compat.restore import ROWS
from tests.compat.names import HERE, old

pytestmark = pytest.mark.filterwarnings("ignore::DeprecationWarning")

LISTED = {line.split()[0] for line in (HERE / "retired.txt").read_text("utf-8").splitlines()}
"""The removed helper functions and classes, by their import paths in release 72649a08."""
REMOVED = {place for place, row in ROWS.items() if row.kind == "removed"}
"""The import paths of all helpers that earlier releases had and that have since been removed."""


def test_every_retired_name_raises_an_error_that_names_its_replacement() -> None:
    for place in sorted(LISTED | REMOVED):
        with pytest.raises(RemovedError) as error:
            old(place)
        assert error.value.replacement in str(error.value), place
        assert resolve_name(error.value.replacement) is not None, place


def test_import_statement_shows_the_replacement() -> None:
    with pytest.raises(ImportError, match="draw_cluster"):
        exec("from tui.draw.flights import in_flight", {})


def test_no_more_names_are_retired() -> None:
    """The list of removed Python names may only shrink. Update the expected count and hash only
    after you have made a removed name work again.
    """
    names = sorted(LISTED | REMOVED)
    assert (len(names), sha256(" ".join(names).encode()).hexdigest()[:16]) == (
        333,
        "9dcdedc9af386f0a",
    )
