"""The ring: its partitions as a band or as slices, and the cluster picture with the nodes around it.

`band_panel` draws the Ring panel of the tabs. For the cluster picture, `summary` describes the ring,
and `nodes` describes each node. `description` combines them into a `ClusterDiagram`, which doesn't
depend on a size. `cluster_panel` draws that diagram in the terminal, and the site draws it as SVG. A
cluster without a ring is drawn as its members, with a line from each follower to its master or between
connected peers.
"""
