"""The key that the demo and the interactive simulator write in the background.

Invariants
----------

- The demo never writes a key that another client has written. It reports that client's value only
  if the user has chosen the key.
"""
