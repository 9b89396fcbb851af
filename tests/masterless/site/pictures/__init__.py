"""Tests of `masterless.site.pictures`."""
