"""Limits, errors and decoding for input, and the safe replacement of output files."""
