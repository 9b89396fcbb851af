"""A driver that runs Maelstrom's workloads on masterless nodes."""
