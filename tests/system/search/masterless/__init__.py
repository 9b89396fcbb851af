"""The search of the `masterless` architecture.

The rules follow the docstrings in `cluster.protocol.store`. They judge by the messages, the facts and the
disks. From a node, they read only its view of the cluster, which is the basis of its decisions.
"""
