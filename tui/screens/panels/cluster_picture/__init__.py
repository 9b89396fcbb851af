"""The cluster picture: the ring's partitions, the nodes with their values, and their messages.

`summary` describes the ring, and `nodes` describes each node. `description` combines them into a
`ClusterDiagram`, which doesn't depend on a size. `panel` draws that diagram in the terminal, and the
site draws it as SVG. A cluster without a ring is drawn as its members, with a line from each
follower to its master or between connected peers.
"""
