"""Tests of `tui.dashboard.demo`."""
