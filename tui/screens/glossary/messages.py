"""Glossary entries for the Messages tab and the Messages panel."""

from __future__ import annotations

from typing import Final

from tui.names import ScreenName
from tui.screens.glossary.entry import E

_FLOW: Final[tuple[ScreenName, ...]] = ("flow",)
_BOTH: Final[tuple[ScreenName, ...]] = ("flow", "home")

ENTRIES: Final = (
    E(("Stories", "story"),
      "A story is the traced messages of one operation, one failure or one background exchange.", screens=_FLOW),
    E(("Sequence", "time runs down", "Step", "step", "steps", "Summary"),
      "A sequence diagram has one vertical line for each participant and one row for each step.", screens=_FLOW),
    E(("YOURS",), "Your latest operations. Nodes always trace them.", screens=_FLOW),
    E(("FAILURE OF", "detection"), "How the other nodes noticed the latest failure.", screens=_FLOW),
    E(("SUSPICION OF", "suspicion of"), "A node was suspected, but no node has declared it dead.", screens=_BOTH),
    E(("THE SPLIT", "across the split"),
      "How one side noticed the network split. A node on the other side looks like a failed node.", screens=_FLOW),
    E(("replicas read", "replica read"),
      "Every replica of the key responded to this read, so the result includes the newest version.", screens=_BOTH),
    E(("stale read", "Stale read", "stale value"),
      "The read returned an older value than a write that had already been acknowledged.", screens=_BOTH),
    E(("key absent", "absent"), "The read found no value, because the key was never written or was deleted.", screens=_BOTH),
    E(("first hint",), "The first traced write that a fallback stored for the failed node.", screens=_FLOW),
    E(("BACKGROUND",), "Recent examples of the traffic that the cluster and its workload produce.", screens=_FLOW),
    E(("slowed down", "slowed"),
      "The steps of one real trace light up 0.6 s apart. The title shows the measured duration.", screens=_BOTH),
    E(("per second",), "Messages that the nodes sent per second, including those that were not traced.", screens=_BOTH),
    E(("client",), "The program that sent the request. It can connect to any node.", screens=_BOTH),
    E(("entry point", "entry"), "The node that received the client's request and forwarded it.", screens=_FLOW),
    E(("coordinator", "coord.", "coordinates"),
      "The node that sends a request to the replicas and counts their responses.", screens=_FLOW),
    E(("replica",), "One of the nodes that store this key.", screens=_FLOW),
    E(("fallback",), "A node that stores a write as a hint while a replica is unavailable.", screens=_FLOW),
    E(("worker",), "A node that stores keys for the master and serves only its requests.", screens=_FLOW),
    E(("put", "get", "delete"), "The client's operation, followed by its key.", screens=_BOTH),
    E(("write", "read"), "The coordinator asks a replica to store or to return the value.", screens=_FLOW),
    E(("forward", "fwd"), "A node that doesn't store a key passes the write to a replica, which coordinates it.", screens=_BOTH),
    E(("ack", "hint stored"), "An acknowledgement. It confirms that a write is on disk, or it responds to a probe.", screens=_BOTH),
    E(("ping",), "A probe. The receiver responds with an ack if it is alive.", screens=_BOTH),
    E(("ping-req", "nack"),
      "An indirect probe asks another node to ping a silent node. A nack reports that this also failed.", screens=_BOTH),
    E(("anti-entropy",), "Replicas compare their data in the background and repair the differences.", screens=_FLOW),
    E(("transfer",), "A node copies a partition from another node, one page at a time.", screens=_FLOW),
    E(("push-pull", "member list"), "Two nodes exchange their whole member lists, to repair what gossip missed.", screens=_FLOW),
    E(("Merkle roots", "differing leaves"),
      "A Merkle tree hashes a partition's keys, so that replicas can find differences cheaply.", screens=_FLOW),
    E(("request", "reply"), "Requests are solid arrows, and replies are dashed arrows.", screens=_FLOW),
    E(("never arrived", "lost", "inferred"),
      "No node reported that the message arrived, so it is presumed lost.", screens=_FLOW),
    E(("traced", "not traced"), "Nodes report a sample of their messages one by one, and only count the others.", screens=_BOTH),
    E(("before the split", "before the fault", "before the repair", "before the change"),
      "The cluster has changed since these messages were sent, so the ring doesn't show them.", screens=_BOTH),
    E(("took part",), "The diagram has no room for these nodes, or their messages were not traced.", screens=_BOTH),
    E(("took no part",), "These nodes sent and received no message in this story.", screens=_BOTH),
    E(("started at", "ms"), "The margin shows milliseconds since the start, by each reporting node's clock.", screens=_FLOW),
    E(("traffic by node", "messages/s", "sent/s", "received/s", "slowest ping", "peers alive"),
      "No traced message is available, so the panel shows the totals that each node reports.", screens=_BOTH),
    E(("True time scale", "One row per moment", "Details"),
      "Each message is a slope from its departure to its arrival, so the delays are visible.", screens=_FLOW),
    E(("summary",), "The outcome of this story, which happened before the cluster's current state.", screens=_FLOW),
    E(("in view",), "The messages of this story that are drawn.", screens=_FLOW),
    E(("not drawn",), "Traced messages from the same period that belong to other stories.", screens=_FLOW),
    E(("selected",), "The step that you selected.", screens=_FLOW),
    E(("cause",), "The step that caused the selected step.", screens=_FLOW),
    E(("effect",), "The first step that the selected step caused.", screens=_FLOW),
    E(("symbols", "sent", "arrived", "result"), "The meanings of the symbols on the lanes.", screens=_FLOW),
    E(("gap", "cut"), "An idle period is cut out of the time axis.", screens=_FLOW),
)  # fmt: skip
