"""Glossary entries for an external system's groups, named rings, traffic and named processes."""

from __future__ import annotations

from typing import Final

from tui.names import ScreenName
from tui.screens.glossary.entry import E

_PICTURE: Final[tuple[ScreenName, ...]] = ("home", "ring", "flow", "recovery")
_TRAFFIC: Final[tuple[ScreenName, ...]] = ("home", "flow")
_STAGES: Final[tuple[ScreenName, ...]] = ("home", "recovery")

ENTRIES: Final = (
    E(("owns", "owned"), "The exact share of the ring for which the member has a replica. The shares add up to the number of replicas.",
      screens=_PICTURE),
    E(("Rings", "next ring", "Database", "Keyspace"),
      "The system has a ring for each name. Rings with equal layouts are shown as one, and v selects the next one.",
      screens=_PICTURE),
    E(("shard", "shards", "token range", "token ranges", "range", "ranges"),
      "A contiguous part of the ring, with its own owners. Ranges can have unequal lengths.", screens=_PICTURE),
    E(("its own ring", "differs", "nodes differ", "same owners"),
      "Each node keeps its own layout of the ring. The most common one is drawn, and the other views are compared with it.",
      screens=("ring",)),
    E(("via", "for requests via"),
      "During a split, the figures apply to the clients of one side. The worst side is shown unless you select a node.",
      screens=_PICTURE),
    E(("not serving",), "The node is running, but its replicas serve no requests, for example in maintenance mode.",
      screens=("ring",)),
    E(("not a member",), "The ring still assigns ranges to this name, but no node of the cluster has it.", screens=("ring",)),
    E(("owned parts",),
      "Each column shows the owners at one position of the ring. A small range can lie between two columns.",
      screens=("ring",)),
    E(("CRC-32",), "The hash function that gives a key its position on the ring.", screens=("ring",)),
    E(("busiest links",), "Each arrow is the measured rate from one node to another. Select a node to see its links.",
      screens=_PICTURE),
    E(("between nodes", "link", "row to column", "packets/s", "bytes/s", "Bytes per second"),
      "The rates come from each sender's counters, measured over at least one second. Individual messages aren't traced.",
      screens=_TRAFFIC),
    E(("at least, without polling",),
      "Polling makes these nodes send to each other. The rates exclude the most that it can cause, so light traffic appears as 0.",
      screens=_TRAFFIC),
    E(("includes polling",),
      "The nodes read the permissions of masterless's login from each other. On an idle cluster, this can be most of the traffic.",
      screens=_TRAFFIC),
    E(("queue", "Send queue"), "Bytes that wait to be sent to the peer. A growing queue means that the peer or the network is too slow.",
      screens=_TRAFFIC),
    E(("Horde registry", "Horde supervisor", "PubSub shard", "more group", "more groups"),
      "A group of nodes with its own membership, which can differ from that of the cluster. Each row is one node's view.",
      screens=("matrix",)),
    E(("absent",), "The node of this row doesn't list the node of this column as a member of the group.", screens=("matrix",)),
    E(("Named processes", "Processes per node"), "Processes that are registered under a name that should be unique in the cluster.",
      screens=("rooms",)),
    E(("duplicate", "duplicates", "duplicate name", "duplicate names"),
      "Several processes run under one name, usually after a network split. Each has its own state.", screens=("rooms",)),
    E(("registry",), "The scope in which a name is unique.", screens=("rooms", "recovery")),
    E(("restarted by",), "The supervisor that restarts the process on another node if its node fails.", screens=("rooms",)),
    E(("Restart", "running again", "now on"),
      "The named processes of the failed node restart. Times run from the node's last response to the poll that showed them.",
      screens=_STAGES),
    E(("Not restarted", "not restarted", "manual step"), "The system isn't known to do this automatically, so an operator may have to act.",
      screens=_STAGES),
    E(("Store hints", "Deliver hints"), "Other nodes store the writes for a node that is down as hints, and deliver them when it returns.",
      screens=_STAGES),
    E(("Measured",), "The recovery stages that were observed by polling this system.", screens=("recovery",)),
    E(("UNVERIFIED", "Could not check"), "A health check couldn't be performed, so the cluster might have a problem that isn't shown."),
)  # fmt: skip
