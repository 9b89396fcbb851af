"""Tests that the figures, pictures and captions of the screens are true."""
