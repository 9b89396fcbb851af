"""Keeps the names of earlier releases working. `shim` describes the tables in this package."""
