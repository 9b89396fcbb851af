"""Decides whether a cluster is healthy: the checks, their findings and the verdict."""
