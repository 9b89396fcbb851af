"""Broadcast among many peers that each know only a few others: HyParView, Plumtree and causal
order.

The protocols are state machines that take messages and timers, and return messages to send and
timers to set:

- `HyParViewMembership` maintains a few active links, and a passive view of replacements (HyParView).
- `Plumtree` pushes a broadcast along a spanning tree of these links, and requests missing
  broadcasts.
- `Flooding` sends a broadcast over every link, for comparison.
- `CausalOrder` delays a broadcast until everything that its author had read has been delivered.

`OverlayPeer` combines the view, the tree and flooding for one peer.
`cluster.experiments.overlay.simulation` simulates many peers.

Cluster nodes don't use these protocols. They know all members, because the ring, quorums and rooms
require that. Full membership is simpler for the intended size of tens of nodes, and
`cluster.node.streams.topics` computes its broadcast tree from it.
"""
