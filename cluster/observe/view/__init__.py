"""The immutable `ClusterView`, and the formatting and time series that are derived from it."""
