"""Adapter for Serf clusters."""
