"""Parsers for the contents of `live`, `cue` and `claim` blocks. Their errors suggest a correction."""
