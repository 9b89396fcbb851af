"""Tests of `cluster.observe.state.nodes`."""
