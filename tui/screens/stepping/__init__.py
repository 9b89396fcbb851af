"""The Messages tab in step mode."""
