"""Describes events, incidents and findings in sentences."""
