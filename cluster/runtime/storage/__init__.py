"""A node's data directory and its LMDB store.

Invariants
----------

- The *commit count* of a directory shows which of two copies is newer. A process raises it only
  after a peer has admitted the process, so a copy that runs alone can't overtake the original. A
  node that can have no peer is exempt: its directory has never listed another member, and neither
  `--join` nor `--founders` can name another node.
- The commit count never falls, even after a downgrade.
- After a crash by a signal, a node verifies its database before LMDB opens it.
- A node that has run before needs no free disk space to start, to read or to delete, unless its file
  system needs space to overwrite a file.
"""
