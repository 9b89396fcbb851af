"""Tests of the routes to a cluster."""
