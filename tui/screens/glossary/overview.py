"""Glossary entries for the Membership and Diagnosis panels of the Overview."""

from __future__ import annotations

from typing import Final

from tui.names import ScreenName
from tui.screens.glossary.entry import E
from tui.screens.glossary.figures import (
    describe_alive_nodes,
    describe_longest_silence,
    describe_membership_agreement,
)

_OVERVIEW: Final[tuple[ScreenName, ...]] = ("home",)

ENTRIES: Final = (
    E(("Membership",),
      "The nodes of the cluster and their states. Every node probes the other nodes, and no node is in charge.",
      describe_alive_nodes, external_definition="The nodes of the {} cluster, and the state that each reports for the other members."),
    E(("a row is one node's view", "sees"),
      "A row shows what one node believes about the node of each narrow column. Dashes mean that it isn't reporting.",
      describe_membership_agreement, screens=_OVERVIEW),
    E(("seen alive by",), "The number of reporting nodes that believe that this node is alive.",
      describe_membership_agreement, screens=_OVERVIEW),
    E(("agree", "agrees", "views", "agreement"),
      "Each node has its own view of which nodes are alive. A change takes time to spread, so views can differ.",
      describe_membership_agreement),
    E(("last heard",), "The time since another node last received a message directly from this node.",
      describe_longest_silence, screens=_OVERVIEW),
    E(("acted as master", "as master"),
      "The periods in which each node acted as the master. Full red blocks mark two masters at once.",
      screens=_OVERVIEW),
    E(("not sampled",),
      "A large simulation reports figures only for a sample of its nodes.", screens=_OVERVIEW),
    E(("more nodes", "more node"), "The nodes that don't fit here. The Members tab lists them.",
      screens=_OVERVIEW),
    E(("Diagnosis",),
      "Each problem that makes the status command exit with 1, with its cause and, after an arrow, the next step."),
)  # fmt: skip
