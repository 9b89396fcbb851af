"""The model of the cluster that incident tracking reads.

`ObservedCluster` is a small immutable model of the cluster that is updated with facts in arrival
order. The facts of one node arrive in order, but those of different nodes can be slightly
reordered, so all times are taken from the facts themselves. The model omits messages, client
operations and other data that incidents don't need.

- `cluster`, `node` and `faults` have the types. Recordings store them by field name.
- `status_index` speeds up the queries of `cluster`, and isn't stored.
- `facts` applies a fact, with the rules in `node_facts`, `opinions` and `fault_facts`.
- `masters` applies the facts of elections, and compares the masters of partitions.
"""
