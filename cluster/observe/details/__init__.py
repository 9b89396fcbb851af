"""Describes one node, key, application or metric in detail.

Invariants
----------

- `key_copies` compares what each node stores for the followed key.
- A message to a running node whose reports are missing has an unknown end. It is never drawn as
  lost.
"""
