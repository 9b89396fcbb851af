"""Tests of `cluster.client.network`."""
