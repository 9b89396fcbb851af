"""Renderers for the live diagrams on slides."""
