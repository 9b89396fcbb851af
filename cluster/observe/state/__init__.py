"""Derives the state of nodes, partitions and external systems from a view.

Invariants
----------

- `assessment` evaluates a view once. Checks, panels and forecasts take the nodes that hold a
  partition's data from that `Assessment`, because an owner might not have the data yet.
- The ring and the verdict both take the nodes that are missing writes from the assessment. No
  partition is green while requests fail for an unknown reason.
- No output says that every key has all its replicas while the assessment lists an `unrepaired` node.
- A node that couldn't be read might be running, so it doesn't count as absent. Only the program
  that started a node knows that it has stopped (`liveness`).
- Every output takes the state of a node from `node_states`, and its rates and latencies from
  `rates`. A counter since start-up doesn't show that a problem is recent.
- Screens and text read an `IncidentAccount`, which is an incident with only the stages that its
  cluster has, instead of the incident's record.
"""
