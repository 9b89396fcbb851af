"""Pairs about failure detection: suspicion, indirect probes, crash detection and probe load."""
