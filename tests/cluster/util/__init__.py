"""Tests of `cluster.util`."""
