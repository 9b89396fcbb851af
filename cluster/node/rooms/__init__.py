"""Rooms: named, stateful processes that each run on one node, which the ring selects.

Invariants
----------

- A node never imports a user's rooms file, and never waits for its code. A worker process runs that
  code (`cluster.runtime.rooms`).
"""
