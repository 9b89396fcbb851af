"""Adapter for Redis Cluster and Valkey."""
