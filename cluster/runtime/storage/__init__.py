"""A node's data directory and its LMDB store."""
