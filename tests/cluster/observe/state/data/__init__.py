"""Tests of `cluster.observe.state.data`."""
