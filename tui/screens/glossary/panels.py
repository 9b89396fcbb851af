"""Glossary entries for the Compare, Rooms and Metrics screens."""

from __future__ import annotations

from typing import Final

from tui.names import ScreenName
from tui.screens.glossary.entry import E
from tui.screens.glossary.figures import (
    agreement_now,
    p99_now,
    rooms_now,
)

_COMPARE: Final[tuple[ScreenName, ...]] = ("compare",)
_PLOTS: Final[tuple[ScreenName, ...]] = ("plots",)
_ROOMS: Final[tuple[ScreenName, ...]] = ("rooms",)

ENTRIES: Final = (
    E(("room", "rooms"),
      "A room is a named process of the demo's quiz. Each runs once, on the node that the ring names.",
      rooms_now,
      figure="rooms"),
    E(("mailbox",), "How many requests wait in the fullest room of this node.", screens=_ROOMS),
    E(("answers/s",), "Requests that the rooms of this node answer each second.", screens=_ROOMS),
    E(("runs",), "The room runs here and answers.", screens=_ROOMS),
    E(("runs twice",), "Both sides of a split run this room. When the split heals, one of the two ends.",
      screens=_ROOMS),
    E(("its node died",), "Nobody runs this room at the moment: another node will start it.", screens=_ROOMS),
    E(("starting",), "Another node starts this room, from its last stored state.", screens=_ROOMS),
    E(("just went there", "moving"), "The room was handed to another node, with its state.", screens=_ROOMS),
    E(("given up",), "The room failed too often and is not started again.", screens=_ROOMS),
    E(("left behind",), "An old process of a room that runs elsewhere by now. It may not write any more.",
      screens=_ROOMS),
    E(("token", "tokens"),
      "A number that grows with each start of a room. Writes with an older token are refused."),
    E(("home",), "The node where the ring places this room.", screens=_ROOMS),
    E(("quiz",), "What kind of process it is: a quiz that counts its answers.", screens=_ROOMS),
    E(("latency", "latency of writes", "latency of reads"),
      "How long clients wait for an answer. One step up the scale is ten times as long.", p99_now,
      screens=_PLOTS,
      figure="latencies"),
    E(("bytes sent a second", "traffic", "each one counted"), "What all nodes together send each other.",
      screens=_PLOTS),
    E(("until all knew", "changes"),
      "How long each change of who is alive took to reach every node.", agreement_now,
      screens=_PLOTS),
    E(("as the clients were told", "as the nodes told"), "Who counted: the clients themselves, or the nodes.",
      screens=_PLOTS),
    E(("schedule",), "What goes wrong, and when. Each architecture gets exactly the same.", screens=_COMPARE),
    E(("kill-one",), "A node that is no master dies.", screens=_COMPARE),
    E(("kill-master",), "The first master dies.", screens=_COMPARE),
    E(("pause-master",),
      "The first master stands still, and goes on later: the others cannot tell it from dead.",
      screens=_COMPARE),
    E(("split-2-3",), "The network splits: two nodes on one side, three on the other.", screens=_COMPARE),
    E(("grow-5-to-6",), "A sixth node joins.", screens=_COMPARE),
    E(("churn",), "Deaths, pauses, a join and leaves, one after the other.", screens=_COMPARE),
    E(("  single",), "One node stores everything and answers all. If it dies, everything stands still."),
    E(("primary",),
      "One master divides the work among nodes that store the data. Without it nobody is served."),
    E(("failover",), "All copy one master; if it is silent, the next takes over. It asks no majority first."),
    E(("majority",),
      "A majority elects the master and confirms each write, as in Raft. A minority must wait.",
      screens=_COMPARE),
    E(("masterless",),
      "All nodes are equal, and several of them store each key. Any of them takes any request."),
    E(("answered", "all answered", "some", "none"),
      "How many of the clients' requests got an answer; the height of the strip over time.",
      screens=_COMPARE),
    E(("outage",), "The longest time in which no client got an answer.", screens=_COMPARE),
    E(("lost",), "Writes that were acknowledged to a client and are gone. There should be none.",
      screens=_COMPARE),
    E(("stale",),
      "Reads that returned an old value although a newer one had been acknowledged.", screens=_COMPARE),
    E(("2 masters",), "How long two nodes both acted as master: each may undo what the other wrote.",
      screens=_COMPARE),
    E(("moved",), "How much of the data had to change its node.", screens=_COMPARE),
    E(("seed",), "The number that the simulated chance begins with: the same seed plays the same run.",
      screens=_COMPARE),
    E(("simulated",),
      "Played by the same code in virtual time; the live cluster is not touched.", screens=_COMPARE),
)  # fmt: skip
