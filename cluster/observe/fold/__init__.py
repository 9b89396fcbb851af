"""Pure functions that build a `ClusterView` from facts, which are the events that nodes report."""
