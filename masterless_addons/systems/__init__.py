"""Adapters that read external systems. Each has one package, listed in `tui.engines.registry`.

Invariants
----------

- An adapter opens every connection through `cluster.client.connections`, which applies `--via` and
  `--map`.
- Anything that an adapter doesn't understand makes the verdict unverified.
- The only change that an adapter makes to an external system is to remove its own node name from a
  libring ring.
"""
