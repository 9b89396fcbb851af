"""Tests of `talk.stage.backends`."""
