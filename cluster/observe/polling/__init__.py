"""The interface to the adapters in `masterless.adapters`, and the poller that they share.

Invariants
----------

- The inspector, including each adapter, opens every connection through
  `cluster.client.network.connections`, which applies `--via` and `--map`.
- The shared poller never repeats a password that a node has rejected.
- Shared code reads the `SystemTraits` that an adapter declares. It never infers the system from the
  data.
- `cluster.observe.sources.service_claims` decides one severity for all alarms of a poll, from the adapter's
  table of diagnoses and the poll's `Evidence`.
"""
