"""Helpers that know nothing about a cluster: input limits, files, text widths, quoting and caches."""
