"""Sources of facts: live clusters, simulated clusters and polled external systems."""
