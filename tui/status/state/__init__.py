"""Derives the state of nodes, partitions and external systems from a view."""
