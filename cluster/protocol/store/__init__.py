"""The replicated key-value store, after Amazon's Dynamo (DeCandia et al. 2007).

Theory of operation
-------------------

A key's hash selects a partition, and the ring assigns each partition to N *owners*. Every node
computes the ring from its member list (`ring`, `placement`), so any node can coordinate a request
(`coordinator`, `operations`).

A write goes to N nodes, and is acknowledged when W of them have it on disk (`writes`, `replica`).
A read waits for R nodes (`reads`). If R + W > N and only owners respond, the two sets overlap, so
the read finds the write. While an owner is unreachable, a *fallback node* counts in its place. This
sloppy quorum keeps the key writable, but a read can then be stale.

No node orders the writes. Replicas instead exchange the whole state of a key, and combine states
with `cluster.protocol.records.versions.merge`, which keeps concurrent values as siblings. The merge is
commutative, associative and idempotent, so a state can arrive late, twice or out of order. Every
kind of repair is therefore the same step, sending a state to an owner, with a different trigger:

- A fallback node delivers the keys that an owner has missed (`hints`).
- A read updates the owners that returned an older state (`reads`).
- Owners compare hash trees in the background, which finds all other differences (`antientropy`,
  `merkle`, `skipped_leaves`).
- A new owner fetches a whole partition after the ring has changed (`transfer`, `progress`,
  `sender`, `drain`).

Discarding data is the only step that a merge can't undo, so it needs confirmation. A node deletes a
replica that it doesn't own only after every owner has the data (`misplaced`). It removes the marker
of a deleted key only after every member has confirmed the delete (`tombstones`). If a transfer
might have missed a write, the cluster records the loss (`losses`, `loss_index`, `unread_holders`,
`corrupt_copies`). A node that stops keeps its partitions (`stop`).

`policy` and `conditions` connect the store to the architectures that have a master. `listing` serves
the pages from which a client builds a list of keys. `access` finds the partitions that have a quorum.

docs/contributing/read-the-code.md follows a write, a read and a hint through this package.

Invariants
----------

- A read never reports that a key doesn't exist while a write quorum of its replicas might have the
  key. In that case, the read reports that the outcome is unknown.
- A ring change alone never deletes a replica. A node deletes its replica only when all current
  owners have persisted the same data, and those owners are enough for a write quorum.
- A tombstone never expires by time. It is removed when every member that was ever known has
  confirmed it or has been forgotten by an operator. `failover` and `majority` keep every tombstone.
- A node never forwards an update of a typed value, such as a counter, to a second coordinator,
  because both might apply it. Clients repeat only the updates of sets.
"""
