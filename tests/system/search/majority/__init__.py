"""The search of the `majority` architecture.

The rules follow the safety argument in `cluster.node.masters.majority`. They judge by the messages, the
facts and the disks, and never read the state of a node's policy.
"""
