"""Tests of `cluster.experiments`."""
