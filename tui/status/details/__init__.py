"""Describes one node, key, application or metric in detail.

Invariants
----------

- `key_copies` compares what each node stores for the followed key. `fork_picture` alone decides
  whether its siblings can be drawn as a fork, and uses only records that were observed.
- A message to a running node whose reports are missing has an unknown end. It is never drawn as
  lost.
"""
