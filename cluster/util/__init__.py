"""Helpers that know nothing about a cluster: input limits, files, the formatting of text, and caches."""
