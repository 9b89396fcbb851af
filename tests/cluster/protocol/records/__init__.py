"""Tests of `cluster.protocol.records`."""
