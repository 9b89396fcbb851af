"""What a mark or a caption states, as data. Painters and tests read this, and never a label's wording."""

from __future__ import annotations

from typing import Final, Literal, NamedTuple

from cluster.values.members import NOBODY, NodeId

MarkKind = Literal[
    # A traced operation or exchange.
    "request",  # A client sent an operation to the node. `values` has the written value, if known.
    "response",  # The client got the outcome `code`. It is empty if the client has no response.
    "message",  # The source sent the target a message of the kind `code`, with `values`. A hint is for `about`.
    "copy",  # The node stored or read a copy, which the coordinator counted as number `count`.
    "rejected commit",  # The node's disk rejected the write. The target got that response.
    "late commit",  # The node's slow disk stored the write after the client had its result.
    "fallback",  # The node keeps the write as a hint for `about`.
    "quorum",  # The operation succeeded with the `count` copies on `nodes`.
    "sloppy quorum",  # Likewise, but one of those nodes isn't a replica.
    "siblings",  # The node keeps `count` concurrent versions.
    "no quorum",  # The operation failed. A write needed `part` copies, if that is stated.
    "read repair",  # The node sent the newest version to `targets`.
    "outdated reply",  # The node answered a read without a version that another replica returned.
    "untraced",  # `targets` confirmed the operation, but the trace lacks some of their messages.
    "unobserved",  # The nodes took part in the operation, but their reports are missing.
    # Membership.
    "unanswered ping",  # A ping to `about` got no reply.
    "probe request",  # The source asked the target to ping `about`.
    "round trip",  # The source's reply reached the target `count` microseconds after the target's ping.
    "opinion",  # The node gave `about` the state `code`, or gave it to `count` peers.
    "news",  # The source told the target that `about` has the state `code`.
    "denial",  # The node denied that it had failed.
    "agreement",  # The node has the same view as the other running nodes.
    "stopped",  # The nodes' processes don't run.
    "absent",  # The nodes have stopped, or a peer doesn't consider them alive.
    "running",  # The nodes' processes run.
    "unreachable",  # The nodes are absent, or have lost a link.
    "unreliable",  # The network loses or delays packets.
    "healed",  # A fault of the network has ended.
    "joining",  # The nodes have started, and haven't caught up with the cluster yet.
    "forming",  # Some node has only just started, or isn't known to all of its peers.
    "wiped",  # The nodes' disks were erased. Without nodes, some disk was.
    "fault",  # The nodes have an injected fault of the kind `code`. A cut link leads to `targets`.
    "drain",  # The node has begun to give up its partitions.
    "drained",  # The node owns no partitions any more.
    # Data.
    "hints kept",  # The node held `count` hints.
    "hints delivered",  # The nodes delivered `count` hints.
    "followed hint",  # One hint. It has `values` if it carried the followed key.
    "followed repair",  # A message of the `ArrivalKind` in `code` brought `values` to the target.
    "hint lost",  # The node's disk was erased while it had the followed key's hint for `about`.
    "replicas",  # The ring assigns the key `code` to the nodes, and the configured quorum is `count`.
    "stores",  # The node's copy of the followed key has `values`.
    "lacks",  # The node's copy of the followed key doesn't have `values`. Without them, it has none.
    "concurrent",  # The nodes have had several versions of the followed key.
    "subtotal",  # The node's copy of the followed counter has `count` from the node `about`.
    "lost merge",  # Last-write-wins discards `values` on the node. `code` is "saved" if that write was.
    "had type",  # The followed key has had a typed value of the kind `code`.
    "purged",  # The nodes have removed the followed key's tombstone, and no disk has an older value.
    "grace period",  # A tombstone stays for at least `count` seconds.
    "value changed",  # The node's copy of the followed key changed from `before` to `values`.
    "corrupt",  # The nodes' records of the key `code` are corrupt.
    "record repaired",  # The node's corrupt record of the key `code` was replaced, by `about` if that is stated.
    "wrong timestamp",  # The node stamped the followed key's `values` with an offset of `count` milliseconds.
    "receiving",  # The nodes are copying partitions.
    "replicas copied",  # The nodes received `count` partition replicas, if that is stated.
    "replicas started",  # The nodes began to serve `count` replicas, and reported no transfer.
    "replicas missing",  # No reachable node had the data of `count` partitions.
    "followed copy",  # One partition transfer, likewise.
    "partitions owned",  # The node owned `count` partitions, and `part` before the stage.
    "comparison",  # The nodes compared the hash trees of `count` partitions.
    "keys repaired",  # The comparisons repaired `count` keys.
    # Masters.
    "master",  # The nodes act as master.
    "no master",  # The node stopped following its master.
    "vacancy",  # No running node acts as master.
    "vote",  # The source voted for the target.
    "takeover",  # The node chose itself as master for the term `count`.
    "serves",  # The node began to serve as master in the term `count`.
    "follows",  # The node began to follow `about` in the term `count`.
    "steps down",  # The node stopped acting as master.
    "master data",  # The source sent its data to a follower.
    "discarded",  # The nodes discarded their writes to `count` keys.
    # The picture itself.
    "no report",  # No node has reported work of the kind `code`, which is another of these kinds.
]
ALL_COPIED: Final = "complete"
"""The code of the total of "replicas copied" when its stage is complete."""


class Meaning(NamedTuple):
    kind: MarkKind
    nodes: tuple[NodeId, ...] = ()
    """The nodes that acted, unless an arrow or a lifeline identifies them."""
    targets: tuple[NodeId, ...] = ()
    """The nodes that received their messages, unless an arrow identifies them."""
    about: NodeId = NOBODY
    """The node that the action concerns. Empty if it concerns several, such as a side of a split."""
    count: int = 0
    part: int = 0
    """A second number. By default, it is the share of `count` that belonged to `about`."""
    values: tuple[str, ...] = ()
    before: tuple[str, ...] = ()
    code: str = ""
