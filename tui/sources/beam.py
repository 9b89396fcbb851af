"""The source of facts about the BEAM nodes that masterless has started."""

from __future__ import annotations

from cluster.lab.beam.cluster import BeamLab
from tui.engines.erlang.launched import LocalClusterAdapter
from tui.sources.polled import ExternalClusterSource


class BeamSource(ExternalClusterSource):
    """Polls a `BeamLab` that has started. The lab itself reports its faults and its processes."""

    def __init__(self, lab: BeamLab) -> None:
        super().__init__("", adapter=LocalClusterAdapter(lab))
