"""Describes one node, key, application or metric in detail."""
