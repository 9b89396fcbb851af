"""Glossary entries for the Membership and Diagnosis panels of the Overview."""

from __future__ import annotations

from typing import Final

from cluster.observe.view.screen_names import ScreenName
from tui.glossary.entry import E
from tui.glossary.figures import (
    describe_alive_nodes,
    describe_longest_silence,
    describe_membership_agreement,
)

_OVERVIEW: Final[tuple[ScreenName, ...]] = ("overview",)
_COLUMNS: Final[tuple[ScreenName, ...]] = ("overview", "recovery")
_TABLE: Final[tuple[ScreenName, ...]] = ("overview", "members")
_DISK_HEADINGS: Final = tuple(f"data{' ' * gap}free" for gap in range(2, 10))
"""Two neighbouring headings, because "data" alone also names a family of messages."""

ENTRIES: Final = (
    E(("Membership",),
      "The nodes of the cluster and their states. Every node probes the other nodes, and no node is in charge.",
      describe_alive_nodes, external_definition="The nodes of the {} cluster, and the state that each reports for the other members."),
    E(("sees", "all alive", " up"), "The peers that this node doesn't consider alive. ✕ marks dead peers, and ◐ suspects. A dash means that the node isn't reporting.",
      describe_membership_agreement, screens=_COLUMNS,
      external_definition="What the row's node believes about the node of each narrow column."),
    E(("value of", "= saved"),
      "What each node stores for the followed key. A tick means that a client was told that the value is saved.",
      screens=_COLUMNS),
    E(("unconfirmed", "unacked"),
      "The value is on a disk, but no client was told that it is saved. The write might still take effect.",
      screens=_COLUMNS),
    E(("last saved",), "The newest value of which a client was told that it is saved. Newer values are unconfirmed.",
      screens=_COLUMNS),
    E(("saved", "refused", "new value refused", "put refused", "waiting"),
      "The response to the client. A refused write changes nothing, and an unknown one might take effect.",
      screens=_OVERVIEW),
    E(("role", "follower", "proxy", "worker"),
      "The master decides every request. A follower copies it, a proxy only forwards, and a worker stores keys.",
      screens=_COLUMNS),
    E(("failed/10s",), "The valid reads and writes through this node that failed in the last ten seconds.", screens=_OVERVIEW),
    E(("injected",), "The faults that were injected into this node's disk or clock.", screens=_OVERVIEW),
    E(("cut to",), "The peers that an injected fault keeps this node's packets from reaching.", screens=_OVERVIEW),
    E(("latest write", "latest read", "nothing traced yet"),
      "The lifelines show every message of one traced operation. Time runs down.", screens=_OVERVIEW),
    E(("found out", "the return", "after the heal", "the rebuild", "the failover", "the hints", "the join", "the drain"),
      "What the nodes reported during these stages. The margin has the time since the fault, and a mark is a node's own decision.",
      screens=_OVERVIEW),
    E(("not observed",), "No node reported this stage's work while the dashboard was connected.", screens=_COLUMNS),
    E(("×",), "The number of nodes that have the same mark or state.", screens=_COLUMNS),
    E(("waiting for the next request",), "The latest traced request is from before a fault or a repair, so it isn't shown.",
      screens=_OVERVIEW),
    E(("a row is one node's view",),
      "A row shows what one node believes about the node of each narrow column. Dashes mean that it isn't reporting.",
      describe_membership_agreement, screens=_TABLE),
    E(("seen alive by",), "The number of reporting nodes that believe that this node is alive.",
      describe_membership_agreement, screens=_TABLE),
    E(("since fault",), "The time of each stage's example, counted from the fault. ≥ means that some nodes acted later.",
      screens=("overview",)),
    E(("agree", "agrees", "views", "agreement"),
      "Each node has its own view of which nodes are alive. A change takes time to spread, so views can differ.",
      describe_membership_agreement),
    E(("last heard",), "The time since another node last received a message directly from this node.",
      describe_longest_silence, screens=_TABLE),
    E(("acted as master", "as master"),
      "The periods in which each node acted as the master. Full red blocks mark two masters at once.",
      screens=_TABLE),
    E(("not sampled",),
      "A large simulation reports figures only for a sample of its nodes.", screens=_TABLE),
    E(("more nodes", "more node"), "The nodes that don't fit here. The Members tab lists them.",
      screens=_TABLE),
    E(("address",), "The address at which clients and the dashboard reach the node.", screens=_OVERVIEW),
    E(("version",), "The version of the node's software.", screens=_OVERVIEW),
    E(("uptime",), "The time since the node's process started.", screens=_OVERVIEW),
    E(("restarts",), "The number of the node's earlier starts with its data directory.", screens=_OVERVIEW),
    E(_DISK_HEADINGS, "The size of the node's data file, and the free space on its disk.", screens=_OVERVIEW),
    E(("no TCP", "no UDP", "small MTU", ": unstable", ": cut"),
      "A link between running nodes that loses traffic, in the direction of the arrow.", screens=_OVERVIEW),
    E(("History", " trouble", " from", " until", " lasted", " ongoing"),
      "Past and present trouble, newest first. A click opens a row's stages or its moment, and H lists all rows.",
      screens=_OVERVIEW),
    E(("failed at nodes",), "The valid requests that the nodes failed in that time. Requests to a stopped node aren't counted.",
      screens=_OVERVIEW),
    E(("What to do",), "The steps that apply now, in order. Press A for every problem and step."),
    E(("Diagnosis",),
      "Each problem that makes the status command exit with 1, with its cause and, after an arrow, the next step."),
)  # fmt: skip
