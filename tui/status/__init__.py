"""Pure functions that derive status messages and metrics from a `ClusterView`."""
