"""Tests of `talk.slideshow.backends`."""
