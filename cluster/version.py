"""The version of masterless, and the oldest version that it works with.

The package metadata also uses `VERSION`.
"""

VERSION: str = "0.17.0"
OLDEST_PEER_VERSION = "0.16"
"""The oldest version from which a cluster can be upgraded node by node."""
FULL_UPGRADE_STEP = (
    "Stop every node without letting it leave (use kill -9), upgrade all nodes, and start them "
    "again. If the cluster has a master, start that node first"
)
"""The advice for a cluster with a node of a version before `OLDEST_PEER_VERSION`."""
