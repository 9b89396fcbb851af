"""The comparison of five architectures under the same faults, workload and checks."""
