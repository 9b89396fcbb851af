"""Glossary entries for the Recovery and Events screens."""

from __future__ import annotations

from typing import Final

from tui.names import ScreenName
from tui.screens.glossary.entry import E
from tui.screens.glossary.figures import (
    hints_now,
    incidents_now,
    partitions_now,
    replicas_now,
)

_RECOVERY: Final[tuple[ScreenName, ...]] = ("recovery",)
_LOGS: Final[tuple[ScreenName, ...]] = ("home", "events", "node", "recovery", "rooms")
"""Screens that show lines of the event log."""

ENTRIES: Final = (
    E(("stage",),
      "A failure goes through these stages, from the first silence until all copies are equal again.",
      incidents_now, screens=_RECOVERY),
    E(("took",), "How long the stage lasted, or lasts so far.", screens=("home", "recovery")),
    E(("at most", "its bound"),
      "The longest this stage should take by the nodes' settings.", screens=("home", "recovery")),
    E(("who saw it", "seen by", "waits for", "what it waits for", "confirmed by"),
      "Which node noticed the end of the stage, or what must happen before it ends.", screens=_RECOVERY),
    E(("who saw it", "what it waits for"),
      "Which node noticed the end of the stage, or what must happen before it ends.", screens=("home",)),
    E(("copies rebuilt elsewhere", "rebuilt"),
      "A node dead for long is replaced: other nodes copy its partitions, so that each has all its "
      "owners again.",
      replicas_now),
    E(("is back", "back", "has come back", "is back, others told", "is back, until all know"),
      "The node runs again, and gossip tells the others.", incidents_now, screens=_RECOVERY,
      foreign="The node runs again, and the others notice it."),
    E(("gets its writes and copies", "hints and places return", "hints return", "returned"),
      "The others deliver the writes that they kept for it, and it takes its partitions again.", hints_now),
    E(("copies checked", "copies compared and equal", "trees clean", "copies equal to", "copies differ"),
      "Nodes compare their copies by hash trees (Merkle trees): few bytes show which keys differ.",
      screens=("recovery", "node")),
    E(("PFAIL",), "One Redis node gets no answer. It waits for most masters to say the same."),
    E(("FAIL",), "Most masters agree that the node does not answer: a replica may take over."),
    E(("failures before it", "before"), "Earlier failures, to compare with.", incidents_now, screens=_RECOVERY),
    E(("cut off with it",), "Nodes that the same split cut off. It is one failure.", screens=_RECOVERY),
    E(("doubts itself", "trusts its own probes again"),
      "A node that several others do not answer may be slow itself, so it suspects others later than usual."),
    E(("did not answer", "to try"),
      "A probe got no answer. Others try the same node, in case only the link between the two is broken."),
    E(("heard from",), "Which node passed this news on, by gossip.", screens=("events", "node", "recovery")),
    E(("meets", "started", "started again", "new process"),
      "A node begins to run, or another one learns of it. It keeps its name and its disk."),
    E(("flaps",), "The node went and came back several times in a short while."),
    E(("ended", "leaves", "says farewell", "drains"),
      "The node stops on purpose: it gives its work to others and says goodbye.", screens=_LOGS),
    E(("lost sight of", "can reach", "hung up"),
      "This is about the dashboard's own connection to the node; the other nodes may still reach it."),
    E(("answers no clients", "answers clients"),
      "New connections to the node's window fail or work again. It takes part in the cluster all the same."),
    E(("did not run", "clock", "clock is"),
      "The node's computer stood still, or its clock is wrong. No decision depends on equal clocks."),
    E(("hands on", "gains", "uses a ring", "takes partitions"),
      "Which nodes own which partitions has changed: this node gets some of them, or gives some to others.",
      partitions_now),
    E(("compared copies", "comparing copies", "copies that differ", "repaired", "holds what was written"),
      "Nodes compare their copies of a partition, and bring each other what one of them lacks."),
    E(("versions", "versions of"),
      "Writers did not see each other's value, so all values are kept until somebody puts one for all."),
    E(("deleted key", "deleted keys"),
      "A mark stays where a key was deleted, until every node knows of it: else an old copy could return."),
    E(("its disk", "disk", "disks"),
      "Each node keeps its data on its own disk, where it survives a crash.", screens=_LOGS),
    E(("opened", "closed", "crashed", "crashes", "its crash", "ended here", "goes on here", "goes on as one",
       "ran twice", "run again", "runs again", "serve again", "serves again", "without service", "stays", "hands"),
      "A room is a named process that runs on one node. If it crashes, or its node dies, it is started again.",
      screens=_LOGS),
    E(("its supervisor", "a supervisor", "supervisors"),
      "It starts processes again that crash; if they crash too often, it gives them up.", screens=_LOGS),
    E(("hears late of a message", "subscribers", "missed"),
      "A message on a topic goes to all who subscribed. Nodes ask each other for those that they missed."),
    E(("of flow", "stops flow"),
      "A flow is a pipeline: each stage hands its items to the next, and says when it is full."),
    E(("dropped a message",), "It came damaged, or from a stranger, so the node ignored it."),
    E(("put", "get", "maybe written"),
      "A client's write or read, and what came of it. Maybe written: too few owners confirmed it in time.",
      screens=_LOGS),
    E(("this version",), "Another node runs a newer version of the program, and told something new."),
    E(("lead what", "leads what"), "A replica took over the slots of a master that died."),
)  # fmt: skip
