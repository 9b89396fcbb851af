"""Glossary entries for the Ring screen and the cluster picture."""

from __future__ import annotations

from typing import Final

from tui.names import ScreenName
from tui.screens.glossary.entry import E
from tui.screens.glossary.figures import describe_replicas

_PICTURE: Final[tuple[ScreenName, ...]] = ("home", "ring", "flow", "recovery")
_TABLE: Final[tuple[ScreenName, ...]] = ("home", "ring")
_TAB: Final[tuple[ScreenName, ...]] = ("ring",)

ENTRIES: Final = (
    E(("vnode", "vnodes"), "Another name for a partition: a fixed range of key hashes that is assigned to nodes as a unit."),
    E(("replicas up", "replica up", "all up", "or none up", "none up", "only 2", "only 2 up"),
      "The band's colour and thickness show how many replicas of each partition are up: all, a quorum, or fewer.",
      describe_replicas, screens=_PICTURE,
      external_definition="Every member that {} lists is alive.",
      master_definition="The band's colour shows whether the master and the replicas of each range of slots are up."),
    E(("lack data", "lack their data"), "These partitions started empty because no replica was reachable, or too few of their replicas are up.",
      screens=_PICTURE),
    E(("fewer copies", "no master"), "Slots are served while their master is up. A replica can take over if the master fails.",
      screens=_PICTURE),
    E(("outdated", "catching up", "diverged"), "The node's copy lacks writes that another node has, or has different data.",
      screens=_PICTURE),
    E(("is stored on", "is still on", "missed", "disagree"), "Each node's card shows what it stores for the followed key. This sentence says where the newest value is.",
      screens=_PICTURE),
    E(("Now following",), "The demo switches once to another key if a fault misses all replicas of its first key."),
    E(("hint for",), "This node keeps the value for a replica that it can't reach, and delivers it when that replica returns.",
      screens=_PICTURE),
    E(("caught up", "arrived"), "This replica has just received a write that it had missed.", screens=_PICTURE),
    E(("last known", "on disk"), "The node doesn't respond. It stored this value when it last responded.", screens=_PICTURE),
    E(("no copy",), "This node is a replica of the followed key, but doesn't have the key.", screens=_PICTURE),
    E(("wiped", "empty"), "The node's disk was erased. After a restart, it copies its partitions from the other replicas.", screens=_PICTURE),
    E(("temporary", "temp."), "The node has the key, but is no longer a replica. It deletes its copy once all replicas have the key.",
      screens=_PICTURE),
    E(("owner", "owns"), "The ring assigns the key or these partitions to this node. The node might not have the data yet.",
      screens=_PICTURE),
    E(("below quorum", "no quorum"), "Fewer replicas of these partitions are reachable than a write needs, unless fallbacks help.",
      screens=_PICTURE),
    E(("need a fallback", "per side"), "No side has a quorum of these partitions' replicas. Fallback nodes complete the quorum, so reads can be stale.",
      screens=_PICTURE),
    E(("divided", "on one side"), "A partition is divided if several sides store it, each by its own ring. Its replicas can then diverge.",
      screens=_PICTURE),
    E(("SPLIT", "cut off from", "one side:"), "The nodes on one side of the wall cannot reach the nodes on the other side.", screens=_PICTURE),
    E(("first replica", "nodes with a"), "The mark beside a segment names the first node that stores it, or all of them if there is room.",
      screens=_PICTURE),
    E(("stored on", "the partition of"), "A key's hash selects its partition, and these nodes store the partition. ✕ marks a failed replica, and + a new one.",
      screens=_PICTURE),
    E(("replicas moved", "moved", "moved to", "joined", "gets", "gives"), "Blue partitions have a new replica. Most go to a new node, and a few move only to balance the load.",
      screens=_PICTURE),
    E(("being set up",), "The cluster has just started, and the replicas of these partitions aren't ready yet.", screens=_PICTURE),
    E(("a replica on", "are on", "shows a node's"), "White marks the selected node's partitions: in the band, or beside it if the band shows a problem.", screens=_PICTURE),
    E(("another ring",), "These nodes have a different member list, so they compute other owners. The most common ring is drawn.",
      screens=_PICTURE, master_definition="These nodes report a different slot table. The most common table is drawn."),
    E(("another key", "find a key"), "Press / on the Ring tab to follow another key. Grey arrows belong to a key other than the followed one.",
      screens=_PICTURE),
    E(("see each other", "Links", "sees"), "Two members are linked if each reports the other as alive.", screens=_TABLE),
    E(("Roles", "as each node reports them"), "Each row shows one node's own view: the master that it follows, or the peers that it sees.",
      screens=_TABLE),
    E(("Ownership", "unrolled", "one column", "/column"), "The table has a row per node and a column per partition. A mark is a replica on that node.",
      screens=_TABLE, master_definition="The table has a row per node, and its columns are ranges of slots. A mark means that the node stores them."),
    E(("part of the column",), "The column covers several partitions, and the node stores only some of them.", screens=_TABLE),
    E(("being transferred",), "The node owns this partition, but is still receiving its data.", screens=_TABLE),
    E(("hash",), "The key's 32-bit BLAKE2b hash. Its leading bits select the partition.", screens=_TAB),
    E(("CRC16", "slot", "hash slots", "hash tag"),
      "Redis assigns a key to one of 16,384 slots by the CRC16 of the key, or of its hash tag if it has one.",
      screens=_TABLE),
    E(("fallbacks", "fallback"), "If a replica is down, the first fallback that is up accepts its writes as hints.", screens=_TAB),
    E(("N =",), "N is the number of replicas of each key.", screens=_TAB),
    E(("W =",), "W is the number of nodes that must store a write before it is acknowledged.", screens=_TAB),
    E(("R =",), "R is the number of nodes that must respond to a read.", screens=_TAB),
    E(("Replicas per node", "in all", "of all"), "The number of partitions that each node stores, and its share of all replicas.",
      screens=_TABLE),
    E(("Slots per node",), "The share of the slots that each node stores, as their master or as a replica.", screens=_TAB),
)  # fmt: skip
