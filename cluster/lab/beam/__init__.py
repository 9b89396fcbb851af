"""Runs an unmodified Mix project as a local cluster of BEAM nodes, and injects faults into it."""
