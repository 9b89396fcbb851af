"""Glossary entries for the terms of Redis Cluster, etcd, Serf and Erlang."""

from __future__ import annotations

from typing import Final

from tui.names import ScreenName
from tui.screens.glossary.entry import E

_NODE: Final[tuple[ScreenName, ...]] = ("node",)
_TREE: Final[tuple[ScreenName, ...]] = ("applications",)
_INSIDE: Final = (*_NODE, *_TREE)

ENTRIES: Final = (
    E(("polled",),
      "The cluster is asked again and again; what happens between two questions is known no better."),
    E(("says of it", "tells no"),
      "Figures that this engine reports; what it does not report is left out."),
    E(("health score",), "0 is well. More means that the agent itself is slow, so it suspects others later."),
    E(("queued", "messages queued"), "News that the agent has not passed on yet."),
    E(("goroutines",), "Tasks inside the agent. A number that only grows is a leak."),
    E(("replica of", "copying from"), "This node copies that master, and can replace it."),
    E(("zone",), "The part of a data centre that fails as one. A replica belongs into another than its master."),
    E(("commands",), "Commands of clients that this node carries out."),
    E(("bus messages", "waits on its bus"),
      "Messages between the Redis nodes themselves, on a port of their own."),
    E(("behind its master", "next master", "its master's link"),
      "A replica copies with a delay. The one that lacks least should take over if the master dies."),
    E(("learns from",), "This member gets all data and does not vote yet."),
    E(("belongs to another cluster",), "It answers in a member's place and belongs to another cluster, with data of its own."),
    E(("database",), "How large its file is, and how large it may get. When it is full, writes are refused."),
    E(("log", "log write"),
      "How many entries of the log it has carried out, and how long its disk takes to write one."),
    E(("run queue",), "Erlang processes that are ready to run and wait for a processor."),
    E(("processes",), "Erlang processes on this node: small, isolated, each with its own mailbox."),
    E(("longest queue", "queues asked"), "The fullest mailbox among the processes with a name."),
    E(("process",),
      "The Erlang process, by its name, or else by the function that it began with.", screens=_INSIDE),
    E(("began with",), "The function that the process was started with.", screens=_NODE),
    E(("  is in",), "The function that the process runs, or waits in, at this moment.", screens=_NODE),
    E(("waiting", "mailbox"),
      "Messages that wait in the process's mailbox. A long queue means that it is too slow.",
      screens=_INSIDE),
    E(("memory",), "How much memory the process takes, with its mailbox.", screens=_NODE),
    E(("reductions/s", "work"), "How much the process works: about one reduction for each function call.",
      screens=_NODE),
    E(("applications", "application"),
      "Parts that this node runs, each started and stopped as a whole. The one that started last is first.",
      screens=_TREE),
    E(("libraries",), "Applications that are only code: they have no processes.", screens=_TREE),
    E(("type", "worker"),
      "A supervisor starts its processes and restarts those that fail. The workers do the application's work.",
      screens=_TREE),
    E(("supervisor", "supervisor of"),
      "It starts the processes below it, and restarts those that fail.", screens=_TREE),
    E(("runs",), "The module whose code the process runs.", screens=_TREE),
    E(("restarted",),
      "How often another process had the name while we looked. Restarts between two looks count once.",
      screens=_TREE),
    E(("  more",), "Processes of this supervisor that are counted, not shown.", screens=_TREE),
    E(("schedulers",), "Threads that run Erlang processes, usually one for each processor."),
    E(("gives up the silent",),
      "How long a node may be silent before it counts as disconnected (net_ticktime)."),
    E(("  version", "Erlang/OTP", "Elixir", "also runs", "Mnesia", "not understood"),
      "What runs on this node, and its version."),
    E(("global names", "pg groups"), "Processes that can be found by name from every node of the cluster."),
)  # fmt: skip
