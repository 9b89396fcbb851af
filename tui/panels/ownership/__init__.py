"""Each node's share of the ring, the scores that choose a partition's replicas, and what a join moved.

`ring_layout` is here because the Recovery panel offers a join's result only if the Ring tab can show it.
"""
