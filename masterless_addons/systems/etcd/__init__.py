"""Adapter for etcd clusters."""
