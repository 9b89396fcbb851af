"""Looks up terms and pages of the manual, for `:explain` and `masterless help`."""
