"""Observes a cluster: facts become a view, and the view becomes a verdict.

Layers
------

Each item imports only the items below it. pyproject.toml has the exact order.

- `sources`: live clusters and polled external systems, as streams of facts.
- `polling` and `tunnels`: the interface to `masterless.adapters`, and `--via` and `--map`.
- `recording`: the `.rec` format, its timeline, and the list of the trouble in a history.
- `fold`: builds a view from facts.
- `details`, `health` and `traces`: one node or key in full, the checks with their verdict and
  advice, and the causal traces of requests and gossip.
- `wording`: sentences about events, incidents and findings.
- `state`: the state of nodes and partitions, derived from a view.
- `view` and `rings`: the immutable `ClusterView`, and the hash functions and ranges of external systems' rings.
"""
