"""Tests that run each maintenance procedure of the manual, in the simulator and on real nodes.

The nodes have the options of the manual's systemd unit.
"""
