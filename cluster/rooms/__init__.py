"""Rooms: named, stateful processes that each run on one node, which the ring selects."""
