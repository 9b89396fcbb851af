"""The hash functions and the ranges of the rings of external systems."""
