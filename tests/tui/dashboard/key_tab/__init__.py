"""Tests of `tui.dashboard.key_tab`."""
