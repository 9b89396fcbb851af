"""Options of the demo.

They are separate from `cluster.lab.demo`, whose imports would delay the dashboard's first frame.
"""

from __future__ import annotations

from msgspec import Struct
from msgspec.structs import replace

from cluster.config import ArchitectureName, ProfileName, dashboard_partitions


class DemoOptions(Struct, frozen=True):
    nodes: int = 5
    profile: ProfileName = "demo"
    seed: int = 0
    """Random seed for the players, rooms and answers. It is printed so that a run can be repeated.
    """
    answers_per_s: float = 40.0
    data: str = ""
    """Directory for the nodes' data. If empty, the demo uses a temporary directory and removes it.
    """
    architecture: ArchitectureName = "masterless"
    rooms: int = 40
    """Number of quiz rooms to open. It applies only to the masterless and single architectures."""
    replicas: int | None = None
    """Number of replicas of each key, or None for the default."""
    pinned_players: bool = False
    """Whether each answer is sent to only one node, as from a player who can reach no other."""
    partitions: int = 0
    """Number of partitions, or 0 for the default."""

    def for_dashboard(self, profile: ProfileName | None) -> DemoOptions:
        """Return the options with the dashboard's defaults. `profile` is the user's choice."""
        partitions = self.partitions or dashboard_partitions(
            self.architecture, self.nodes, self.replicas
        )
        return replace(self, profile=profile or "interactive", partitions=partitions)
