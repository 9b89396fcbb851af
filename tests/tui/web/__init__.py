"""Tests of the dashboard's browser view."""
