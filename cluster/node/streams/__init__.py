"""Publish/subscribe topics, and pipelines with back-pressure."""
