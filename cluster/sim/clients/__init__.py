"""The simulated clients and their workloads."""
