"""Glossary entries for the terms of external systems."""

from __future__ import annotations

from typing import Final

from cluster.observe.view.screen_names import ScreenName
from tui.glossary.entry import E

_NODE: Final[tuple[ScreenName, ...]] = ("node",)
_TREE: Final[tuple[ScreenName, ...]] = ("applications",)
_INSIDE: Final = (*_NODE, *_TREE)

ENTRIES: Final = (
    E(("polled",), "The cluster is polled at a fixed interval, so times are accurate only to that interval."),
    E(("says of it", "tells no", "doesn't report", "doesn't read"),
      "The figures that this system reports. Other figures are left out."),
    E(("health score",),
      "0 is healthy. A higher score means that the agent itself is slow, so it waits longer before it suspects a peer."),
    E(("queued", "messages queued"), "Gossip messages that the agent has not sent yet."),
    E(("goroutines",), "Concurrent tasks inside the agent. A count that only grows indicates a leak."),
    E(("replica of", "syncing from"), "This node replicates that master, and can replace it."),
    E(("zone",),
      "A part of a data centre that can fail as a unit. A replica should be in a different zone from its master."),
    E(("commands",), "Client commands that this node executes."),
    E(("bus messages", "bus send queue"),
      "Messages between Redis nodes on the cluster bus, which has its own port."),
    E(("replication lag", "failover candidate", "master link"),
      "Replication is asynchronous. If the master fails, the replica with the least lag should be promoted."),
    E(("learner of",), "A learner receives all data, but doesn't vote yet."),
    E(("belongs to another cluster",),
      "The server at this member's address belongs to a different cluster, with its own data."),
    E(("database",), "The size of the database file, and its quota. Writes are rejected when the quota is reached."),
    E(("applied index", "WAL fsync"),
      "The number of applied Raft log entries, and the time that the disk takes to write one."),
    E(("shard copies", "shard maps"),
      "The shard files that the maps assign to this node, and the number of databases that it knows."),
    E(("/_up",), "The status that this node reports to load balancers. It ignores the other nodes."),
    E(("location",), "The data centre and the rack of a Cassandra node."),
    E(("ring state",), "The node's role in the ring according to gossip, such as normal or leaving."),
    E(("schema",), "The version of the node's table definitions. It should be equal on all nodes."),
    E(("data size",), "The size of the node's data files, which nodetool calls its load."),
    E(("estimated down",), "Peers that seem to be down, although the node hasn't reported its own verdict."),
    E(("run queue",), "Erlang processes that are ready to run and wait for a scheduler."),
    E(("processes",), "Erlang processes on this node. Each is lightweight and isolated, and has its own mailbox."),
    E(("longest mailbox", "longest queue", "queues asked"), "The longest mailbox among the registered processes."),
    E(("process",), "The registered name of the Erlang process, or else its initial function.", screens=_INSIDE),
    E(("  is in",), "The function that the process is currently running or waiting in.", screens=_NODE),
    E(("waiting", "mailbox"),
      "Messages in the mailbox of the process. A long queue means that the process cannot keep up.",
      screens=_INSIDE),
    E(("memory",), "The memory that the process uses, including its mailbox.", screens=_NODE),
    E(("reductions/s", "work"),
      "The work that the process does. One reduction is about one function call.",
      screens=_NODE),
    E(("applications", "application"),
      "The OTP applications on this node, with the most recently started first.",
      screens=_TREE),
    E(("libraries",), "Applications that contain only code and have no processes.", screens=_TREE),
    E(("type", "worker"),
      "A supervisor starts processes and restarts those that fail. Workers do the application's work.",
      screens=_TREE),
    E(("supervisor", "supervisor of"),
      "A supervisor starts the processes below it, and restarts those that fail.",
      screens=_TREE),
    E(("runs",), "The callback module of the process.", screens=_TREE),
    E(("restarted",),
      "The number of observed restarts. Several restarts between two polls count as one.",
      screens=_TREE),
    E(("  more",), "Children of this supervisor that are counted but not shown.", screens=_TREE),
    E(("schedulers",), "The threads that run Erlang processes, usually one per CPU core."),
    E(("peer timeout",), "The time after which a silent node counts as disconnected (net_ticktime)."),
    E(("  version", "Erlang/OTP", "Elixir", "cluster libraries", "Mnesia", "unreadable replies"),
      "The software on this node, and its version."),
    E(("global names", "pg groups"), "Processes that every node of the cluster can find by name."),
)  # fmt: skip
