"""Tests of `cluster.protocol`."""
