"""Painters that take a description of their picture, and never a `Scene`.

A module of `tui.panels` or of the talk builds the description from the state of a cluster.
"""
