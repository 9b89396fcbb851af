"""Tests of the dashboard's data sources: live nodes, simulations and polled external systems."""
