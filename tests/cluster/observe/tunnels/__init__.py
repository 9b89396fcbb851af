"""Tests of the tunnels and address mappings (`--via`, `--map`) that reach a remote cluster."""
