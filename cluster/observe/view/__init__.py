"""The immutable `ClusterView`, and the labels and time series that are derived from it."""
