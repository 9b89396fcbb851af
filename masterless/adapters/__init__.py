"""Adapters that read external systems. Each has one package, listed in `cluster.observe.polling.registry`.

Invariants
----------

- Anything that an adapter doesn't understand makes the verdict unverified.
- The only change that an adapter makes to an external system is to remove its own node name from a
  libring ring.
"""
