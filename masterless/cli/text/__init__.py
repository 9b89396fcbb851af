"""Lays out the results of the commands as text and JSON."""
