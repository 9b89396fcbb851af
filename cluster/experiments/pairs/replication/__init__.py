"""Pairs about replication: write quorums, sloppy quorums, anti-entropy and merging."""
