"""Builds the stories of the Messages tab from the trace."""
