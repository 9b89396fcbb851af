"""The masterless protocol. It does no I/O, and `cluster.node` connects its parts.

Layers
------

Each item imports only the items below it. pyproject.toml has the exact order.

- `store`: the key-value store: quorums, hints, anti-entropy and transfers.
- `membership`: failure detection, and the admission of new processes.
- `outbox`, `holds` and `node_problems`: the effects of one input, the timers that wait for the user
  of a demo, and the problems that a node knows of by itself.
- `effects`, `inputs`, `wire` and `messages`: the outputs and inputs of a node, and their encoding.
- `records`: versions, CRDTs and receipts, and how two copies of a key or a room are merged.
"""
