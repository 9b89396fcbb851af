"""The order in which the dashboard simulates the architectures of a comparison."""

from __future__ import annotations

from typing import Final

from cluster.config import ArchitectureName
from cluster.experiments.compare.results import ARCHITECTURES
from tui.guided import COMPARED_DESIGNS

RUN_ORDER: Final[tuple[ArchitectureName, ...]] = (
    *COMPARED_DESIGNS,
    *(name for name in ARCHITECTURES if name not in COMPARED_DESIGNS),
)
"""The guided demo's designs come first, so that its steps don't wait for the other designs."""
