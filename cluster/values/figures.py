"""The figures that a node reports about itself, and that the view keeps as they are.

`SnapshotTaken`, `MetricsReported` and `NodeView` each carry one `ReportedFigures`, so a new figure needs
no edit of the facts, the fold or the view. Their other fields have fixed positions in stored formats.
docs/contributing/extending.md lists the steps to add a figure.
"""

from __future__ import annotations

from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from cluster.values.availability import Availability


class ReportedFigures(Struct, frozen=True, array_like=True, gc=False):
    """The current values of a node's figures.

    A figure is None if the node doesn't report it, as in external systems and earlier releases. The
    order of the fields is a stored format, so add a new one at the end.
    """

    availability: Availability | None = None
    """The requests that the node can't serve."""

    def without_failures(self) -> ReportedFigures:
        """Return the figures without the node's statement that requests fail."""
        if self.availability is None:
            return self
        return replace(self, availability=self.availability.without_failures())


NO_FIGURES: Final = ReportedFigures()
