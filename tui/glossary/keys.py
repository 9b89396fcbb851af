"""Glossary entries for the Keys screen."""

from __future__ import annotations

from typing import Final

from cluster.observe.view.screen_names import ScreenName
from tui.glossary.entry import E

_KEY: Final[tuple[ScreenName, ...]] = ("key",)

ENTRIES: Final = (
    E(("Busiest keys", "estimated share of requests"),
      "The followed key, and the keys with the most requests. The shares are estimated from the traced requests.",
      screens=_KEY),
    E(("Recent keys", "no key stands out"),
      "No key has enough traced requests to count as busy. The prompt that finds a key suggests recent ones.",
      screens=_KEY),
    E(("prefix", "binary key", "several partitions"),
      "A trace cuts a key after 100 characters, so a prefix can cover several keys. A binary key is escaped.", screens=_KEY),
    E(("looked up",), "The keys that you have looked up in this dashboard.", screens=_KEY),
    E(("Value", "replica", "role", "stored on", "stores"),
      "Each card shows what its node stores. The replicas are the nodes that own this key's partition.", screens=_KEY),
    E(("hint for",), "The node stores the key although it is not one of the key's replicas.", screens=_KEY),
    E(("outdated", "no value"),
      "This node lacks a write. Hinted handoff, read repair or anti-entropy will deliver it.", screens=_KEY),
    E(("checksum", "bad checksum", "corrupt", "damaged", "repaired"),
      "Each record has a checksum. If it is wrong, the node fetches the record from another replica.", screens=_KEY),
    E(("timestamp", "stamped"),
      "The time of a write, by the clock of the node that gave it a version. It doesn't order plain values.",
      screens=_KEY),
    E(("unknown",), "The node hasn't responded since this key was chosen.", screens=_KEY),
    E(("concurrent", "siblings", "sibling"),
      "Two clients wrote without seeing each other's write. Both values are kept until a write replaces them.",
      screens=_KEY),
    E(("version vector", "version", "coordinated by"),
      "The number of writes to this key that each node has coordinated. It orders versions without clocks.",
      screens=_KEY),
    E(("counter", "counters"),
      "One entry of a version vector. A node that restarts or drops the key begins another, such as n4(2nd).",
      screens=_KEY),
    E(("Why siblings",),
      "Each card is a version that some node stored. A marked counter has a write that the other versions lack.",
      screens=_KEY),
    E(("before", "not observed", "nothing shared"),
      "The last version that all the concurrent writes had seen, if there is one and the dashboard observed it.",
      screens=_KEY),
    E(("kept both", "kept all", "not merged yet"),
      "A replica that receives concurrent versions keeps them all, with the highest value of each counter.",
      screens=_KEY),
    E(("resolved at", "not replaced"),
      "A write that has seen all siblings replaces them. The picture stays until the next fault or choice of a key.",
      screens=_KEY),
    E(("value", "value of"), "The stored value. Several values are siblings.", screens=_KEY),
    E(("History", "replaced", "was seen on"),
      "The values that are still stored, and the traced operations of the last few seconds.", screens=_KEY),
    E(("Your last operation",), "The result of your last w, :put or :get.", screens=_KEY),
    E(("Reads", "default quorum"),
      "The dashboard reads this key once per second, as a client would, unless a read could repair a replica.",
      screens=_KEY),
    E(("R",), "The read quorum: the number of replicas that must answer a read.", screens=_KEY),
    E(("record of room",), "A room stores its state under a key, like any other value.", screens=_KEY),
)  # fmt: skip
